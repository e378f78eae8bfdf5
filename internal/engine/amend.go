package engine

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// amendAfterBytes is the default of results-on-disk-after, so Amend needs as much memory as a server with that default.
const amendAfterBytes = 32 << 20

// Amend loads a stopped standalone store, lets edit change it, and writes a snapshot of the result. The new manifest
// names only that snapshot. The old snapshot and the log are not removed.
//
// The changes go into a snapshot, and not into the log, because they need not be a valid history: a record may be
// completed without a claim before it. A snapshot also has one fence for all shards.
func Amend(o Options, edit func(*Amendment) error) error {
	o.Log, o.Cluster, o.Rules = false, nil, snapshotter.Rules{MaxMemoryBytes: o.Rules.MaxMemoryBytes}
	o.Results = ResultOptions{OnDisk: true, AfterBytes: amendAfterBytes, withoutLog: true}
	e, err := Open(o)
	if err != nil {
		return err
	}
	return errors.Join(e.amend(edit), e.Close())
}

func (e *Engine) amend(edit func(*Amendment) error) error {
	r := recovery{e: e}
	if err := r.asStandalone(); err != nil {
		return err
	}
	a := &Amendment{NowMilli: e.Clock.NowMilli(), e: e, tx: e.Store.NewTx(), lsn: r.report.LastLSN}
	if err := edit(a); err != nil {
		return err
	}
	e.journal.UseMemory(a.lsn, a.NowMilli)
	e.dir.Assume(datadir.Manifest{FirstSegment: r.m.FirstSegment}, true)
	e.dir.Freeze()
	e.loading.Store(false)
	return e.Snapshots.Take(cause.Amend)
}

// Amendment is the store that Amend has loaded. Only one goroutine may use it.
type Amendment struct {
	NowMilli int64 // T of the store. Keys that have expired by then count as missing

	e   *Engine
	tx  *shard.Tx
	lsn journal.LSN
}

// Record returns the record of IDEM, DEDUP or ONCE under a key. If the key has another value, or its record cannot be
// read from a result file, found is true and record is nil.
func (a *Amendment) Record(db int, key []byte) (record []byte, deadlineMilli int64, found bool) {
	k := shard.MakeKey(key)
	a.tx.Begin(0, db) // at a later time it would remove an expired key, which needs a log
	a.tx.LockKeys([]shard.Key{k})
	v, found := a.tx.PeekHead(&k)
	a.tx.End()
	if !found || v.DeadlineMilli != 0 && v.DeadlineMilli <= a.NowMilli {
		return nil, 0, false
	}
	record, _ = a.e.Store.CopyRecord(db, key, v.DeadlineMilli)
	return record, v.DeadlineMilli, true
}

// Placeholder returns the kind and the deadline of the placeholder under a key, or results.None.
func (a *Amendment) Placeholder(db int, key []byte) (kind results.Kind, deadlineMilli int64) {
	if kind, deadlineMilli = a.e.Store.Placeholder(db, key); deadlineMilli != 0 && deadlineMilli <= a.NowMilli {
		return results.None, 0
	}
	return kind, deadlineMilli
}

// Put stores a string. writtenMilli is when it was first written.
func (a *Amendment) Put(db int, key, value []byte, deadlineMilli, writtenMilli int64) error {
	if a.e.upkeep.due(len(key) + len(value)) {
		a.e.upkeep.run(a.NowMilli)
	}
	return a.e.Store.Apply(a.lsn, &op.Op{Code: op.Put, DB: db, Key: key, Value: value, DeadlineMilli: deadlineMilli, TMilli: writtenMilli})
}

// RaiseFence makes all later fences greater than this one. Call it before Put of a record that has the fence, or that
// record stays in memory.
func (a *Amendment) RaiseFence(fence int64) { a.e.Store.RaiseFence(fence) }
