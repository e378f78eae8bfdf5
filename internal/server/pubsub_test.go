package server

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func message(channel, payload string) string { return wire("message", channel, payload) }

func (p *peer) subscribe(channel string) {
	p.t.Helper()
	require.Equal(p.t, "[subscribe "+channel+" :1]", p.do("SUBSCRIBE", channel))
}

// Subscribers on all loops get all messages in one order, while others publish and subscribe.
func TestMessagesKeepTheirOrder(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		const subscribers, publishers, each = 12, 4, 50
		var got [subscribers][]string
		var all sync.WaitGroup
		for i := range got {
			p := l.dial()
			p.subscribe("news")
			all.Go(func() {
				for range publishers * each {
					got[i] = append(got[i], p.reply())
				}
			})
		}
		for i := range publishers {
			p := l.dial()
			all.Go(func() {
				for n := range each {
					if n%10 == 0 {
						other := l.dial()
						other.subscribe("other")
						other.Close()
					}
					require.Equal(t, fmt.Sprint(":", subscribers), p.do("PUBLISH", "news", fmt.Sprint(i, "-", n)))
				}
			})
		}
		all.Wait()
		for i := range got {
			require.Equal(t, got[0], got[i])
		}
	})
}

// (I5) A message leaves only when everything is durable that its publisher did before, also in
// the same transaction. The subscriber may be on the same loop or on another.
func TestNoMessageBeforeDurable(t *testing.T) {
	places(t, func(t *testing.T, v variant, place string) {
		for _, sent := range []string{
			wire("SET", "k", "v") + wire("PUBLISH", "news", "x"),
			wire("MULTI") + wire("PUBLISH", "news", "x") + wire("SET", "k", "v") + wire("EXEC"),
		} {
			l := serve(t, v, tuned(func(t *session.Tunables) { t.SyncPlace = place }))
			publisher := l.dial()
			var subscribers []*peer
			for range 3 {
				p := l.dial()
				p.subscribe("news")
				subscribers = append(subscribers, p)
			}
			entered, release := l.slowSync()
			publisher.send(sent)
			<-entered
			for _, p := range subscribers {
				require.False(t, p.hasAnswer(), "a message before the sync")
			}
			release()
			for _, p := range subscribers {
				p.expect(message("news", "x"))
			}
		}
	})
}

// (I5) for events of keys and for invalidations of caches.
func TestNoEventBeforeDurable(t *testing.T) {
	places(t, func(t *testing.T, v variant, place string) {
		l := serve(t, v, tuned(func(t *session.Tunables) { t.SyncPlace, t.KeyEvents = place, "KE$" }))
		writer := l.dial()
		var readers []*peer
		for range 3 {
			space, event, cache := l.dial(), l.dial(), l.dial()
			space.subscribe("__keyspace@0__:k")
			event.subscribe("__keyevent@0__:set")
			cache.send(wire("HELLO", "3") + wire("CLIENT", "TRACKING", "ON") + wire("GET", "k") + wire("ECHO", "ready"))
			for line := ""; line != "ready\r\n"; {
				var err error
				line, err = cache.r.ReadString('\n')
				require.NoError(t, err)
			}
			readers = append(readers, space, event, cache)
		}
		entered, release := l.slowSync()
		writer.send(wire("SET", "k", "v"))
		<-entered
		for _, p := range readers {
			require.False(t, p.hasAnswer(), "an event before the sync")
		}
		release()
		writer.expect("+OK\r\n")
		for i := 0; i < len(readers); i += 3 {
			readers[i].expect(message("__keyspace@0__:k", "set"))
			readers[i+1].expect(message("__keyevent@0__:set", "k"))
			readers[i+2].expect(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n")
		}
	})
}

// After the reply of UNSUBSCRIBE no message follows, because in RESP2 the client would take it for
// the reply to its next command.
func TestNoMessageAfterUnsubscribe(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		var stop repeaters
		defer stop.end()
		for range 3 {
			stop.repeat(l.dial(), "PUBLISH", "news", "x")
		}
		p := l.dial()
		for range 50 {
			p.subscribe("news")
			p.expect(message("news", "x"))
			p.send(wire("UNSUBSCRIBE") + wire("ECHO", "end"))
			for {
				got := p.reply()
				if got == "[message news x]" {
					continue
				}
				require.Equal(t, "[unsubscribe news :0]", got)
				break
			}
			require.Equal(t, "end", p.reply())
		}
	})
}

// A client that quits is closed, however many messages there are.
func TestQuitDuringMessages(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		var stop repeaters
		defer stop.end()
		for range 3 {
			stop.repeat(l.dial(), "PUBLISH", "news", strings.Repeat("x", 10_000))
		}
		for range 5 {
			p := l.dial()
			p.subscribe("news")
			p.send(wire("QUIT"))
			rest, _ := io.ReadAll(p.r)
			require.Contains(t, string(rest), "+OK\r\n")
		}
	})
}

// A client in a blocking command gets its messages meanwhile.
func TestMessagesToABlockedClient(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p, other := l.dial(), l.dial()
		p.send(wire("HELLO", "3") + wire("SUBSCRIBE", "news") + wire("BLPOP", "queue", "0"))
		l.waitUntilBlocked(t, 1)
		for i := range 3 {
			other.do("PUBLISH", "news", fmt.Sprint(i))
		}
		for got := ""; !strings.Contains(got, "$1\r\n2\r\n"); {
			line, err := p.r.ReadString('\n')
			require.NoError(t, err)
			got += line
		}
		require.EqualValues(t, 1, l.stats().Clients.Blocked)
		other.do("RPUSH", "queue", "element")
		p.expect("*2\r\n$5\r\nqueue\r\n$7\r\nelement\r\n")
	})
}

// A message that arrives just when a blocking command ends is not forgotten.
func TestMessageAtTheEndOfABlock(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory)
		p, pusher, publisher := l.dial(), l.dial(), l.dial()
		p.send(wire("HELLO", "3") + wire("SUBSCRIBE", "news"))
		for range testsize.Of(150, 500) {
			p.send(wire("BLPOP", "queue", "0"))
			l.waitUntilBlocked(t, 1)
			pusher.send(wire("RPUSH", "queue", "element"))
			publisher.send(wire("PUBLISH", "news", "text"))
			for popped, told := false, false; !popped || !told; {
				line, err := p.r.ReadString('\n')
				require.NoError(t, err)
				popped, told = popped || line == "element\r\n", told || line == "text\r\n"
			}
			require.Equal(t, ":1", pusher.reply())
			require.Equal(t, ":1", publisher.reply())
		}
	})
}

// UNSUBSCRIBE works even if new messages arrive as fast as the client reads them. So do other
// commands that wait until earlier replies are sent.
func TestUnsubscribeBehindMessages(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory)
		slow, publisher := l.dialSlow(), l.dial()
		slow.subscribe("news")
		text := strings.Repeat("x", 100_000)
		publish := func() { publisher.do("PUBLISH", "news", text) }
		behind := 20
		for range behind {
			publish()
		}
		for ; !slices.ContainsFunc(l.clientSizes(), func(c map[string]int) bool { return c["obl"] > 0 }); behind++ {
			publish()
		}
		slow.send(wire("PING") + wire("UNSUBSCRIBE"))
		for range 20 * behind {
			publish()
			if strings.HasPrefix(slow.reply(), "[unsubscribe") {
				return
			}
		}
		require.Fail(t, "still subscribed")
	})
}

// A subscriber that never reads is closed at its limit. Nobody else waits for it.
func TestSilentSubscriber(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory, tuned(func(t *session.Tunables) { t.PubSubOutput.HardBytes = 1 << 20 }))
		silent, p, publisher := l.dialSlow(), l.dial(), l.dial()
		silent.subscribe("news")
		p.subscribe("news")
		text := strings.Repeat("x", 100_000)
		receivers := 2
		for deadline := time.Now().Add(time.Minute); receivers == 2 && time.Now().Before(deadline); {
			_, err := fmt.Sscanf(publisher.do("PUBLISH", "news", text), ":%d", &receivers)
			require.NoError(t, err)
			p.expect(message("news", text))
		}
		require.Equal(t, 1, receivers)
		eventually(t, "the reason is logged", func() bool { return strings.Contains(l.logs.String(), "output buffer limits") })
		require.Contains(t, publisher.do("INFO", "hapax"), "output_limit_closes:1")
	})
}
