package process

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

// EndLeases ends the leases of all claims on the server at addr, so that a test need not wait for them.
func EndLeases(t testing.TB, addr string) {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute})
	defer rdb.Close()
	c := hapax.New(rdb)
	for key, err := range c.DedupScan(t.Context(), hapax.Open, hapax.Search{}) {
		var claim hapax.InfoWithTokens
		if err == nil {
			claim, err = c.DedupInfoWithTokens(t.Context(), key)
		}
		if err == nil {
			err = c.DedupRenew(t.Context(), key, claim.Token, time.Millisecond)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
