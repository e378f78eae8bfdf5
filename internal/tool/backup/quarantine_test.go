package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestPowerCutDuringTheFirstStartKeepsTheQuarantine(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	_, want := withTwoFiles(t).backUp(d, Options{})
	for _, kind := range []func(*engine.Options){withResults, asNode} {
		for changes, finished := 0, false; !finished; changes++ {
			fs := vfstest.NewMem()
			_, err := d.Restore(RestoreOptions{FS: fs, Dir: dataDir})
			require.NoError(t, err)
			halting := vfstest.NewFaulty(fs)
			halting.HaltAfter(changes)
			o := optionsOn(halting, withResults, kind)
			first, err := engine.Open(o)
			finished = err == nil && first.Recover() == nil
			for seed := range testsize.Of(2, 50) {
				s := startOn(t, fs.Crash(uint64(changes<<16+seed)), withResults, kind)
				require.True(t, s.Store.Quarantined(), "after %d changes", changes)
				require.Equal(t, want, s.results(want))
			}
			if err == nil {
				_ = first.Close() // its disk has halted
			}
		}
	}
}
