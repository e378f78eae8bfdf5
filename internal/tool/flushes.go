package tool

import (
	"bytes"
	"maps"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Flush is a FLUSHALL or FLUSHDB that has removed records of IDEM, ONCE or DEDUP.
type Flush struct {
	TMilli int64
	DB     int // -1 for all databases
}

// Flushes returns the flushes in the log of a data directory, oldest first. A flush of a database without records, such
// as a cache, is left out (E9). To learn which databases had records it reads the snapshot, but only if the log has a
// flush at all.
func Flushes(t *Target) ([]Flush, error) {
	found := false
	err := Dump(t, SourceLog, &Filter{DB: -1, Codes: []op.Code{op.FlushAll, op.FlushDB}}, func(*Item) error {
		found = true
		return nil
	})
	if err != nil || !found {
		return nil, err
	}
	w := &flushWatch{liveUntil: map[int]int64{}}
	_, err = Replay(t, func(*snapshot.Info) snapshot.Sink { return w }, func() { *w = flushWatch{liveUntil: map[int]int64{}} },
		func(lsn journal.LSN, o *op.Op) error { return w.Record(lsn, o.TMilli, o) })
	return w.flushes, err
}

// OmittedFrom returns what a data directory would lack without the records of its log from this time on.
func OmittedFrom(t *Target, fromMilli int64) (Omitted, error) {
	var tally Tally
	err := Dump(t, SourceLog, &Filter{DB: -1}, func(it *Item) error {
		if it.TMilli >= fromMilli {
			tally.Add(it.TMilli, it.Op)
		}
		return nil
	})
	return tally.Omitted(), err
}

// flushWatch tracks which databases have records. It stores no keys, so a deleted record counts until its deadline.
type flushWatch struct {
	ignore
	liveUntil map[int]int64 // by database, the latest deadline of a record
	lastKey   []byte        // of the last record. A claim that is prolonged gets its deadline in the next record of the log
	flushes   []Flush
}

// Entries implements snapshot.Sink.
func (w *flushWatch) Entries(ops []op.Op) error {
	for i := range ops {
		w.put(&ops[i])
	}
	return nil
}

func (w *flushWatch) put(o *op.Op) {
	v := shard.Value{Type: shard.Type(o.Type), Bytes: o.Value, DeadlineMilli: o.DeadlineMilli}
	if o.Type == results.EntryType || v.IsRecord() {
		w.liveUntil[o.DB] = max(w.liveUntil[o.DB], o.DeadlineMilli)
		w.lastKey = append(w.lastKey[:0], o.Key...)
	}
}

// Record implements snapshot.Sink.
func (w *flushWatch) Record(_ journal.LSN, tMilli int64, o *op.Op) error {
	switch o.Code {
	case op.Put, op.IdempotencyPut, op.DedupPut:
		w.put(o)
	case op.SetDeadline:
		if w.liveUntil[o.DB] > 0 && bytes.Equal(o.Key, w.lastKey) {
			w.liveUntil[o.DB] = max(w.liveUntil[o.DB], o.DeadlineMilli)
		}
	case op.SwapDB:
		w.liveUntil[o.DB], w.liveUntil[o.DB2] = w.liveUntil[o.DB2], w.liveUntil[o.DB]
	case op.FlushDB:
		w.flush(Flush{tMilli, o.DB})
	case op.FlushAll:
		w.flush(Flush{tMilli, -1})
	}
	return nil
}

func (w *flushWatch) flush(f Flush) {
	hadRecords := false
	maps.DeleteFunc(w.liveUntil, func(db int, untilMilli int64) bool {
		flushed := f.DB < 0 || f.DB == db
		hadRecords = hadRecords || flushed && untilMilli > f.TMilli
		return flushed
	})
	if hadRecords {
		w.flushes = append(w.flushes, f)
	}
}
