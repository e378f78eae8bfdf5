package session

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestShardChannelsEndWithTheirSlot(t *testing.T) {
	l := newLab(t, clock.NewManual(1))
	both, only := l.session(), l.session()
	both.ask(wire("HELLO", "3") + wire("SSUBSCRIBE", "a", "b") + wire("SUBSCRIBE", "a")) // slots 15495 and 3300
	only.ask(wire("SSUBSCRIBE", "a"))
	l.DeliverMessage(hub.ShardChannel, []byte("a"), []byte("last"))

	nodes := []slotmap.Node{{}}
	state := &slotmap.State{Version: slotmap.Version, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: nodes}, {ID: 2, Nodes: nodes}}, Runs: slotmap.Runs{
		{Last: 9999, Owner: 1, Held: true}, {First: 10000, Last: 16383, Owner: 2},
	}}
	require.NoError(t, l.Engine.Store.Apply(1, &op.Op{Code: op.Slots, Value: state.Encode()}))
	l.endShardChannels()

	const last, ended = "3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$4\r\nlast\r\n", "3\r\n$12\r\nsunsubscribe\r\n$1\r\na\r\n"
	require.Equal(t, ">"+last+">"+ended+":1\r\n", string(both.Output()))
	require.Equal(t, "*"+last+"*"+ended+":0\r\n", string(only.Output()))
	require.Equal(t, "+PONG\r\n", only.ask(wire("PING")))
	require.False(t, only.s.Subscribed())
	require.Equal(t, []string{"b"}, l.hub.Channels(hub.ShardChannel, nil))
	require.Equal(t, []string{"a"}, l.hub.Channels(hub.Channel, nil))
}
