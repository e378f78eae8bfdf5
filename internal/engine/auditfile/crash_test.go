package auditfile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// The power fails or the process is killed at any moment, also during a start. Every
// transition in the log gets its line, once, in order, and the chain is complete.
func TestEveryCrashPoint(t *testing.T) {
	t.Parallel()
	seeds, every := testsize.Of[uint64](4, 12), 1
	for seed := range seeds {
		for at := 1; ; at += every + int(seed%3) {
			if finished := crashAt(t, seed, at); finished {
				require.Greater(t, at, 100, "too little happened")
				break
			}
		}
	}
}

// crashAt runs a workload until the machine stops at change at. Then it starts again,
// perhaps with another crash, and continues until a clean stop.
func crashAt(t *testing.T, seed uint64, at int) (finished bool) {
	w := newWorld(t, seed, Options{Durable: true, MaxLagBytes: 1 << 20, RotateBytes: 1500})
	name := fmt.Sprintf("seed %d, change %d", seed, at)
	w.fs.HaltAfter(at)
	err := w.open()
	for i := 0; err == nil && i < 120; i++ {
		err = w.step()
	}
	finished = err == nil
	for crash := range w.rnd.IntN(3) {
		if w.rnd.IntN(2) == 0 {
			w.mem = w.mem.Kill()
		} else {
			w.mem = w.mem.Crash(seed + uint64(at*3+crash))
		}
		w.fs = vfstest.NewFaulty(w.mem)
		w.fs.HaltAfter(w.rnd.IntN(60))
		if w.open() == nil {
			w.transition()
			_ = w.log.Commit(w.log.Last())
			_ = w.x.Step()
		}
	}
	w.mem = w.mem.Crash(seed + uint64(at))
	w.fs = vfstest.NewFaulty(w.mem)
	require.NoError(t, w.open(), name)
	for range 30 {
		require.NoError(t, w.step(), name)
	}
	w.close()
	got, r := w.lines()
	require.Empty(t, r.Problems, name)
	require.Empty(t, r.Notes, name)
	require.Equal(t, w.noted, got, name)
	return finished
}
