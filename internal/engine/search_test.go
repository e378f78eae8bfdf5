package engine

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/search"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func labelled(label string) string {
	r := idem.Record{State: idem.Completed, Fingerprint: []byte("f"), Owner: []byte("o " + label), Result: []byte(strings.Repeat("-", 100))}
	return string(idem.Append(nil, &r))
}

// stepFor begins a step of a search for the label "wanted".
func (w *world) stepFor(cursor uint64, count int, nowMilli int64) *search.Step {
	q := search.Query{Words: [][]byte{[]byte("wanted")}, Kind: results.Idem, Cursor: cursor, Count: count}
	return w.eng.Searches.Begin(q, 0, nowMilli)
}

var errScript = errors.New("a script has the keys")

func noPatience() error { return errScript }

func (w *world) searched(nowMilli int64) (keys []string) {
	page, err := w.stepFor(0, math.MaxInt32, nowMilli).Run(noPatience)
	require.NoError(w.t, err)
	require.Zero(w.t, page.Cursor)
	for _, key := range page.Keys {
		keys = append(keys, string(key))
	}
	return keys
}

func TestSearchFindsRecordsThatMoveAndNoneThatHaveGone(t *testing.T) {
	for seed := range uint64(3) {
		w, rnd := stored(t, 0), rand.New(rand.NewPCG(seed, 0))
		wanted, missing := map[string]bool{}, map[string]bool{}
		set := func(i int, label string) {
			key := fmt.Sprint("r", i)
			w.put(0, key, labelled(label), startMilli+dayMilli)
			if wanted[key] = label == "wanted"; !wanted[key] {
				delete(missing, key)
			}
		}
		for i := range 300 {
			set(i, []string{"wanted", "unwanted"}[i%2])
			if wanted[fmt.Sprint("r", i)] {
				missing[fmt.Sprint("r", i)] = true
			}
			if i == 200 {
				w.commit()
				w.checkpoints(1)
			}
		}
		first := w.resultFiles()[0]
		for cursor, step := uint64(0), 0; step == 0 || cursor != 0; step++ {
			page, err := w.stepFor(cursor, 15, w.eng.Clock.NowMilli()).Run(noPatience)
			require.NoError(t, err)
			for _, key := range page.Keys {
				require.True(t, wanted[string(key)], "seed %d: %s is still in a file, but was replaced", seed, key)
				delete(missing, string(key))
			}
			cursor = page.Cursor
			set(rnd.IntN(300), "erased")
			switch w.commit(); step % 5 {
			case 1:
				w.eng.Mover.Flush()
			case 2:
				_, err := w.eng.Mover.MarkStale()
				require.NoError(t, err)
				w.checkpoints(2)
				w.eng.Mover.ForgetStale()
			case 4:
				w = w.reopened()
			}
		}
		require.NotContains(t, w.resultFiles(), first, "its records have moved to another file")
		require.Empty(t, missing, "seed %d", seed)
		require.Empty(t, w.searched(startMilli+dayMilli), "all have expired")
	}
}

func TestSearchReadsEachBlockOnce(t *testing.T) {
	w := stored(t, 0)
	for batch := range 4 {
		w.store(fmt.Sprint("batch", batch, ":"), 200, dayMilli)
		w.eng.Mover.Flush()
	}
	blocks := 0
	for _, file := range w.eng.results.All() {
		for s := w.eng.results.Scan(file); !s.Done(); blocks++ {
			require.NoError(t, s.Next(func(*results.Record, results.Ref) {}))
		}
	}
	reads := 0
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.DirName, Sticky: true, Before: func() { reads++ }})
	require.Empty(t, w.searched(startMilli))
	require.Equal(t, blocks, reads)
}

func TestSearchReturnsWhatItCannotRead(t *testing.T) {
	w := stored(t, 3)
	w.checkpoints(1)
	require.Empty(t, w.searched(startMilli))
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.DirName, Sticky: true, Err: errors.New("a bad sector")})
	require.ElementsMatch(t, []string{"r0", "r1", "r2"}, w.searched(startMilli))
}

func TestSearchSeesNoHalfOfAScript(t *testing.T) {
	w := stored(t, 0)
	w.put(0, "k", labelled("wanted"), startMilli+dayMilli)
	script := w.eng.Store.NewTx()
	script.Begin(startMilli, 0)
	script.LockForScript([]shard.Key{})
	script.CloseGate()
	script.Suspend()
	_, err := w.stepFor(0, 100, startMilli).Run(noPatience)
	require.ErrorIs(t, err, errScript)
	page, err := w.stepFor(0, 100, startMilli).Run(func() error {
		script.Resume()
		script.End()
		return nil
	})
	require.NoError(t, err)
	require.Len(t, page.Keys, 1)
}

func TestSearchOfAClosedStoreFails(t *testing.T) {
	w := newWorld(t, onDiskSeeds+1)
	require.NoError(t, w.open())
	step := w.stepFor(0, 100, startMilli)
	require.NoError(t, w.eng.Close())
	_, err := step.Run(noPatience)
	require.ErrorIs(t, err, search.ErrInterrupted, "an empty page would mean that there is no such record")
}
