package clients

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Spring Session learns from key events that a session ended. The library needs Java and Maven, so
// this test sends its commands with go-redis: those of ConfigureNotifyKeyspaceEventsAction and
// RedisIndexedSessionRepository.
func TestSpringSession(t *testing.T) {
	ctx := context.Background()
	const setting = "notify-keyspace-events"
	for before, want := range map[string]string{"": "gxE", "Kl": "glxKE", "KEA": "AKE"} {
		t.Run("events "+before, func(t *testing.T) {
			s := harness.Start(t, t.TempDir(), "--"+setting, before)
			c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout, Protocol: 2})
			defer c.Close()

			// It adds what it needs to what is set.
			flags := c.ConfigGet(ctx, setting).Val()[setting]
			for _, flag := range []string{"E", "g", "x"} {
				if !strings.Contains(flags, flag) && (flag == "E" || !strings.Contains(flags, "A")) {
					flags += flag
				}
			}
			if err := c.ConfigSet(ctx, setting, flags).Err(); err != nil {
				t.Fatal(err)
			}
			if got := c.ConfigGet(ctx, setting).Val()[setting]; got != want {
				t.Errorf("%s %q became %q, want %q", setting, before, got, want)
			}

			events := c.Subscribe(ctx, "__keyevent@0__:del", "__keyevent@0__:expired")
			defer events.Close()
			if err := events.PSubscribe(ctx, "spring:session:event:0:created:*"); err != nil {
				t.Fatal(err)
			}
			for range 3 {
				if _, err := events.Receive(ctx); err != nil {
					t.Fatal(err)
				}
			}
			for _, id := range []string{"deleted", "expired"} {
				session, expires := "spring:session:sessions:"+id, "spring:session:sessions:expires:"+id
				c.HSet(ctx, session, "creationTime", 1, "maxInactiveInterval", 1800)
				c.PExpire(ctx, session, 35*time.Minute)
				c.Append(ctx, expires, "")
				c.PExpire(ctx, expires, 30*time.Minute)
				c.Publish(ctx, "spring:session:event:0:created:"+id, "the session")
				if id == "deleted" {
					c.Del(ctx, expires)
				} else {
					c.PExpire(ctx, expires, time.Millisecond)
				}
				for _, want := range []redis.Message{
					{Channel: "spring:session:event:0:created:" + id, Pattern: "spring:session:event:0:created:*", Payload: "the session"},
					{Channel: "__keyevent@0__:" + strings.Replace(id, "deleted", "del", 1), Payload: expires},
				} {
					got, err := events.ReceiveMessage(ctx)
					if err != nil || got.Channel != want.Channel || got.Pattern != want.Pattern || got.Payload != want.Payload {
						t.Errorf("got %v, %v, want %v", got, err, want)
					}
				}
				if n := c.HLen(ctx, session).Val(); n != 2 {
					t.Errorf("the ended session has %d fields", n)
				}
			}
		})
	}
}
