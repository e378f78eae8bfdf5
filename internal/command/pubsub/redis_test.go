//go:build integration

package pubsub

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// pair is a client here and one of a redis-server.
type pair struct {
	client
	conn net.Conn
	in   *bufio.Reader
}

func (p *pair) hello(proto int) {
	p.Proto(proto)
	commandtest.AskRedis(p.TB.(*testing.T), p.conn, p.in, "HELLO", strconv.Itoa(proto))
}

// TestAgainstRedis sends the same random commands here and to a redis-server, on several
// connections, and compares replies and messages.
func TestAgainstRedis(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	redis := commandtest.DialRedis(t).RemoteAddr()
	var pairs []*pair
	for i, c := range newClients(t, 5) {
		conn, err := net.Dial(redis.Network(), redis.String())
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		pairs = append(pairs, &pair{c, conn, bufio.NewReader(conn)})
		pairs[i].hello(2 + i%2)
	}
	for range 5000 {
		args := randomCommand(rnd)
		i := rnd.IntN(len(pairs))
		if args[0] == "PUBLISH" || args[0] == "SPUBLISH" {
			i = 0 // in Redis 7.0, messages to the publisher itself come before the reply
		} else if i == 0 && args[0] != "PUBSUB" {
			i = 1
		}
		p := pairs[i]
		want := []any{commandtest.AskRedis(t, p.conn, p.in, args...)}
		got := p.Replies(args...)
		for range got[1:] {
			want = append(want, commandtest.ReadReply(t, p.in))
		}
		require.Equal(t, words(want), words(got), "%q", args)
		if args[0] == "RESET" {
			p.hello(2 + i%2)
		}
		for _, p := range pairs {
			got, want := p.messages(), []any(nil)
			for range got {
				want = append(want, commandtest.ReadReply(t, p.in))
			}
			require.Equal(t, words(want), words(got), "%q", args)
		}
	}
}

func randomCommand(rnd *rand.Rand) []string {
	of := func(words ...string) string { return words[rnd.IntN(len(words))] }
	args := []string{of("SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE", "SSUBSCRIBE", "SUNSUBSCRIBE",
		"PUBLISH", "PUBLISH", "PUBLISH", "SPUBLISH", "PUBSUB", "PUBSUB", "PING", "RESET")}
	if args[0] == "PUBSUB" {
		args = append(args, of("CHANNELS", "NUMSUB", "NUMPAT", "SHARDCHANNELS", "SHARDNUMSUB", "NOSUCH"))
	}
	for range rnd.IntN(4) {
		args = append(args, of("a", "b", "ab", "a*", "?b", "*"))
	}
	return args
}

// words returns everything in the replies, sorted, because the order of channels and patterns is
// not defined.
func words(replies []any) (all []string) {
	for _, r := range replies {
		if items, ok := r.([]any); ok {
			all = append(all, words(items)...)
		} else {
			all = append(all, fmt.Sprintf("%T %v", r, r))
		}
	}
	slices.Sort(all)
	return all
}
