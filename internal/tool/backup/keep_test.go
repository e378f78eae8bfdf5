package backup

import (
	"fmt"
	"maps"
	"math"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

func keeping(untilMilli int64) RestoreOptions {
	return RestoreOptions{UntilMilli: untilMilli, Keep: &KeepOptions{NowMilli: math.MaxInt64}}
}

// mistake deletes all keys, and returns the time of that. The operations still count as paid.
func (s *server) mistake() (milli int64) {
	paid := maps.Clone(s.paid)
	s.deleteAll()
	s.paid = paid
	return s.Clock.NowMilli()
}

// accept writes a completed DEDUP record.
func (s *server) accept(key string, fence int64, result string) {
	s.clock.AdvanceMilli(1)
	r := claim.Record{State: claim.Accepted, Fence: fence, RetainMilli: dayMilli, MomentMilli: s.Clock.NowMilli(), HasResult: true, Result: []byte(result)}
	s.on(key, func(tx *shard.Tx, k *shard.Key) {
		require.NoError(s.t, tx.PutDedup(k, claim.Append(nil, &r), nil, r.DeadlineMilli(), fence))
	})
	s.commit()
}

func (o RestoreOptions) restore(t *testing.T, d *Directory) (*Restored, *server) {
	t.Helper()
	fs := vfstest.NewMem()
	o.FS, o.Dir = fs, dataDir
	r, err := d.Restore(o)
	require.NoError(t, err)
	s := startOn(t, fs, withResults)
	t.Cleanup(s.stop)
	return r, s
}

func TestKeepOperationsAcrossGenerations(t *testing.T) {
	t.Parallel()
	w := withTwoFiles(t).follow(newDirectory(), withTail)
	w.payParts(1)
	untilMilli := w.mistake()
	first := w.paid["order:0"]
	w.payWith("order:0", "the first result is in a result file")
	w.paid["order:0"] = first
	w.hours(2)
	w.payParts(1)
	kept := requireRestored(t, w.d, keeping(untilMilli), w.paid).Kept
	require.Equal(t, 7, kept.Completed)
	require.Equal(t, []string{`"order:0"`}, kept.Repeated.Lines)
	require.Empty(t, kept.Holes)
	require.Equal(t, w.Clock.NowMilli(), kept.UpToMilli)
}

func TestKeepOperationsBehindHoles(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.payParts(1)
	untilMilli := w.mistake()
	w.payParts(1)
	fromMilli := w.Clock.NowMilli()
	w.f.Close()
	w.payWith("in the hole", "x")
	delete(w.paid, "in the hole")
	w.dropLog()
	w = w.follow(w.d, withTail)
	toMilli := w.Clock.NowMilli()
	w.payParts(1)
	require.Equal(t, []Span{{fromMilli, toMilli}}, requireRestored(t, w.d, keeping(untilMilli), w.paid).Kept.Holes)
	report, text := checked(t, w.d)
	require.Equal(t, []Span{{toMilli, w.Clock.NowMilli()}, {startMilli + 1000, fromMilli}}, report.Spans)
	require.Regexp(t, `^tail: (.*\n){3}(point-in-time recovery: from \S+ to \S+\n){2}good\n$`, text)

	t.Log("a damaged part is a hole too")
	damagedMilli := w.Clock.NowMilli()
	w.payWith("damaged", "x")
	delete(w.paid, "damaged")
	w.copy()
	w.payParts(1)
	parts := partsIn(t, w.d)
	flip(t, w.d.FS, path.Join(destDir, parts[len(parts)-2].name()), 1)
	require.Equal(t, []Span{{fromMilli, toMilli}, {damagedMilli, w.Clock.NowMilli()}}, requireRestored(t, w.d, keeping(untilMilli), w.paid).Kept.Holes)
	report, _ = checked(t, w.d)
	require.Equal(t, Span{toMilli, damagedMilli}, report.Spans[0])
}

func TestKeepOperationsOfARestoredStoreButOfNoOther(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.payParts(1)
	untilMilli := w.mistake()
	w.payParts(1)
	w.f.Close()
	next := w.restartOn(restoredFiles(t, w.d, keeping(untilMilli)), w.paid).follow(w.d, withTail)
	next.payParts(1)
	next.f.Close()

	other := next.restartOn(vfstest.NewMem(), map[string]string{})
	other.backUp(w.d, Options{Adopt: true})
	adopted := other.follower(w.d, withTail)
	adopted.payWith("of another store", "x")
	adopted.round()
	holes := requireRestored(t, w.d, keeping(untilMilli), next.paid).Kept.Holes
	require.Equal(t, Span{next.Clock.NowMilli(), other.Clock.NowMilli()}, holes[len(holes)-1])
}

func TestKeepOperationsNeverLowersAFence(t *testing.T) {
	t.Parallel()
	const farAhead = int64(1) << 55 // as if the store's clock had been wrong
	w := start(t).follow(newDirectory(), withTail)
	w.pay(1)
	untilMilli := w.mistake()
	w.accept("order:0", farAhead, "this record is not kept")
	w.copy()
	_, s := keeping(untilMilli).restore(t, w.d)
	require.Equal(t, "result of order:0", s.result("order:0"))
	require.Equal(t, farAhead, s.Store.Fence())
}

func TestKeepOperationsIgnoresALaterClock(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.pay(1)
	untilMilli := w.mistake()
	w.clock.AdvanceMilli(365 * dayMilli)
	w.payParts(1)
	o := keeping(untilMilli)
	o.Keep.NowMilli = untilMilli + 1000
	requireRestored(t, w.d, o, w.paid)
}

func TestKeepOperationsOnlyInHeldSlots(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	own := func(held bool) {
		nodes := []slotmap.Node{{ID: 1, Host: "a", Port: 1}}
		s := &slotmap.State{Version: slotmap.Version, Cluster: 1, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: nodes}, {ID: 2, Nodes: nodes}},
			Runs: slotmap.Runs{{Range: slotmap.All, Owner: 1, Epoch: 1, Held: true}}}
		if at := int(slot.Of([]byte("moved"))); !held {
			s.Runs = s.Runs.Edit(slotmap.Range{First: at, Last: at}, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: 2, Epoch: 1} })
		}
		tx := w.Store.NewTx()
		tx.Begin(w.Clock.NowMilli(), 0)
		tx.LockAll()
		tx.PutSlots(s, 0, "")
		tx.End()
		w.commit()
	}
	own(false)
	w.pay(1)
	untilMilli := w.mistake()
	own(true)
	w.payWith("moved", "x")
	delete(w.paid, "moved")
	w.payParts(1)
	r, s := keeping(untilMilli).restore(t, w.d)
	require.Equal(t, w.paid, s.results(w.paid))
	require.Equal(t, []string{`"moved": the group did not hold its slot`}, r.Kept.Refused.Lines)
	require.False(t, s.Store.Ownership().State.Runs.At(int(slot.Of([]byte("moved")))).Held)
}

func TestKeptResultsMoveToDisk(t *testing.T) {
	t.Parallel()
	const results = 48
	w := start(t).follow(newDirectory(), withTail)
	w.pay(1)
	untilMilli := w.mistake()
	for n := range int64(results) {
		w.accept(fmt.Sprint("large:", n), n+1, strings.Repeat("x", 1<<20))
	}
	w.copy()
	fs := restoredFiles(t, w.d, keeping(untilMilli))
	require.NotEmpty(t, names(t, fs, dataDir, datadir.ResultDir))
	s := startOn(t, fs, withResults)
	defer s.stop()
	require.EqualValues(t, 1+results, s.Store.DBStats(0).Keys)
	requireGoodStore(t, fs)
}

func TestKeepOperationsWithADamagedResultFile(t *testing.T) {
	t.Parallel()
	w := withTwoFiles(t).follow(newDirectory(), withTail)
	untilMilli := w.mistake()
	w.payWith("order:0", "a second result")
	w.payParts(1)
	require.NoError(t, w.d.FS.Remove(w.d.pathOf(w.d.newest().results[0].object)))
	w.paid["order:0"] = unreadable
	o := keeping(untilMilli)
	o.AllowLoss = true
	_, s := o.restore(t, w.d)
	require.Equal(t, w.paid, s.results(w.paid))
}

func TestPowerCutWhileKeepingOperations(t *testing.T) {
	t.Parallel()
	w := withTwoFiles(t).follow(newDirectory(), withTail)
	o := keeping(w.mistake())
	w.payParts(1)
	for changes, finished := 0, false; !finished; changes++ {
		fs := vfstest.NewMem()
		halting := vfstest.NewFaulty(fs)
		halting.HaltAfter(changes)
		o.FS, o.Dir = halting, dataDir
		_, err := w.d.Restore(o)
		finished = err == nil
		after := fs.Crash(uint64(changes))
		if m, _ := datadir.ReadManifest(after, dataDir); m == nil {
			require.False(t, finished)
			o.FS = after
			_, err = w.d.Restore(o)
			require.NoError(t, err)
		}
		s := startOn(t, after, withResults)
		require.Equal(t, w.paid, s.results(w.paid))
		s.stop()
	}
}
