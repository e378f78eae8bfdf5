package tool

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// mapOf returns the record of group 1 in a cluster in which one group has all slots.
func mapOf(owner slotmap.ID, fence int64) op.Op {
	nodes := []slotmap.Node{{ID: 1}}
	s := slotmap.State{Version: slotmap.Version, Self: 1, Groups: []slotmap.Group{{ID: 1, Nodes: nodes}, {ID: 2, Nodes: nodes}},
		Runs: slotmap.Runs{{Range: slotmap.All, Owner: owner, Epoch: 1, Held: owner == 1}}}
	return op.Op{Code: op.Slots, Value: s.Encode(), Fence: fence}
}

func imported(o op.Op) op.Op {
	o.Code, o.Fence = op.Put, 0
	return o
}

func TestHistoryOfKeysThatMove(t *testing.T) {
	t.Parallel()
	arrival := []entry{
		{0, mapOf(2, 0)},
		{1, imported(pending("order", "f", "me", 9000))},
		{2, imported(claimed("message", "a", 70, 100, 9000))},
		{3, imported(claimed("message", "a", 70, 200, 9000))}, // renewed by the source during the copy
		{4, mapOf(1, 80)},
		{5, completed("order", "f", "me", "paid", 9000)},
		{6, accepted("message", "a", 70, 6, 9000)},
	}
	after := func(more ...entry) *CheckReport {
		fs := vfstest.NewMem()
		forge(t, fs, append(arrival[:len(arrival):len(arrival)], more...)...)
		return check(t, fs, dir)
	}
	drop := func(key string) entry { return entry{9, op.Op{Code: op.Delete, Key: []byte(key)}} }

	r := after(entry{7, claimed("open", "b", 81, 100, 9000)}, entry{8, mapOf(2, 0)}, drop("order"), drop("message"), drop("open"))
	requireGood(t, r)
	require.Zero(t, r.Idem.Removed+r.Dedup.Removed+r.Dedup.Released+r.Idem.Live+r.Dedup.Live, r.text(t))
	require.Contains(t, r.text(t), "\ngroup 0000000000000001 (one of 2) without slots\n")

	require.EqualValues(t, 1, after(drop("order")).Idem.Removed, "in a slot that the group holds")
	after(entry{7, claimed("new", "b", 80, 100, 9000)}).requireProblem(t, "the fence 80 is not greater than the earlier fence 80")
	after(entry{7, pending("order", "f", "you", 9000)}).requireProblem(t, "a completed record was begun again")
	r = after(entry{7, op.Op{Code: op.Slots, Value: []byte(`{"version":2}`)}})
	r.requireProblem(t, "written by a newer version")
	require.Contains(t, r.Notes, cannotLoad)
}

func TestDumpOfAMap(t *testing.T) {
	t.Parallel()
	o := mapOf(1, 80)
	o.Key = []byte("took slots 0-16383")
	line := string(AppendLine(nil, &Item{Op: &o}, 5))
	require.Contains(t, line, `snapshot slots change="took slots 0-16383" fence=80 group=0000000000000001 holds=0-16383 map="{\"ver"... bytes=`)
	text, err := AppendJSON(nil, &Item{Op: &o}, 5)
	require.NoError(t, err)
	require.Regexp(t, `^{"file":"","op":"slots","code":16,"value_bytes":\d+,"value":"{\\"ver","change":"took slots 0-16383","fence":80}`, string(text))
	require.False(t, (&Filter{Key: o.Key}).takes(&o), "its text is no key")
}
