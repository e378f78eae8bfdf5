package tool

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// This file replaces the placeholders of a rescued store with the records of an earlier backup.
//
// The rescue has every key as it was at the end, so it decides which keys exist. The backup only adds results: it lacks the
// later operations, whose retries would run again, and the later webhooks.
//
// A placeholder gets the backup's last record of its key, if that is completed and has the same kind and deadline. With
// another deadline, the record is of an earlier operation. A pending IDEM record has the same deadline, but would let its
// owner complete it again. An earlier record than the last may have data that was erased.

// Past is the content of a backup: a snapshot, which may refer to result files, and the log after it.
type Past interface {
	LoadSnapshot(sink snapshot.Sink) error
	ReadLog(visit func(lsn journal.LSN, o *op.Op) error) error
	ReadResult(ref results.Ref, key []byte) ([]byte, error)
}

// Filled says what Fill has done with the placeholders.
type Filled struct {
	Taken   int
	Missing List     // the keys that still have one
	Damaged []string // the backup's result files from which a record could not be read, by their names in a store
}

// Fill replaces the placeholders of store, which was loaded from the snapshot t. It reads the backup twice: first to find
// the last change of each key, and then to copy it. So it needs memory only for the keys in the backup's log, and no copy of
// the backup on disk. fullLists is as in Tally.
func (t *Target) Fill(store *engine.Amendment, from Past, fullLists bool) (Filled, error) {
	f := &filler{store: store, from: from, last: map[dbKey]lastChange{}, emptied: map[int]journal.LSN{}}
	if err := f.read(visitor{record: f.note}); err != nil {
		return Filled{}, err
	}
	if err := f.read(visitor{entry: func(o *op.Op) error { return f.take(0, o) }, record: f.take}); err != nil {
		return Filled{}, err
	}
	list := Tally{FullLists: fullLists}
	missing := visitor{entry: func(o *op.Op) error {
		if kind, _ := store.Placeholder(o.DB, o.Key); kind != results.None {
			list.count(&f.filled.Missing, func() string { return describeKey(o) })
		}
		return nil
	}}
	_, err := t.readSnapshot(t.Path, func(*snapshot.Info) snapshot.Sink { return missing })
	return f.filled, err
}

func describeKey(o *op.Op) string {
	if o.DB != 0 {
		return fmt.Sprintf("%q in database %d", o.Key, o.DB)
	}
	return fmt.Sprintf("%q", o.Key)
}

// filler is the state of one Fill.
type filler struct {
	store  *engine.Amendment
	from   Past
	filled Filled

	last       map[dbKey]lastChange // only of the keys that have a placeholder, and that the log changes
	emptied    map[int]journal.LSN  // the last flush or swap of each database
	allEmptied journal.LSN
}

// lastChange describes a key at the end of the backup.
type lastChange struct {
	lsn           journal.LSN // of the record that has set or removed its value. 0 is the entry of the snapshot
	deadlineMilli int64
}

func (f *filler) read(v visitor) error {
	if err := f.from.LoadSnapshot(v); err != nil {
		return err
	}
	return f.from.ReadLog(v.record)
}

// note takes a record in the first pass.
func (f *filler) note(lsn journal.LSN, o *op.Op) error {
	switch {
	case o.Code == op.FlushAll:
		f.allEmptied = lsn
	case o.Code == op.FlushDB:
		f.emptied[o.DB] = lsn
	case o.Code == op.SwapDB:
		f.emptied[o.DB], f.emptied[o.DB2] = lsn, lsn
	case o.Code == op.Take:
		f.noteKey(o.DB2, o.Value, lastChange{lsn: lsn})
	case o.Code == op.SetDeadline: // as after an ACCEPT with a long retention
		f.noteKey(o.DB, o.Key, lastChange{f.last[dbKey{o.DB, string(o.Key)}].lsn, o.DeadlineMilli})
	case o.Code.OfKey():
		f.noteKey(o.DB, o.Key, lastChange{lsn, o.DeadlineMilli})
	}
	return nil
}

func (f *filler) noteKey(db int, key []byte, change lastChange) {
	if kind, _ := f.store.Placeholder(db, key); kind != results.None {
		f.last[dbKey{db, string(key)}] = change
	}
}

// take gets an entry, with lsn 0, or a record in the second pass.
func (f *filler) take(lsn journal.LSN, o *op.Op) error {
	if o.Code != op.Put && o.Code != op.IdempotencyPut && o.Code != op.DedupPut {
		return nil
	}
	last, changed := f.last[dbKey{o.DB, string(o.Key)}]
	if !changed {
		last.deadlineMilli = o.DeadlineMilli
	}
	kind, deadlineMilli := f.store.Placeholder(o.DB, o.Key)
	isLast := lsn == last.lsn && lsn >= max(f.emptied[o.DB], f.allEmptied)
	if kind == results.None || !isLast || last.deadlineMilli != deadlineMilli {
		return nil
	}
	record, err := f.valueOf(o)
	if err != nil || results.Summarize(o.Key, record, math.MaxInt64).Kind != kind { // an open record has no kind
		return err
	}
	f.filled.Taken++
	f.store.RaiseFence(results.FenceOf(record))
	return f.store.Put(o.DB, o.Key, record, deadlineMilli, 0)
}

// valueOf returns the string that o stores, or nil if it has another type or is in a damaged file.
func (f *filler) valueOf(o *op.Op) ([]byte, error) {
	if o.Type == 0 {
		return o.Value, nil
	}
	ref, ok := results.ParseRef(o.Value)
	if o.Type != results.EntryType || !ok {
		return nil, nil
	}
	record, err := f.from.ReadResult(ref, o.Key)
	if failed, ok := errors.AsType[*results.Error](err); ok && EnvironmentError(err) == nil {
		if !slices.Contains(f.filled.Damaged, failed.File) {
			f.filled.Damaged = append(f.filled.Damaged, failed.File)
		}
		return nil, nil
	}
	return record, cmp.Or(EnvironmentError(err), err)
}

// visitor is a Sink for the entries and the records of a snapshot. Either function may be nil.
type visitor struct {
	ignore
	entry  func(o *op.Op) error
	record func(lsn journal.LSN, o *op.Op) error
}

// Entries implements snapshot.Sink; it is called from one goroutine.
func (v visitor) Entries(ops []op.Op) error {
	for i := 0; i < len(ops) && v.entry != nil; i++ {
		if err := v.entry(&ops[i]); err != nil {
			return err
		}
	}
	return nil
}

// Record implements snapshot.Sink.
func (v visitor) Record(lsn journal.LSN, _ int64, o *op.Op) error {
	if v.record == nil {
		return nil
	}
	return v.record(lsn, o)
}
