package testserver

import (
	"context"
	"testing"
)

// Delete removes keys for which idem-protect refuses DEL, and returns how many it has found. rdb is a client of go-redis.
func Delete[Reply interface{ Int() (int, error) }](t testing.TB, rdb interface {
	Do(context.Context, ...any) Reply
}, keys ...string) (deleted int) {
	t.Helper()
	for _, key := range keys {
		n, err := rdb.Do(context.Background(), "delex", key).Int()
		if err != nil {
			t.Fatalf("deleting %q: %v", key, err)
		}
		deleted += n
	}
	return deleted
}
