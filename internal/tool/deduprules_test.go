package tool

import (
	"fmt"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// with returns a changed copy of o, whose fields may contradict each other.
func with(o op.Op, change func(o *op.Op)) op.Op {
	change(&o)
	return o
}

// extended returns o with a changed record.
func extended(o op.Op, changes ...func(r *claim.Record)) op.Op {
	r, _ := claim.Decode(o.Value)
	for _, change := range changes {
		change(&r)
	}
	return dedupPut(string(o.Key), &r)
}

func held(r *claim.Record)     { r.Hold = true }
func released(r *claim.Record) { r.State = claim.Released }
func attempt(r *claim.Record)  { r.Attempt = []byte("0123456789abcdef") }

func fingerprint(text string) func(r *claim.Record) {
	return func(r *claim.Record) { r.Fingerprint = []byte(text) }
}

func result(text string) func(r *claim.Record) {
	return func(r *claim.Record) { r.HasResult, r.Result = true, []byte(text) }
}

// For each rule of DEDUP there is a forged log that breaks it. check reports this rule and
// nothing else.
func TestBrokenRulesOfDedup(t *testing.T) {
	t.Parallel()
	const (
		lease  = 1000
		retain = 5000
	)
	begun := entry{0, claimed("k", "a", 7, lease, retain)}
	done := entry{10, accepted("k", "a", 7, 10, retain)}
	bound := entry{0, extended(begun.op, fingerprint("f"), attempt)}
	abandoned := entry{10, extended(done.op, fingerprint("f"), attempt, released)}
	next := claimed("k", "b", 8, 2*lease, retain)
	deleted := entry{15, op.Op{Code: op.Delete, Key: []byte("k")}}
	for _, c := range []struct {
		name, rule string
		log        []entry     // the last one breaks the rule
		before     journal.LSN // the record that was there before
	}{
		{"two holders", "taken over before its lease ended at 2027-01-15T08:00:01.000Z (1800000001000)",
			[]entry{begun, {20, claimed("k", "b", 8, 2*lease, retain)}}, 1},
		{"two holders, a millisecond early", "taken over before its lease ended at 2027-01-15T08:00:01.000Z (1800000001000)",
			[]entry{begun, {lease - 1, claimed("k", "b", 8, 2*lease, retain)}}, 1},
		{"taken over within a renewed lease", "taken over before its lease ended at 2027-01-15T08:00:02.000Z (1800000002000)",
			[]entry{begun, {500, claimed("k", "a", 7, 2*lease, retain)}, {lease + 1, claimed("k", "b", 8, 3*lease, retain)}}, 2},
		{"accepted is claimed again", "an accepted key was claimed again before its retention ended",
			[]entry{begun, done, {retain, claimed("k", "b", 8, 2*lease, retain)}}, 2},
		{"accepted goes back", "an accepted key went back to claimed", []entry{begun, done, {20, claimed("k", "a", 7, lease, retain)}}, 2},
		{"the same fence for the next", "the fence 7 is not greater than the earlier fence 7",
			[]entry{begun, {lease, claimed("k", "b", 7, 2*lease, retain)}}, 1},
		{"a lower fence", "the fence 6 is not greater than the earlier fence 7",
			[]entry{begun, {lease, claimed("k", "b", 6, 2*lease, retain)}}, 1},
		{"a fence forgotten with its key", "the fence 7 is not greater than the earlier fence 7",
			[]entry{begun, deleted, {20, claimed("k", "b", 7, lease, retain)}}, 0},
		{"a fence forgotten with its database", "the fence 5 is not greater than the earlier fence 7",
			[]entry{begun, {15, op.Op{Code: op.FlushAll}}, {20, claimed("k", "b", 5, lease, retain)}}, 0},
		{"a fence forgotten after a year", "the fence 7 is not greater than the earlier fence 7",
			[]entry{begun, {31_536_000_000, put("l", "x")}, {31_536_000_001, claimed("k", "b", 7, 31_536_001_000, retain)}}, 1},
		{"a fence below one of its slot", "the fence 6 is not greater than the earlier fence 7",
			[]entry{{0, claimed("{k}other", "a", 7, lease, retain)}, {1, claimed("k", "b", 6, lease, retain)}}, 0},
		{"a fence below a copied one", "the fence 9 is not greater than the earlier fence 9", []entry{
			{0, with(claimed("k", "a", 9, lease, retain), func(o *op.Op) { o.Code = op.Put })}, {lease, claimed("k", "b", 9, 2*lease, retain)}}, 1},
		{"accepted by another", "accepted with another token", []entry{begun, {20, accepted("k", "b", 7, 20, retain)}}, 1},
		{"accepted by the one who was taken over", "accepted with another token",
			[]entry{begun, {lease, claimed("k", "b", 8, 2*lease, retain)}, {lease + 1, accepted("k", "a", 7, lease+1, retain)}}, 2},
		{"never claimed", "accepted without a claim", []entry{{20, accepted("k", "a", 7, 20, retain)}}, 0},
		{"accepted after it was abandoned", "accepted without a claim",
			[]entry{begun, deleted, {20, accepted("k", "a", 7, 20, retain)}}, 0},
		{"accepted twice", "accepted twice", []entry{begun, done, {20, accepted("k", "a", 7, 20, retain)}}, 2},
		{"accepted in the future", "accepted at 2027-01-15T08:00:00.021Z (1800000000021), which was in the future",
			[]entry{begun, {20, accepted("k", "a", 7, 21, retain)}}, 1},
		{"acceptance with another fence", "its fence changed from 7 to 8", []entry{begun, {20, accepted("k", "a", 8, 20, retain)}}, 1},
		{"renewal with another fence", "its fence changed from 7 to 8", []entry{begun, {20, claimed("k", "a", 8, lease, retain)}}, 1},
		{"renewal with another retention", "its retention changed from 5000 to 5001 ms",
			[]entry{begun, {20, claimed("k", "a", 7, lease, retain+1)}}, 1},
		{"held and taken over", "a held claim was taken over", []entry{{0, extended(begun.op, held)}, {lease, next}}, 1},
		{"no longer held", "its HOLD changed", []entry{{0, extended(begun.op, held)}, {5, begun.op}}, 1},
		{"another request after a lease", "claimed with another fingerprint", []entry{bound, {lease, extended(next, fingerprint("g"))}}, 1},
		{"a fingerprint lost after ABANDON", "claimed with another fingerprint", []entry{bound, abandoned, {20, next}}, 2},
		{"a late copy of an attempt", "one attempt got two claims", []entry{bound, abandoned, {20, extended(next, fingerprint("f"), attempt)}}, 2},
		{"the result of another request", "its fingerprint changed", []entry{bound, {10, extended(done.op, fingerprint("g"))}}, 1},
		{"abandoned for another request", "its fingerprint changed", []entry{bound, {10, extended(done.op, fingerprint("g"), attempt, released)}}, 1},
		{"two results", "accepted twice", []entry{begun, {10, extended(done.op, result("a"))}, {10, extended(done.op, result("b"))}}, 2},
		{"renewed without its attempt", "its attempt changed", []entry{bound, {5, extended(begun.op, fingerprint("f"))}}, 1},
		{"renewed after ABANDON", "an abandoned claim went back to claimed", []entry{bound, abandoned, {20, bound.op}}, 2},
		{"accepted after ABANDON", "accepted after its claim had ended", []entry{bound, abandoned, {20, extended(done.op, fingerprint("f"))}}, 2},
		{"abandoned after ACCEPT", "abandoned after its claim had ended", []entry{bound, {10, extended(done.op, fingerprint("f"))}, abandoned}, 2},
		{"no record", "DEDUP wrote bytes that are not a DEDUP record",
			[]entry{begun, {20, with(begun.op, func(o *op.Op) { o.Value = o.Value[1:] })}}, 1},
		{"a deadline of its own", "its deadline 2027-01-15T08:00:06.001Z (1800000006001) does not match its times, which give 2027-01-15T08:00:06.000Z (1800000006000)",
			[]entry{{0, with(begun.op, func(o *op.Op) { o.DeadlineMilli++ })}}, 0},
		{"a fence of its own", "the fence is 8 in the log, but 7 in the record",
			[]entry{{0, with(begun.op, func(o *op.Op) { o.Fence++ })}}, 0},
		{"a lease too long", "its lease ends at 2027-01-22T08:00:00.001Z (1800604800001), later than the longest lease",
			[]entry{{0, claimed("k", "a", 7, claim.MaxLeaseMilli+1, retain)}}, 0},
		{"over a record without deadline", "DEDUP overwrote a record without a deadline",
			[]entry{begun, {20, op.Op{Code: op.SetDeadline, Key: []byte("k")}}, {2 * lease, claimed("k", "b", 8, 3*lease, retain)}}, 2},
		{"over a record of IDEM", "DEDUP overwrote an IDEM record",
			[]entry{{0, pending("k", "f", "me", lease)}, {20, claimed("k", "b", 8, lease, retain)}}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			fs := vfstest.NewMem()
			forge(t, fs, c.log...)
			r := check(t, fs, dir)
			require.Empty(t, r.Problems)
			require.False(t, r.Good())
			require.Zero(t, r.Idem.Broken)
			require.Len(t, r.Dedup.Violations, 1, r.text(t))
			v := r.Dedup.Violations[0]
			require.Equal(t, c.rule, v.Rule)
			require.Equal(t, "k", string(v.Key))
			require.Equal(t, journal.LSN(len(c.log)), v.LSN)
			require.Equal(t, path.Join(datadir.WALDir, "wal-0000000000000001.seg"), v.File)
			require.Equal(t, offsetOf(t, fs, v.LSN), v.Offset)
			require.Equal(t, c.before, v.Before)
			require.Contains(t, r.text(t), "  BROKEN: ")
			require.Contains(t, r.text(t), "\ndamaged: the files are intact, but their history has 1 broken rule of DEDUP\n")
		})
	}
}

// IDEM over a record of DEDUP is a broken rule of IDEM.
func TestIdemOverDedup(t *testing.T) {
	t.Parallel()
	fs := vfstest.NewMem()
	forge(t, fs, entry{0, claimed("k", "a", 7, 1000, 1000)}, entry{1, pending("k", "f", "me", 1000)},
		entry{2, claimed("l", "a", 8, 1000, 1000)}, entry{2, claimed("l", "b", 9, 1000, 1000)})
	r := check(t, fs, dir)
	require.Equal(t, "IDEM overwrote a DEDUP record", r.Idem.Violations[0].Rule)
	require.Contains(t, r.text(t), "\ndamaged: the files are intact, but their history has 1 broken rule of IDEM and 1 broken rule of DEDUP\n")
}

// check finds a snapshot whose record of DEDUP differs from the log.
func TestSnapshotOfDedupThatDiffersFromTheLog(t *testing.T) {
	t.Parallel()
	k, l := claimed("k", "a", 7, 1000, 5000), accepted("l", "b", 8, 2, 5000)
	history := []entry{{0, k}, {1, claimed("l", "b", 8, 900, 5000)}, {2, l}}
	const other = "the snapshot and the log differ in this record: "
	for _, c := range []struct {
		name    string
		entries []op.Op
		want    []string
	}{
		{"the same", []op.Op{k, l}, nil},
		{"one forgotten", []op.Op{k}, []string{"the log has this record, the snapshot does not"}},
		{"one made up", []op.Op{k, l, claimed("m", "c", 9, 1000, 5000)}, []string{"the snapshot has this record, the log does not"}},
		{"an older state", []op.Op{k, history[1].op}, []string{other + "its state"}},
		{"another token", []op.Op{claimed("k", "x", 7, 1000, 5000), l}, []string{other + "its token"}},
		{"another fence", []op.Op{claimed("k", "a", 8, 1000, 5000), l}, []string{other + "its fence"}},
		{"another deadline", []op.Op{k, accepted("l", "b", 8, 3, 5000)}, []string{other + "its deadline"}},
		{"another lease", []op.Op{claimed("k", "a", 7, 1001, 4999), l}, []string{other + "its times or options"}},
		{"another command", []op.Op{pending("k", "f", "a", 6000), l}, []string{other + "its command"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			fs := vfstest.NewMem()
			forge(t, fs, history...)
			forgeSnapshot(t, fs, 1, 3, c.entries...)
			r := check(t, fs, dir)
			require.Empty(t, r.Problems, r.text(t))
			var rules []string
			for _, v := range r.Dedup.Violations {
				rules = append(rules, v.Rule)
				require.Equal(t, datadir.SnapshotRef{ID: 1}.File(), v.File)
			}
			require.Equal(t, c.want, rules)
		})
	}
}

// If the fence in a snapshot is less than one used before it, the same fence could be given
// out twice, even if the key that had it is gone. check finds this.
func TestSnapshotThatForgotAFence(t *testing.T) {
	t.Parallel()
	for fence, want := range map[int64][]string{
		7: {"the snapshot has fences up to 7, but the fence 8 was used before it"},
		8: nil,
		9: nil,
	} {
		fs := vfstest.NewMem()
		forge(t, fs, entry{0, claimed("k", "a", 8, 1000, 5000)}, entry{1, op.Op{Code: op.Delete, Key: []byte("k")}})
		forgeFencedSnapshot(t, fs, 1, 2, fence)
		r := check(t, fs, dir)
		require.Empty(t, r.Problems, r.text(t))
		var rules []string
		for _, v := range r.Dedup.Violations {
			rules = append(rules, v.Rule)
			require.Contains(t, r.text(t), "  BROKEN: record 2 at 2027-01-15T08:00:00.000Z in snapshot/snap-0000000000000001.hsnap: "+v.Rule+"\n")
		}
		require.Equal(t, want, rules)
	}
}

// After a restore, new fences are greater than those in the snapshot, for every key.
func TestRestoreKeepsFences(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	s := start(t, fsys)
	s.claim(0, "k", 1000, 1000, "a")
	s.dedupAction(0, "k", "abandon", "a", 0)
	s.sync()
	s.save(nil)
	greatest := s.Store.Fence()
	s.stop()
	require.NotZero(t, greatest)
	to := vfstest.NewMem()
	info, err := Restore(target(fsys, path.Join(dir, datadir.SnapshotRef{ID: 1}.File())), to, dir, false)
	require.NoError(t, err)
	require.Equal(t, greatest, info.Fence)
	require.Equal(t, greatest, check(t, to, dir).Dedup.GreatestFence)
	require.Contains(t, textOf(t, stat(t, to, dir).WriteText), fmt.Sprintf(", fences up to %d, ", greatest))

	s = start(t, to)
	require.Equal(t, greatest, s.Store.Fence())
	s.claim(0, "k", 1000, 1000, "b")
	require.Greater(t, s.Store.Fence(), greatest)
	s.sync()
	s.stop()
	r := check(t, to, dir)
	requireGood(t, r)
	require.Equal(t, int64(1), r.Dedup.Claimed)
}

// A repair that cuts the log keeps the fences of the remaining part.
func TestRepairKeepsFences(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	s := start(t, fsys)
	s.claim(0, "k", 1000, 1000, "a")
	s.sync()
	s.dedupAction(0, "k", "abandon", "a", 0)
	s.sync()
	kept := s.Store.Fence()
	s.claim(0, "l", 1000, 1000, "b")
	s.sync()
	cut := s.Last()
	s.claim(0, "m", 1000, 1000, "c")
	s.sync()
	s.stop()
	m := manifestOf(t, fsys)
	f := offsetOfRecord(t, fsys, m, cut)
	damage(t, fsys, path.Join(dir, f.Segment), f.Offset+80)
	report, err := Repair(target(fsys, dir), RepairOptions{Yes: true})
	require.NoError(t, err)
	require.True(t, report.Done)
	s = start(t, fsys)
	require.Equal(t, kept, s.Store.Fence())
	s.stop()
	requireGood(t, check(t, fsys, dir))
}

// What DEDUP and other commands are allowed to do, and how check counts it.
func TestAllowedHistoriesOfDedup(t *testing.T) {
	t.Parallel()
	const (
		lease  = 1000
		retain = 5000
	)
	begun := entry{0, claimed("k", "a", 7, lease, retain)}
	done := entry{10, accepted("k", "a", 7, 10, retain)}
	del := op.Op{Code: op.Delete, Key: []byte("k")}
	for _, c := range []struct {
		name     string
		log      []entry
		want     DedupReport // without Removals
		removals []string
	}{
		{"claimed and accepted", []entry{begun, done}, DedupReport{Claimed: 1, Accepted: 1, GreatestFence: 7, Live: 1}, nil},
		{"taken over when its lease ended", []entry{begun, {lease, claimed("k", "b", 8, 2*lease, retain)}},
			DedupReport{Claimed: 2, TakenOver: 1, GreatestFence: 8, Live: 1}, nil},
		{"accepted late", []entry{begun, {3 * lease, accepted("k", "a", 7, 3*lease, retain)}},
			DedupReport{Claimed: 1, Accepted: 1, GreatestFence: 7, Live: 1}, nil},
		{"renewed late, and shorter", []entry{begun, {3 * lease, claimed("k", "a", 7, 3*lease+1, retain)}, {3*lease + 1, claimed("k", "b", 8, 9*lease, retain)}},
			DedupReport{Claimed: 2, TakenOver: 1, Renewed: 1, GreatestFence: 8, Live: 1}, nil},
		{"abandoned and claimed again", []entry{begun, {10, del}, {11, claimed("k", "b", 8, lease, retain)}},
			DedupReport{Claimed: 2, Released: 1, GreatestFence: 8, Live: 1}, nil},
		{"claimed again when it was forgotten", []entry{begun, done, {10 + retain, claimed("k", "b", 8, 9*lease, retain)}},
			DedupReport{Claimed: 2, Accepted: 1, GreatestFence: 8, Live: 1}, nil},
		{"accepted at a T that the log had passed", []entry{{0, claimed("k", "a", 7, lease, 2)}, {lease + 5, accepted("k", "a", 7, lease+1, 2)}},
			DedupReport{Claimed: 1, Accepted: 1, GreatestFence: 7}, nil},
		{"an accepted one deleted", []entry{begun, done, {20, del}, {30, claimed("k", "b", 9, lease, retain)}},
			DedupReport{Claimed: 2, Accepted: 1, GreatestFence: 9, Live: 1, Removed: 1}, []string{"deleted"}},
		{"overwritten", []entry{begun, {20, put("k", "x")}}, DedupReport{Claimed: 1, GreatestFence: 7, Removed: 1},
			[]string{"overwritten by another command"}},
		{"edited, so that anything may follow", []entry{begun,
			{10, op.Op{Code: op.Splice, Key: []byte("k"), Offset: 30, Value: []byte("x")}}, {20, accepted("k", "c", 7, 20, retain)}},
			DedupReport{Claimed: 1, Accepted: 1, GreatestFence: 7, Live: 1, Removed: 1}, []string{"another command edited its bytes"}},
		{"a deadline moved", []entry{begun, {10, op.Op{Code: op.SetDeadline, Key: []byte("k"), DeadlineMilli: startMilli + 50}}},
			DedupReport{Claimed: 1, GreatestFence: 7, Live: 1, Removed: 1}, []string{"another command changed its deadline"}},
		{"copied and accepted there", []entry{begun,
			{10, with(begun.op, func(o *op.Op) { o.Code, o.Key = op.Put, []byte("copy") })}, {20, accepted("copy", "a", 7, 20, retain)}},
			DedupReport{Claimed: 1, Accepted: 1, GreatestFence: 7, Live: 2}, nil},
		{"moved to a slot with lower fences", []entry{{0, claimed("k", "a", 3, lease, retain)},
			{10, with(begun.op, func(o *op.Op) { o.Code, o.Key = op.Put, []byte("other") })}, {20, claimed("{k}x", "b", 4, lease, retain)}},
			DedupReport{Claimed: 2, GreatestFence: 4, Live: 3}, nil},
		{"a copied fence that nobody gave out, and is over", []entry{
			{0, with(claimed("k", "a", 1<<61, lease, retain), func(o *op.Op) { o.Code = op.Put })}, {lease + retain, claimed("k", "b", 8, 9*lease, retain)}},
			DedupReport{Claimed: 1, GreatestFence: 8, Live: 1}, nil},
		{"flushed", []entry{begun, {5, pending("i", "f", "me", 1000)}, {10, op.Op{Code: op.FlushDB}}},
			DedupReport{Claimed: 1, GreatestFence: 7, Removed: 1}, []string{"the database was flushed, with 1 record"}},
		{"made by hand", []entry{{0, put("k", string(begun.op.Value[:2]))},
			{10, op.Op{Code: op.Splice, Key: []byte("k"), Offset: 2, Value: begun.op.Value[2:]}},
			{20, op.Op{Code: op.SetDeadline, Key: []byte("k"), DeadlineMilli: begun.op.DeadlineMilli}}, {30, accepted("k", "a", 7, 30, retain)}},
			DedupReport{Accepted: 1, GreatestFence: 7, Live: 1}, nil},
		{"over an IDEM record that had ended", []entry{{0, pending("k", "f", "me", lease)}, {lease, claimed("k", "b", 8, 2*lease, retain)}},
			DedupReport{Claimed: 1, GreatestFence: 8, Live: 1}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			fs := vfstest.NewMem()
			forge(t, fs, c.log...)
			r := check(t, fs, dir)
			requireGood(t, r)
			var how []string
			for _, x := range r.Dedup.Removals {
				how = append(how, x.How)
			}
			require.Equal(t, c.removals, how)
			got := *r.Dedup
			got.Removals = nil
			require.Equal(t, c.want, got)
		})
	}
}

func TestErasedRecordIsNoRemoval(t *testing.T) {
	t.Parallel()
	fs := vfstest.NewMem()
	done := accepted("k", "a", 7, 10, 5000)
	asPut := func(o op.Op) op.Op { return with(o, func(o *op.Op) { o.Code, o.Fence = op.Put, 0 }) }
	forge(t, fs, entry{0, extended(claimed("k", "a", 7, 1000, 5000), fingerprint("f"))},
		entry{10, extended(done, fingerprint("f"), func(r *claim.Record) { r.HasResult, r.Result = true, []byte("paid") })},
		entry{20, asPut(extended(done, fingerprint("f")))}, entry{30, asPut(extended(done, fingerprint("g")))})
	r := check(t, fs, dir)
	requireGood(t, r)
	require.Equal(t, [2]int64{1, 1}, [2]int64{r.Dedup.Erased, r.Dedup.Removed})
}

// An ACCEPT with more than 30 days sets the deadline in a second record. Any other new deadline is listed.
func TestLongRetentionIsNoRemoval(t *testing.T) {
	t.Parallel()
	const most = claim.MaxAcceptedRetainMilli
	done, short := accepted("k", "a", 7, 10, claim.MaxRetainMilli), accepted("k", "a", 7, 10, 5000)
	retain := func(milli int64) op.Op {
		return op.Op{Code: op.SetDeadline, Key: []byte("k"), DeadlineMilli: done.DeadlineMilli - claim.MaxRetainMilli + milli}
	}
	note := op.Op{Code: op.Note, Action: op.OtherCommand, Command: "dedup.retain"}
	for name, c := range map[string]struct {
		log    []op.Op
		listed int
	}{
		"the pair":           {[]op.Op{done, retain(most)}, 0},
		"with an audit file": {[]op.Op{done, note, retain(claim.MaxRetainMilli + 1)}, 0},
		"too long":           {[]op.Op{done, retain(most + 1)}, 1},
		"shortened":          {[]op.Op{done, retain(1000)}, 1},
		"of a short record":  {[]op.Op{short, retain(most)}, 1},
		"later":              {[]op.Op{done, put("l", "x"), retain(most)}, 1},
		"twice":              {[]op.Op{done, retain(most), retain(most - 1)}, 1},
	} {
		fs, log := vfstest.NewMem(), []entry{{0, claimed("k", "a", 7, 1000, 5000)}}
		for _, o := range c.log {
			log = append(log, entry{10, o})
		}
		forge(t, fs, log...)
		r := check(t, fs, dir)
		require.True(t, r.Good(), name)
		require.Len(t, r.Dedup.Removals, c.listed, name)
	}
}
