package clients

import (
	"context"
	"reflect"
	"sync"
	"testing"

	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// rueidis uses RESP3 and client-side caching, and sends commands of concurrent goroutines in one
// pipeline.
func TestRueidis(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	ctx := context.Background()
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.Addr}, ClientName: "till"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for range 200 {
				if err := c.Do(ctx, c.B().Incr().Key("n").Build()).Error(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if n, err := c.Do(ctx, c.B().Get().Key("n").Build()).AsInt64(); err != nil || n != 64*200 {
		t.Errorf("64 goroutines counted to %d, %v", n, err)
	}
	if err := c.Do(ctx, c.B().Get().Key("none").Build()).Error(); !rueidis.IsRedisNil(err) {
		t.Errorf("get of nothing: %v", err)
	}
	m, err := c.Do(ctx, c.B().ConfigGet().Parameter("appendfsync").Build()).AsStrMap()
	if err != nil || m["appendfsync"] != "always" {
		t.Errorf("config get: %v, %v", m, err)
	}

	begin := func(owner string) []string {
		t.Helper()
		cmd := c.B().Arbitrary("IDEM").Keys("order:42").Args("BEGIN", "digest", owner, "60000").Build()
		state, err := c.Do(ctx, cmd).AsStrSlice()
		if err != nil {
			t.Error(err)
		}
		return state
	}
	if got := begin("attempt"); !reflect.DeepEqual(got, []string{"acquired"}) {
		t.Errorf("begin: %q", got)
	}
	if got := begin("another"); !reflect.DeepEqual(got, []string{"pending"}) {
		t.Errorf("begin by another: %q", got)
	}
	complete := c.B().Arbitrary("IDEM").Keys("order:42").Args("COMPLETE", "digest", "attempt", "saved").Build()
	if n, err := c.Do(ctx, complete).AsInt64(); err != nil || n != 1 {
		t.Errorf("complete: %d, %v", n, err)
	}
	if got := begin("another"); !reflect.DeepEqual(got, []string{"completed", "saved"}) {
		t.Errorf("replay: %q", got)
	}
	rueidisDedup(t, ctx, c)
}

// rueidisDedup checks the types of the replies in RESP3: a claim is an array of two strings and
// a number, and INFO is a map.
func rueidisDedup(t *testing.T, ctx context.Context, c rueidis.Client) {
	t.Helper()
	dedup := func(args ...string) rueidis.RedisResult {
		return c.Do(ctx, c.B().Arbitrary("DEDUP").Keys("message:7").Args(args...).Build())
	}
	claimed, err := dedup("CLAIM", "60000").ToArray()
	if err != nil || len(claimed) != 3 {
		t.Fatalf("claim: %v, %v", claimed, err)
	}
	token, _ := claimed[1].ToString()
	fence, err := claimed[2].ToInt64()
	if len(token) != 32 || err != nil || fence < 1 {
		t.Errorf("claim: token %q, fence %d, %v", token, fence, err)
	}
	if n, err := dedup("ACCEPT", token).AsInt64(); err != nil || n != 1 {
		t.Errorf("accept: %d, %v", n, err)
	}
	if err := dedup("ABANDON", token).Error(); err == nil || err.Error() != "SETTLED The token has accepted this claim already" {
		t.Errorf("abandon what was accepted: %v", err)
	}
	info, err := dedup("INFO").ToMap()
	if err != nil {
		t.Fatal(err)
	}
	state, fenceShown := info["state"], info["fence"]
	if n, err := fenceShown.ToInt64(); err != nil || n != fence {
		t.Errorf("info: fence %d, %v, want %d", n, err, fence)
	}
	if word, err := state.ToString(); err != nil || word != "accepted" {
		t.Errorf("info: %q, %v", word, err)
	}
}
