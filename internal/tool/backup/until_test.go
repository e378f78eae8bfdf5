package backup

import (
	"maps"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// deleteAll is the mistake: one transaction, with a record for each key.
func (s *server) deleteAll() {
	s.clock.AdvanceMilli(1)
	var keys []shard.Key
	for key := range s.paid {
		keys = append(keys, shard.MakeKey([]byte(key)))
	}
	tx := s.Store.NewTx()
	tx.Begin(s.Clock.NowMilli(), 0)
	tx.LockKeys(keys)
	for i := range keys {
		tx.Delete(&keys[i])
	}
	tx.End()
	s.commit()
	clear(s.paid)
}

// timesOf returns the T of each record with this opcode that dump finds.
func timesOf(t *testing.T, d *Directory, code op.Code) (times []int64) {
	require.NoError(t, d.Dump(&tool.Filter{DB: -1, Codes: []op.Code{code}}, func(it *tool.Item) error {
		times = append(times, it.TMilli)
		return nil
	}))
	return times
}

func TestRestoreUntilAMistake(t *testing.T) {
	t.Parallel()
	for _, before := range []int{0, 2} { // operations between the generation and the mistake
		w := withTwoFiles(t).follow(newDirectory(), Options{})
		w.payParts(1)
		w.nextHour()
		w.pay(before)
		want := maps.Clone(w.paid)
		w.deleteAll()
		w.payWith("later", "x")
		w.copy()
		w.payWith("still later", "x")
		w.nextHour()

		times := timesOf(t, w.d, op.Delete)
		require.Len(t, times, len(want))
		r := requireRestored(t, w.d, RestoreOptions{UntilMilli: times[len(times)-1]}, want)
		require.Equal(t, 2, r.Number)
		require.Equal(t, times[0], r.Tail.TimeMilli)
		require.Equal(t, &LeftOut{Operations: tool.List{Count: 2, Lines: []string{`"later"`, `"still later"`}}}, r.LeftOut)
		requireRestored(t, w.d, RestoreOptions{UntilMilli: times[0] + 1}, map[string]string{})

		r = requireRestored(t, w.d, RestoreOptions{UntilMilli: w.Clock.NowMilli() + everyMilli}, w.paid)
		require.Equal(t, Continued{Reach: Reach{w.Last(), w.Clock.NowMilli()}}, r.Tail)
		require.Zero(t, *r.LeftOut)
		for _, o := range []RestoreOptions{{UntilMilli: startMilli}, {UntilMilli: times[0], Generation: 3}} {
			o.FS, o.Dir = vfstest.NewMem(), dataDir
			_, err := w.d.Restore(o)
			require.ErrorContains(t, err, "already has writes up to")
		}
	}
}

func TestRestoreUntilATimeWithoutATail(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	first, want := s.backUp(d, Options{})
	s.work(2)
	untilMilli := s.Clock.NowMilli()
	last, _ := s.backUp(d, Options{})
	r := requireRestored(t, d, RestoreOptions{UntilMilli: untilMilli}, want)
	require.Equal(t, first.TimeMilli, r.Tail.TimeMilli)
	require.Equal(t, &LeftOut{UnlistedMilli: last.TimeMilli}, r.LeftOut)
}

func TestOnlyAGapBeforeTheTimeStopsARestore(t *testing.T) {
	t.Parallel()
	w := withTwoFiles(t).follow(newDirectory(), Options{})
	want := maps.Clone(w.paid)
	w.payParts(3)
	times := timesOf(t, w.d, op.IdempotencyPut)
	require.NoError(t, w.d.FS.Remove(path.Join(destDir, partsIn(t, w.d)[1].name())))
	require.NotZero(t, requireRestored(t, w.d, RestoreOptions{UntilMilli: times[0]}, want).LeftOut.UnlistedMilli)
	_, err := w.d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, UntilMilli: times[len(times)-1]})
	require.ErrorContains(t, err, "has a gap")
}

func TestRestoreNamesAHistoryThatTheEarlierRestoreDidNotSee(t *testing.T) {
	t.Parallel()
	r := mirrorOf(newDirectory(), newDirectory())
	w := withTwoFiles(t).follow(r.local, Options{Mirror: r})
	first := maps.Clone(w.paid)
	w.payParts(3)
	lastMilli := w.Clock.NowMilli()
	w.round()
	w.f.Close()
	for generation, paid := range []map[string]string{w.paid, first} {
		own := mirrorOf(copyOf(r.local), copyOf(r.there))
		next := w.restartOn(restoredFiles(t, own.local, RestoreOptions{Generation: generation}), paid)
		next.pay(10) // more records than the other history has
		next.backUp(own.local, Options{Mirror: own})
		want := [][]History{nil, {{1, lastMilli}}}[generation]
		for _, d := range []*Directory{own.local, own.there} {
			require.Equal(t, want, requireRestored(t, d, RestoreOptions{}, next.paid).Others)
			require.Empty(t, requireRestored(t, d, RestoreOptions{Generation: 1, Tail: true}, w.paid).Others)
		}
		requireRestored(t, own.local, RestoreOptions{UntilMilli: lastMilli}, w.paid)
	}
}

func TestSecondRestoreDoesNotBringTheMistakeBackInSilence(t *testing.T) {
	t.Parallel()
	w := withTwoFiles(t).follow(newDirectory(), Options{})
	w.payParts(1)
	beforeMistake := maps.Clone(w.paid)
	w.deleteAll()
	w.copy()
	w.f.Close()
	mistakeMilli := timesOf(t, w.d, op.Delete)[0]

	next := w.restartOn(restoredFiles(t, w.d, RestoreOptions{UntilMilli: mistakeMilli}), maps.Clone(beforeMistake))
	next.clock.AdvanceMilli(1000)
	next.pay(1)
	next.clock.AdvanceMilli(1000)
	busyMilli := next.Clock.NowMilli()
	next.clock.AdvanceMilli(1000)
	next.pay(1)
	next.clock.AdvanceMilli(1000)
	idleMilli := next.Clock.NowMilli()
	next.clock.AdvanceMilli(1000)
	next.backUp(w.d, Options{})

	require.Zero(t, requireRestored(t, w.d, RestoreOptions{UntilMilli: idleMilli}, next.paid).GivenUpMilli)
	require.Equal(t, mistakeMilli, requireRestored(t, w.d, RestoreOptions{UntilMilli: busyMilli}, w.paid).GivenUpMilli)
	require.Zero(t, requireRestored(t, w.d, RestoreOptions{UntilMilli: mistakeMilli}, beforeMistake).GivenUpMilli)
}

func TestRestoreNamesALongerHistoryWithoutAMark(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	_, first := s.backUp(d, Options{})
	s.work(2)
	s.backUp(d, Options{})
	made, _ := restored(t, d, 1).backUp(d, Options{})
	require.NoError(t, d.FS.Remove(path.Join(destDir, made.lastingMarks()[0]))) // as v0.6 has left it
	require.Equal(t, []History{{2, s.Clock.NowMilli()}}, requireRestored(t, d, RestoreOptions{}, first).Others)
}

func TestLaterRestoreKnowsThatAFlushWasUndone(t *testing.T) {
	t.Parallel()
	for marginMilli, undone := range map[int64]bool{0: true, 2 * undoMarginMilli: false} {
		w := start(t).follow(newDirectory(), withTail)
		w.payParts(1)
		untilMilli := w.Clock.NowMilli()
		w.clock.AdvanceMilli(marginMilli)
		tx := w.Store.NewTx()
		tx.Begin(w.Clock.NowMilli(), 0)
		tx.LockAll()
		tx.FlushAll()
		tx.End()
		w.commit()
		w.copy()
		w.f.Close()
		next := w.restartOn(restoredFiles(t, w.d, RestoreOptions{UntilMilli: untilMilli}), w.paid)
		next.backUp(w.d, Options{})
		r := requireRestored(t, w.d, RestoreOptions{}, next.paid)
		require.Len(t, r.Others, 1)
		require.Equal(t, undone, r.UndoneMilli == untilMilli)
	}
}
