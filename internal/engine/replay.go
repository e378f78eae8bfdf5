package engine

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// replayer applies the records of a log. All records of a slot are applied by one worker,
// in their order. Records about whole databases are applied after all earlier records and
// before all later ones.
//
// Most of the time is spent waiting for memory. So several workers run at the same time,
// and each prefetches the memory for several records before it applies the first of them.
type replayer struct {
	store   *shard.Store
	stopped func() bool
	op      op.Op
	workers []*replayWorker // if there are none, records are applied directly
	pending sync.WaitGroup  // batches that are not applied yet
	done    sync.WaitGroup  // workers
	failed  atomic.Pointer[applyFailure]

	upkeep       *loadUpkeep // nil for none
	mover        replayMover // of the upkeep
	keepsExpired bool        // the upkeep removes no key
	removedKeys  bool        // it has removed some
}

// expiryLagMilli is how long after its deadline a key stays during a replay. Each event loop reads the clock by itself, so a
// record may change a key that had expired at the T of the records before it. If a loop was even later, the replay
// fails with errExpiredEarly.
const expiryLagMilli = 100

var errExpiredEarly = errors.New("the log may change a key that the replay has removed as expired")

type applyFailure struct {
	lsn journal.LSN
	err error
}

// replayWorker applies the records of some slots.
type replayWorker struct {
	filling *replayBatch
	todo    chan *replayBatch
	empty   chan *replayBatch
}

// replayBatch holds consecutive records for one worker.
type replayBatch struct {
	bytes []byte
	ends  []int // end of each record in bytes
	lsns  []journal.LSN
	times []int64 // T of each record
}

// Limits for the records that are read ahead of the workers.
const (
	batchRecords  = 256
	batchBytes    = 128 << 10
	batchesAhead  = 4
	prefetchAhead = 32 // records of a batch whose keys are fetched together
)

// newReplayer returns a replayer. It starts workers, unless workers is 1.
func newReplayer(store *shard.Store, workers int, stopped func() bool) *replayer {
	p := &replayer{store: store, stopped: stopped}
	if workers < 2 {
		return p
	}
	for range workers {
		w := &replayWorker{
			filling: &replayBatch{},
			todo:    make(chan *replayBatch, batchesAhead),
			empty:   make(chan *replayBatch, batchesAhead),
		}
		for range batchesAhead {
			w.empty <- &replayBatch{}
		}
		p.workers = append(p.workers, w)
		p.done.Go(func() { p.work(w) })
	}
	return p
}

// apply applies a record or gives it to a worker. The error may belong to an earlier
// record; see locate.
func (p *replayer) apply(lsn journal.LSN, tMilli int64, payload []byte) error {
	if p.stopped() {
		return ErrStopped
	}
	if err := op.Decode(payload, &p.op); err != nil {
		return err
	}
	p.op.TMilli = tMilli
	err := p.route(lsn, tMilli, payload)
	if err != nil || p.upkeep == nil || !p.upkeep.due(len(payload)) {
		return err
	}
	return p.freeMemory(tMilli)
}

// freeMemory runs the upkeep after the record with this T.
func (p *replayer) freeMemory(tMilli int64) error {
	err := p.waitApplied() // a worker may still have a record that extends a deadline
	if err != nil {
		return err
	}
	if p.keepsExpired {
		p.upkeep.runWith(p.mover.keepUp, 0)
	} else if p.upkeep.runWith(p.mover.keepUp, tMilli-expiryLagMilli) {
		p.removedKeys = true
	}
	return nil
}

// route is apply for the decoded record.
func (p *replayer) route(lsn journal.LSN, tMilli int64, payload []byte) error {
	if p.workers == nil {
		return p.store.Apply(lsn, &p.op)
	}
	if f := p.failed.Load(); f != nil {
		return f.err
	}
	switch {
	case p.op.Code.Silent():
		return nil
	case p.op.Code.OfKey():
		w := p.workers[int(slot.Of(p.op.Key))*len(p.workers)/slot.Count]
		b := w.filling
		b.bytes = append(b.bytes, payload...)
		b.ends, b.lsns, b.times = append(b.ends, len(b.bytes)), append(b.lsns, lsn), append(b.times, tMilli)
		if len(b.ends) >= batchRecords || len(b.bytes) >= batchBytes {
			p.hand(w)
		}
		return nil
	}
	if err := p.waitApplied(); err != nil {
		return err
	}
	return p.store.Apply(lsn, &p.op)
}

// hand gives the current batch of w to the worker.
func (p *replayer) hand(w *replayWorker) {
	if len(w.filling.ends) == 0 {
		return
	}
	p.pending.Add(1)
	w.todo <- w.filling
	w.filling = <-w.empty
}

// waitApplied waits until all records are applied.
func (p *replayer) waitApplied() error {
	for _, w := range p.workers {
		p.hand(w)
	}
	p.pending.Wait()
	if f := p.failed.Load(); f != nil {
		return f.err
	}
	return nil
}

// finish waits until all records are applied, and no result file is written. The log then needs disk space for its tail.
func (p *replayer) finish() error {
	defer p.mover.wait()
	return p.waitApplied()
}

// end stops the workers, and waits for the mover.
func (p *replayer) end() {
	p.mover.wait()
	for _, w := range p.workers {
		close(w.todo)
	}
	p.done.Wait()
	p.workers = nil
}

func (p *replayer) work(w *replayWorker) {
	tx := p.store.NewTx()
	var ops [prefetchAhead]op.Op
	var keys [prefetchAhead]shard.Key
	for b := range w.todo {
		from := 0
		for i := 0; i < len(b.ends); {
			n := min(prefetchAhead, len(b.ends)-i)
			for k := range n {
				// apply has decoded it before, so there is no error.
				_ = op.Decode(b.bytes[from:b.ends[i+k]], &ops[k])
				ops[k].TMilli = b.times[i+k]
				keys[k] = shard.MakeKey(ops[k].Key)
				from = b.ends[i+k]
			}
			p.prefetch(tx, ops[:n], keys[:n])
			for k := range n {
				p.one(b.lsns[i+k], &ops[k])
			}
			i += n
		}
		if cap(b.bytes) > 4*batchBytes {
			b.bytes = nil
		}
		b.bytes, b.ends, b.lsns, b.times = b.bytes[:0], b.ends[:0], b.lsns[:0], b.times[:0]
		w.empty <- b
		p.pending.Done()
	}
}

// prefetch prefetches the memory for ops, one database at a time.
func (p *replayer) prefetch(tx *shard.Tx, ops []op.Op, keys []shard.Key) {
	for i := 0; i < len(ops); {
		n := i + 1
		for n < len(ops) && ops[n].DB == ops[i].DB {
			n++
		}
		if ops[i].DB < p.store.Databases() {
			tx.Prefetch(ops[i].DB, keys[i:n])
		}
		i = n
	}
}

// one applies a record, unless an earlier one failed.
func (p *replayer) one(lsn journal.LSN, o *op.Op) {
	if p.failed.Load() != nil {
		return
	}
	if err := p.store.Apply(lsn, o); err != nil {
		p.failed.CompareAndSwap(nil, &applyFailure{lsn, err})
	}
}

// locate adds the place of the record that failed to an error of Open or Inspect. With
// workers, the error is noticed at a later record.
func (p *replayer) locate(o wal.Options, err error) error {
	f := p.failed.Load()
	if f == nil || !errors.Is(err, f.err) {
		return err
	}
	o.Applied, o.FirstLSN = nil, f.lsn
	if _, found := wal.Inspect(o, func(*wal.Found) error { return f.err }, nil); errors.Is(found, f.err) {
		return found
	}
	return fmt.Errorf("log record %d cannot be applied: %w", f.lsn, f.err)
}
