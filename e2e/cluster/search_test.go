package cluster

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// smallSteps is a hook that gives each scan a small COUNT. It calls before with the slot of each step of DEDUP SCAN.
type smallSteps struct{ before func(slot int) }

func (smallSteps) DialHook(next redis.DialHook) redis.DialHook { return next }

func (smallSteps) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (s smallSteps) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if args := cmd.Args(); args[0] == "dedup" && args[1] == "scan" {
			args[slices.Index(args, "count")+1] = 10
			s.before(int(args[2].(uint64) >> 32 % slotmap.Slots))
		}
		return next(ctx, cmd)
	}
}

func TestASearchMissesNothingWhileSlotsMoveAndTheLeaderChanges(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{3, 1}, "--results-on-disk-after", "0")
	first, second := g.All[0], g.All[1]
	const records = 300
	var want []string
	token := regexp.MustCompile(`[0-9a-f]{32}`)
	w := harness.Dial(t, first.Leader().Server)
	for i := range records {
		key := digest.RecordKey("p:", digest.Of(fmt.Sprint(i)))
		reply := w.Do("DEDUP", key, "CLAIM", "600000", "FINGERPRINT", "f", "LABEL", fmt.Sprint("ann POST /pay order-", i%2))
		w.Want("1", "DEDUP "+key+" ACCEPT "+token.FindString(reply)+" RESULT paid")
		if i%2 == 1 {
			want = append(want, key)
		}
	}
	first.Leader().SealResults(records)
	first.Leader().Next().SealResults(records)

	reached, goOn := make(chan int), make(chan struct{})
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: first.Addrs(), ReadTimeout: time.Minute})
	defer rdb.Close()
	rdb.OnNewNode(func(node *redis.Client) {
		node.AddHook(smallSteps{func(slot int) { reached <- slot; <-goOn }})
	})
	var found ops.Found
	var err error
	go func() {
		defer close(reached)
		found, err = ops.FindKey(t.Context(), hapaxstore.New(hapax.New(rdb)).Operations(), ops.Query{Key: "order-1"}, nil)
	}()
	events := []func(slot int){
		func(int) { first.Leader().Next().Lead() },
		func(slot int) { g.Move(slot-500, slot+6000, second) },
		func(slot int) { g.Move(slot-500, slot+500, first) },
	}
	next := 0
	for slot := range reached {
		if next < len(events) && slot > 3000*(next+1) {
			events[next](slot)
			next++
		}
		goOn <- struct{}{}
	}
	var got []string
	for _, o := range found.Operations {
		got = append(got, o.Key)
	}
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || next != len(events) || found.Unchecked != 0 || !slices.Equal(got, want) {
		t.Fatalf("after %d events: found %d of %d, %d unchecked, error %v", next, len(got), len(want), found.Unchecked, err)
	}
}
