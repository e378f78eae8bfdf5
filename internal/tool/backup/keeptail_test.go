package backup

import (
	"maps"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// moment is a time between two generations, and the results from before it.
type moment struct {
	milli int64
	paid  map[string]string
}

// hours adds generations. It returns a moment in the interval before each.
func (w *followed) hours(n int) (moments []moment) {
	w.t.Helper()
	for range n {
		w.payParts(2)
		moments = append(moments, moment{w.Clock.NowMilli(), maps.Clone(w.paid)})
		w.payParts(1)
		w.nextHour()
		w.round()
	}
	return moments
}

// requireReached fails unless the last of the moments can be restored exactly, and the others give a warning.
func requireReached(t *testing.T, d *Directory, moments []moment, last int) {
	t.Helper()
	requireGood(t, d)
	for i, m := range moments {
		if i >= len(moments)-last {
			require.Zero(t, requireResultsUntil(t, d, m.milli, m.paid).PrunedMilli)
			continue
		}
		r, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, UntilMilli: m.milli})
		require.NoError(t, err)
		require.Equal(t, r.reach(), r.Tail.Reach)
		require.Greater(t, r.PrunedMilli, m.milli)
		earliest, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, UntilMilli: r.PrunedMilli})
		require.NoError(t, err)
		require.True(t, earliest.Tail.Cut)
	}
}

func TestKeepTail(t *testing.T) {
	t.Parallel()
	for keepTail, intervals := range map[int]int{0: 1, 2: 1, 4: 3, 48: 6} {
		r := mirrorOf(newDirectory(), newDirectory())
		moments := start(t).follow(r.local, Options{KeepTail: keepTail, Mirror: r}).hours(6)
		requireReached(t, r.local, moments, intervals)
		requireReached(t, r.there, moments, intervals)
		if keepTail > 0 {
			require.Len(t, partsIn(t, r.local), intervals, "the parts of each interval are joined")
		}
	}
}

func TestSingleBackupKeepsTheTailOfTheFollower(t *testing.T) {
	t.Parallel()
	r := mirrorOf(newDirectory(), newDirectory())
	w := start(t).follow(r.local, Options{KeepTail: 4, Mirror: r})
	moments := w.hours(4)
	for range 4 { // they are in one interval, so they count as one
		w.pay(1)
		w.backUp(w.d, Options{Mirror: r})
	}
	requireReached(t, r.local, moments, 3)
	requireReached(t, r.there, moments, 3)
}

func TestKeepTailIsAddedAndRemoved(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), Options{})
	moments := w.hours(3)
	w.f.Close()
	w = w.follower(w.d, withTail)
	moments = append(moments, w.hours(2)...)
	requireReached(t, w.d, moments, 3)
	w.f.Close()
	w = w.follower(w.d, Options{})
	requireReached(t, w.d, append(moments, w.hours(1)...), 1)
}

func TestDailyGenerationsHoldNoTail(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), Options{Keep: 2, KeepDaily: 7, KeepTail: 2})
	for range 2 {
		w.clock.AdvanceMilli(dayMilli)
		w.hours(1)
	}
	w.dropLog() // so the tail ends, and only daily generations are left of it
	w.clock.AdvanceMilli(dayMilli)
	w.hours(2)
	require.Greater(t, len(requireGood(t, w.d)), 3)
	require.Len(t, timesOf(t, w.d, op.IdempotencyPut), 2*3, "of the three operations in the last interval")
}

func TestKeepOneWinsOverKeepTail(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{Keep: 1}, {Keep: 1, KeepDaily: 7}} {
		r := mirrorOf(newDirectory(), newDirectory())
		w := start(t).follow(r.local, Options{KeepTail: 48, Mirror: r})
		w.clock.AdvanceMilli(dayMilli)
		w.hours(3)
		o.Mirror = r
		w.backUp(w.d, o)
		require.Empty(t, partsIn(t, r.local))
		require.Empty(t, partsIn(t, r.there))
		requireReached(t, w.d, w.hours(3), 3)
	}
}

func TestMirrorGetsTheWholeTailAfterAnOutage(t *testing.T) {
	t.Parallel()
	r := mirrorOf(newDirectory(), newDirectory())
	w := start(t).follow(r.local, Options{KeepTail: 48, Mirror: r})
	w.f.o.Mirror = nil
	moments := w.hours(3)
	w.f.o.Mirror = r
	w.round()
	requireReached(t, r.there, moments, 3)
}

func TestOtherHolesAreNoPruning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ keepTail, missing, moment int }{
		"the first part that was promised":           {4, 0, 1},
		"a part after others":                        {4, 1, 2},
		"after the last but one generation":          {0, 0, 3},
		"more than was pruned, before older moments": {4, 0, 0},
	} {
		w := start(t).follow(newDirectory(), Options{KeepTail: c.keepTail})
		moments := w.hours(4)
		require.NoError(t, w.d.FS.Remove(path.Join(destDir, partsIn(t, w.d)[c.missing].name())))
		_, err := w.d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, UntilMilli: moments[c.moment].milli})
		require.ErrorContains(t, err, "has a gap", name)
	}
}

func TestTailOfAPrunedGenerationCannotBeAskedFor(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), Options{})
	w.hours(3)
	_, err := w.d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, Generation: 1, Tail: true})
	require.ErrorContains(t, err, "was pruned, and now begins with generation 3")
	requireRestored(t, w.d, RestoreOptions{Generation: 1, Tail: true, AllowLoss: true}, map[string]string{})
}

func TestAPrunedTailIsNoDamageForTheResultsOfARescue(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), Options{})
	w.hours(3)
	rescue, checked := w.rescueWithout(t, w.paid)
	filled, err := w.d.RestoreAndFill(rescue, checked.Info, FillOptions{FS: vfstest.NewMem(), Dir: dataDir, Generation: 1})
	require.NoError(t, err)
	require.Nil(t, filled.Tail.Gap)
	require.Equal(t, 3, filled.TailFrom)

	require.NoError(t, w.d.FS.Remove(path.Join(destDir, partsIn(t, w.d)[0].name())))
	filled, err = w.d.RestoreAndFill(rescue, checked.Info, FillOptions{FS: vfstest.NewMem(), Dir: dataDir, Generation: 3})
	require.NoError(t, err)
	require.True(t, filled.Tail.Gap != nil || filled.LacksTail, "a part that is lost is no pruning")
	require.Zero(t, filled.TailFrom)
}

func TestPowerCutWhileJoiningParts(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.payParts(4)
	w.clock.AdvanceMilli(everyMilli)
	_, err := w.f.create(w.f.current())
	require.NoError(t, err)
	for changes, finished := 0, false; !finished; changes++ {
		fs := w.d.FS.(*vfstest.Mem).Kill()
		halting := vfstest.NewFaulty(fs)
		halting.HaltAfter(changes)
		finished = in(halting).pruneTails() == nil
		for seed := range 3 {
			d := in(fs.Crash(uint64(changes<<16 + seed)))
			requireResultsUntil(t, d, w.Clock.NowMilli()-1, w.paid)
			require.Len(t, timesOf(t, d, op.IdempotencyPut), 2*4)
			require.NoError(t, d.pruneTails())
			require.Len(t, partsIn(t, d), 1)
			require.Len(t, timesOf(t, d, op.IdempotencyPut), 2*4)
		}
	}
}

func TestDumpMissesNoPartThatIsJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.payParts(4)
	records := 0
	require.NoError(t, w.d.Dump(&tool.Filter{DB: -1}, func(*tool.Item) error {
		if records++; records == 1 {
			w.nextHour()
		}
		return nil
	}))
	require.Equal(t, 2*4, records)
}

func TestDamagedPartIsNotJoined(t *testing.T) {
	t.Parallel()
	w := start(t).follow(newDirectory(), withTail)
	w.payParts(5)
	flip(t, w.d.FS, path.Join(destDir, partsIn(t, w.d)[2].name()), 1)
	w.nextHour()
	require.Len(t, partsIn(t, w.d), 3)
	_, err := w.d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, Generation: 1, Tail: true})
	require.ErrorContains(t, err, "has a gap")
}

// One period has three generations, and the second begins a new tail.
func TestGenerationStaysWithTheTailThatItBegins(t *testing.T) {
	t.Parallel()
	for keep, want := range map[int][]int{48: {3, 2, 1}, 1: {3, 1}} {
		r := mirrorOf(newDirectory(), newDirectory())
		o := Options{Keep: keep, KeepTail: keep, Mirror: r}
		w := start(t).follow(r.local, o)
		w.payParts(1)
		w.f.Close()
		w.dropLog()
		w = w.follow(r.local, o)
		w.payParts(2)
		between := moment{w.Clock.NowMilli(), maps.Clone(w.paid)}
		w.payParts(1)
		_, err := w.f.create(w.f.current())
		require.NoError(t, err)
		w.round()
		for _, d := range []*Directory{r.local, r.there} {
			require.Equal(t, want, requireGood(t, d))
			if keep > 1 {
				requireResultsUntil(t, d, between.milli, between.paid)
			}
		}
	}
}
