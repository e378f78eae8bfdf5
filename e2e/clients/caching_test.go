package clients

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// rueidis answers repeated reads from its cache, until another client changes the key. It does so
// by default, and also when it asks for the changes of all keys with a prefix.
func TestRueidisCaching(t *testing.T) {
	ctx := context.Background()
	for name, tracking := range map[string][]string{"default": nil, "prefix": {"PREFIX", "price:", "BCAST"}} {
		t.Run(name, func(t *testing.T) {
			s := harness.Start(t, t.TempDir())
			option := rueidis.ClientOption{InitAddress: []string{s.Addr}, ClientTrackingOptions: tracking}
			reader, err := rueidis.NewClient(option)
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			get := func() (value string, hit bool) {
				reply := reader.DoCache(ctx, reader.B().Get().Key("price:7").Cache(), time.Hour)
				value, err := reply.ToString()
				if err != nil && !rueidis.IsRedisNil(err) {
					t.Fatal(err)
				}
				return value, reply.IsCacheHit()
			}

			writer := harness.Dial(t, s)
			for _, change := range []struct{ command, want string }{
				{"SET price:7 1", "1"}, {"APPEND price:7 2", "12"}, {"DEL price:7", ""}, {"SET price:7 3", "3"}, {"FLUSHALL", ""},
			} {
				writer.Do(strings.Fields(change.command)...)
				harness.WaitFor(t, func() bool { value, _ := get(); return value == change.want }, "the cache keeps the value from before "+change.command)
				if value, hit := get(); value != change.want || !hit {
					t.Errorf("after %s: %q, from the cache: %t, want %q", change.command, value, hit, change.want)
				}
			}
		})
	}
}

// node-redis caches what it reads. After another client changes a key, it returns the new value.
func TestNodeCaching(t *testing.T) { runNode(t, "caching.js") }

// redis-py refuses to cache unless the server reports Redis 7.4. Debian's version has no cache.
func TestRedisPyCaching(t *testing.T) {
	t.Parallel()
	python := harness.VenvPython(t)
	harness.OutputOf(t, nil, python, "python/redis_caching.py", harness.Start(t, t.TempDir()).Port)
}

// valkey-glide asks for the changes of all keys.
func TestGlideCaching(t *testing.T) { runNode(t, "glide.js", "caching") }
