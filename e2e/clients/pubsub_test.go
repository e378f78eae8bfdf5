package clients

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// TestSocketIO connects two Socket.IO servers with the Redis adapter, and with the sharded one.
func TestSocketIO(t *testing.T) { runNode(t, "socketio.js") }

// TestNodePubSub subscribes with ioredis and node-redis, which come back after a closed connection.
func TestNodePubSub(t *testing.T) { runNode(t, "pubsub.js") }

// TestGlidePubSub gets messages with valkey-glide, between the replies of the same connection.
func TestGlidePubSub(t *testing.T) { runNode(t, "glide.js", "pubsub") }

// TestRedisPyPubSub subscribes with redis-py. Threads wait for a lock until its owner publishes
// that it is free.
func TestRedisPyPubSub(t *testing.T) { runPython(t, "redis", "redis_pubsub.py") }

// TestCeleryControl runs the parts of Celery that need Pub/Sub: results, remote commands, events.
func TestCeleryControl(t *testing.T) { runPython(t, "celery, redis", "celery_control.py") }

// go-redis gets messages of a channel, a pattern and a sharded channel. When the server closes
// the connections of the subscribers, go-redis subscribes again by itself.
func TestGoRedisPubSub(t *testing.T) {
	ctx := context.Background()
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprintf("RESP%d", protocol), func(t *testing.T) {
			s := harness.Start(t, t.TempDir())
			c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout, Protocol: protocol})
			defer c.Close()
			subscribers := map[string]*redis.PubSub{
				"news": c.Subscribe(ctx, "news"), "order:42": c.PSubscribe(ctx, "order:*"), "{shop}": c.SSubscribe(ctx, "{shop}"),
			}
			for _, subscriber := range subscribers {
				defer subscriber.Close()
				subscriber.Channel() // receives, and connects again
			}
			for _, when := range []string{"first", "after the connections were closed"} {
				for channel, subscriber := range subscribers {
					publish := c.Publish
					if channel == "{shop}" {
						publish = c.SPublish
					}
					text := "\x00\r\n" + when
					harness.WaitFor(t, func() bool { return publish(ctx, channel, text).Val() == 1 }, "nobody subscribed to "+channel)
					if got := <-subscriber.Channel(); got.Channel != channel || got.Payload != text {
						t.Errorf("got %v, want %q of %s", got, text, channel)
					}
				}
				if n, err := c.ClientKillByFilter(ctx, "TYPE", "pubsub").Result(); n != 3 || err != nil {
					t.Errorf("closed %d subscribers, %v, want 3", n, err)
				}
			}
		})
	}
}

// redis-cli prints messages of channels and patterns as they come.
func TestRedisCLISubscribe(t *testing.T) {
	for _, protocol := range []string{"-2", "-3"} {
		s := harness.Start(t, t.TempDir())
		next := harness.Listen(t, protocol, "-p", s.Port, "PSUBSCRIBE", "order:*")
		for _, want := range []string{"psubscribe", `order:\*`, "1"} {
			next(want)
		}
		if got := cli(t, s, "PUBLISH order:7 paid\nPUBLISH orders paid\n"); got != "1\n0\n" {
			t.Errorf("publish: %q", got)
		}
		for _, want := range []string{"pmessage", `order:\*`, "order:7", "paid"} {
			next(want)
		}
	}
}
