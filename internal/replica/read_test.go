package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// ownRecords makes the records of a node's own log.
type ownRecords struct {
	t *testing.T
	r *Reader
}

func (o ownRecords) add(raft op.Raft) error {
	return o.r.Add(&wal.Found{Offset: int64(raft.Index), Payload: op.AppendRaft(nil, &raft)})
}

// entry adds an entry with texts as records, which begin with this one of the store.
func (o ownRecords) entry(index, term uint64, first journal.LSN, texts ...string) {
	o.t.Helper()
	var b wal.Batch
	b.Reset(nil)
	for _, text := range texts {
		b.Done(append(b.Next(int64(index)), text...))
	}
	raft := op.Raft{Code: op.RaftEntry, Term: term, Index: index}
	if len(texts) > 0 {
		raft.Data = b.Entry(first)
	}
	require.NoError(o.t, o.add(raft))
}

func (o ownRecords) committed(index uint64) {
	o.t.Helper()
	require.NoError(o.t, o.add(op.Raft{Code: op.RaftState, Commit: index}))
}

// Each record of the store comes once, in order, and not before it is certain. What was replaced never
// comes.
func TestReader(t *testing.T) {
	var got []string
	o := ownRecords{t, NewReader(Point{Index: 5, Term: 1, LSN: 10}, func(f *wal.Found) error {
		require.EqualValues(t, 11+len(got), f.LSN)
		require.Equal(t, f.Offset, f.TMilli, "the place and the time of its entry")
		got = append(got, string(f.Payload))
		return nil
	})}
	o.entry(5, 1, 9, "in the snapshot", "too")
	o.entry(6, 1, 11, "a", "b")
	o.entry(7, 1, 13, "lost")
	o.entry(8, 1, 14, "lost too")
	require.Empty(t, got)
	o.committed(6)
	require.Equal(t, []string{"a", "b"}, got)
	o.entry(7, 2, 0)
	o.entry(8, 2, 13, "c")
	o.committed(9) // others have entry 9 already
	require.Equal(t, []string{"a", "b", "c"}, got)
	o.entry(9, 2, 14, "d")
	o.entry(10, 2, 15, "perhaps")
	require.Len(t, got, 3)
	require.NoError(t, o.r.End())
	require.Equal(t, []string{"a", "b", "c", "d", "perhaps"}, got)
	require.Equal(t, Point{Index: 10, Term: 2, LSN: 15}, o.r.Last())
	require.EqualValues(t, 9, o.r.Committed())
}

func TestReaderRefuses(t *testing.T) {
	broken := errors.New("broken")
	begin := func() ownRecords {
		return ownRecords{t, NewReader(Point{}, func(*wal.Found) error { return broken })}
	}
	o := begin()
	require.EqualError(t, o.add(op.Raft{Code: op.RaftEntry, Index: 2}), "entry 2 comes after entry 0")
	require.Error(t, o.r.Add(&wal.Found{Payload: []byte{byte(op.Tick)}}), "a record of a standalone server")
	o.entry(1, 1, 2, "a")
	require.EqualError(t, o.r.End(), "entry 1 begins with record 2, but comes after record 0")
	o = begin()
	o.entry(1, 1, 1, "a")
	require.ErrorIs(t, o.r.End(), broken)
	o = begin()
	require.NoError(t, o.add(op.Raft{Code: op.RaftEntry, Index: 1, Data: []byte("no records")}))
	require.ErrorContains(t, o.r.End(), "entry 1: ")
}
