package engine

import (
	"errors"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// What a start does about records on disk. It looks whether the result files of a checkpoint are there, but reads
// none. It moves the records of a large snapshot or log to disk while it loads them, so the store may be larger than
// memory. If records shall not be on disk, it brings them back.

// intake moves records to disk while they are loaded, or brings them back. Several goroutines may use it.
type intake struct {
	e      *Engine
	tMilli int64 // of the snapshot or the log. A start reads no clock (I2)

	codec   results.Codec
	sum     atomic.Uint64 // of the references that entries has made, and settle has not read back
	moving  atomic.Bool
	failed  atomic.Bool
	records int // since the last look at the memory

	mu     sync.Mutex
	movers []*resultset.Batch // that nobody uses at present
	caches []*results.Cache   // the same
}

// intakeError means that the records of a snapshot could not be written to disk. The snapshot itself may be intact.
type intakeError struct{ error }

// newIntake returns the intake for a snapshot. It compresses quickly, unless the disk is tight.
func newIntake(e *Engine, info snapshot.Info) *intake {
	in := &intake{e: e, tMilli: info.LastT, codec: results.Quick}
	if e.disk.Budget().Grant(budget.Checkpoint) < info.SizeBytes {
		in.codec = results.Small
	}
	return in
}

func (in *intake) newMover() *resultset.Batch { return in.e.results.NewBatch(in.codec) }

// take returns an element of a list of in, or the result of make.
func take[T any](in *intake, list *[]T, make func() T) (x T) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if n := len(*list); n > 0 {
		x, *list = (*list)[n-1], (*list)[:n-1]
		return x
	}
	return make()
}

func giveBack[T any](in *intake, list *[]T, x T) {
	in.mu.Lock()
	defer in.mu.Unlock()
	*list = append(*list, x)
}

// bringBack gives entries of a checkpoint their records, if these shall be in memory.
func (in *intake) bringBack(entries []op.Op) {
	if in.e.mover.Moves() || in.e.keepsResults {
		return
	}
	cache := take(in, &in.caches, in.e.results.NewCache)
	defer giveBack(in, &in.caches, cache)
	snapshot.Resolve(entries, cache, func(_ *op.Op, err error) { in.e.results.Report(err) })
}

// begins tells whether records move, which they do once they take limitBytes.
func (in *intake) begins(limitBytes func() int64) bool {
	e := in.e
	if in.failed.Load() || !e.mover.Moves() && !e.keepsResults {
		return false
	}
	if !in.moving.Load() && e.Store.Placement().MovableBytes >= limitBytes() && !in.moving.Swap(true) && e.opts.Results.AfterBytes > 0 {
		e.opts.Logf("Moving completed records to %s while they are loaded", e.results.Path())
	}
	return in.moving.Load()
}

// entries writes the records among the entries of a snapshot to disk, and puts their references in their place. So they
// never take memory in the store. Nothing may read these keys before settle has returned nil.
func (in *intake) entries(ops []op.Op, greatestFence int64) error {
	if !in.begins(func() int64 { return in.e.opts.Results.AfterBytes }) {
		return nil
	}
	m := take(in, &in.movers, in.newMover)
	defer giveBack(in, &in.movers, m)
	refs := make([]byte, 0, len(ops)*results.MaxRefBytes)
	for i := range ops {
		o := &ops[i]
		ref, err := in.add(m, o, greatestFence)
		if err != nil {
			return intakeError{err}
		}
		if at := len(refs); ref.Kind != results.None {
			refs = ref.Append(refs)
			o.Type, o.Value = results.EntryType, refs[at:]
			in.sum.Add(maphash.Comparable(refSeed, ref))
		}
	}
	return nil
}

var refSeed = maphash.MakeSeed()

// add writes the value of o if it is a record that belongs on disk. Otherwise the reference has kind None.
func (in *intake) add(m *resultset.Batch, o *op.Op, greatestFence int64) (results.Ref, error) {
	v := shard.Value{Type: shard.Type(o.Type), Raw: o.Raw, DeadlineMilli: o.DeadlineMilli, Bytes: o.Value}
	s := in.e.mover.SummaryOf(o.Key, &v, greatestFence)
	if s.Kind == results.None {
		return results.Ref{}, nil
	}
	return m.Add(&results.Record{DB: o.DB, Key: o.Key, Value: o.Value}, s, o.DeadlineMilli-in.tMilli)
}

// settle syncs the files that entries has written, and reads them back (I15). Each reference has a checksum of its value.
func (in *intake) settle() error {
	for _, m := range in.movers {
		err := m.Finish()
		for _, file := range m.Finished {
			for s := in.e.results.Scan(file); err == nil && !s.Done(); {
				err = s.Next(func(_ *results.Record, ref results.Ref) { in.sum.Add(-maphash.Comparable(refSeed, ref)) })
			}
		}
		if err != nil {
			return intakeError{err}
		}
	}
	if len(in.movers) > 0 && in.sum.Load() != 0 {
		return intakeError{errors.New("the new result files have other records than were written")}
	}
	in.movers = nil
	return nil
}

// lookRecords is how many records of a log are applied between two looks at the memory.
const lookRecords = 64

// record is called by one goroutine with each record of a log. applied waits until all are applied. The log after a
// checkpoint is about as long as the keys, and moving its records would only delay the start. So this begins later.
func (in *intake) record(o *op.Op, tMilli int64, applied func() error) {
	if o.Code != op.Put && o.Code != op.IdempotencyPut && o.Code != op.DedupPut {
		return
	}
	if in.records++; !in.moving.Load() && in.records%lookRecords != 1 {
		return
	}
	after := in.e.opts.Results.AfterBytes
	if in.begins(func() int64 { return max(8*after, min(after, 4)*snapshotter.LeanBytes(in.e.Store)) }) {
		in.tMilli = tMilli
		in.move(o, applied)
	}
}

// batchBytes returns how many bytes of records a mover writes before their memory is freed. Each batch makes new files.
func (in *intake) batchBytes() int64 {
	return max(in.e.opts.Results.AfterBytes, snapshotter.LeanBytes(in.e.Store)/4)
}

func (in *intake) move(o *op.Op, applied func() error) {
	m := take(in, &in.movers, in.newMover)
	before := m.ValueBytes
	if _, err := in.add(m, o, o.Fence); err != nil {
		m.Discard()
		in.fail(err)
		return
	}
	const lookShift = 20 // the size of a batch is computed once for each megabyte
	if m.ValueBytes>>lookShift == before>>lookShift || m.ValueBytes < in.batchBytes() || applied != nil && applied() != nil {
		giveBack(in, &in.movers, m)
		return
	}
	in.complete(m)
}

func (in *intake) complete(m *resultset.Batch) {
	err := m.Finish()
	if err != nil {
		m.Discard()
	}
	for done := false; err == nil && !done; {
		done, err = m.Adopt(in.e.Store)
	}
	if err != nil {
		in.fail(err)
	}
}

// fail stops moving records to disk. The start goes on, because they may fit into memory.
func (in *intake) fail(err error) {
	if !in.failed.Swap(true) {
		in.e.opts.Warnf("Completed records cannot be moved to disk, so they are loaded into memory: %v", err)
	}
}

// end is called when all records are applied, or with the error that has ended the load.
func (in *intake) end(err error) {
	for _, m := range in.movers {
		if err == nil {
			in.complete(m)
		} else {
			m.Discard()
		}
	}
	if in.movers = nil; err == nil && in.moving.Load() && in.e.opts.Results.AfterBytes > 0 {
		in.e.Snapshots.Ask(cause.Loaded) // otherwise the next start would move them again
	}
}
