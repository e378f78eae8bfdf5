package tools

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestTheLastReleaseReadsOurResultFiles(t *testing.T) {
	t.Parallel()
	older := harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/server")
	dir, ctx := t.TempDir(), t.Context()
	s := harness.Start(t, dir, "--results-on-disk-after", "0")
	rdb, rnd := clientAt(t, s.Addr).Redis(), rand.New(rand.NewPCG(1, 2))

	// These are enough for blocks to share a Huffman table, and too few for the mover to hurry with S2.
	results, pipe := map[string]string{}, rdb.Pipeline()
	for i := range 300 {
		var result strings.Builder
		for range 1 + rnd.IntN(60) {
			fmt.Fprintf(&result, `{"id":"ch_%x","amount":%d},`, rnd.Uint64(), rnd.IntN(100000))
		}
		key := fmt.Sprint("pay:", i)
		results[key] = result.String()
		pipe.Do(ctx, "IDEM", key, "BEGIN", "fingerprint", "owner", time.Hour.Milliseconds())
		pipe.Do(ctx, "IDEM", key, "COMPLETE", "fingerprint", "owner", results[key])
	}
	_, err := pipe.Exec(ctx)
	succeeds(t, err)
	w := harness.Dial(t, s)
	harness.WaitFor(t, func() bool { return int(w.InfoInt("results_on_disk")) == len(results) }, "results stay in memory")
	w.Do("BGREWRITEAOF") // or the older release would take the results from the log
	harness.WaitFor(t, func() bool { return w.InfoInt("aof_rewrites") > 0 && w.InfoInt("aof_rewrite_in_progress") == 0 }, "no checkpoint")
	s.Kill()

	if report, err := exec.Command(older, "check", dir).CombinedOutput(); err != nil {
		t.Errorf("its check: %v\n%s", err, report)
	}
	port := testserver.FreePort(t)
	old := harness.StartWebProgram(t, dir, port, older, "--port", port, "--dir", dir)
	old.Ready()
	harness.WantEqual(t, len(results), int(harness.Dial(t, old.Server).InfoInt("results_on_disk")))
	rdb = clientAt(t, old.Addr).Redis()
	for key, result := range results {
		reply, err := rdb.Do(ctx, "IDEM", key, "BEGIN", "fingerprint", "retry", time.Hour.Milliseconds()).StringSlice()
		succeeds(t, err)
		harness.WantEqual(t, "completed "+result, strings.Join(reply, " "))
	}
}
