package gateway

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// The store's disk becomes full while senders retry. In each second round, a gateway is killed meanwhile.
func TestInboxSurvivesAFullDisk(t *testing.T) {
	t.Parallel()
	onBothStores(t, func(t *testing.T, nodes bool) {
		dir, enlarge := harness.SmallDisk(t)
		enlarge()
		r := newInboxRun(t, dir, nodes)
		for i := range testsize.Of(2, 6) {
			r.round(func() (breaks int) { return r.fillDisk(dir, i%2 == 1) })
		}
	})
}

func (r *inboxRun) fillDisk(dir string, kill bool) (breaks int) {
	ballast, err := os.Create(filepath.Join(dir, "ballast"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer ballast.Close()
	block := make([]byte, 256<<10)
	enough, fillers := r.refused.Load()+20, int64(0)
	const mostFillers = 1000 // far more than the disk takes
	harness.WaitForWork(r.t, func() int64 { return min(fillers, mostFillers) + r.refused.Load() }, func() bool {
		for full := error(nil); full == nil; { // the store can give space back
			_, full = ballast.Write(block)
		}
		// Small events would need minutes for the space that the log has taken.
		if r.store.Redis().Set(r.t.Context(), "filler", block, 0).Err() == nil {
			fillers++
		}
		return r.refused.Load() >= enough
	}, "the senders get no 503 on a full disk")
	g := r.gateways[r.random.IntN(len(r.gateways))]
	if kill {
		g.Kill()
	}
	if err := ballast.Truncate(0); err != nil {
		r.t.Fatal(err)
	}
	if !kill {
		return 0
	}
	g.Start()
	r.awaitIntake()
	if r.cluster != nil {
		r.cluster.AwaitAll() // the test's client may still be at a former leader, which refuses until it has caught up
	}
	r.endLeases()
	return 1
}
