package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
)

// subscriber is a server that notes the channels of its messages.
type subscriber struct {
	Server
	heard string
}

func (s *subscriber) Deliver(_ hub.Kind, channel, _ []byte) { s.heard += string(channel) }

// A node that cannot catch up must neither keep messages for ever, nor answer reads that are older than they are.
func TestMessagesWaitWithinLimits(t *testing.T) {
	store := shard.NewStore(shard.Options{})
	defer store.Close()
	g := replica.New(replica.Options{Store: store}, replica.Meta{LSN: 5}, replica.Point{})
	for _, limit := range []string{"time", "memory"} {
		source, srv := clock.NewManual(1), &subscriber{}
		n := &Node{o: Options{TimeoutMilli: 1000, Clock: clock.New(source, nil)}, srv: srv}
		n.hold(g, arrival{channel: []byte("a"), need: 5})
		n.hold(g, arrival{channel: []byte("b"), need: 6})
		n.hold(g, arrival{channel: []byte("c"), need: 5})
		require.Equal(t, "a", srv.heard)
		require.True(t, n.keepsUpWithMessages(g))
		if limit == "time" {
			source.AdvanceMilli(1000)
			n.hold(g, arrival{channel: []byte("d")})
		} else {
			n.hold(g, arrival{channel: []byte("d"), payload: make([]byte, maxArrivalsBytes)})
		}
		require.Equal(t, "abcd", srv.heard, limit)
		require.False(t, n.keepsUpWithMessages(g))
	}
}
