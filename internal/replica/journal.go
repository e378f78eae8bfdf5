package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Journal is what the store and its clients see of the shared log. While this node leads,
// transactions append to it, and a record is durable when a majority of the nodes has synced it.
// Otherwise it tells how far this node follows.
type Journal struct {
	g *Group

	mu    sync.Mutex
	open  wal.Batch
	leads bool // records are accepted
	stray bool // a record was dropped, so the store is no longer what the shared log says

	last      atomic.Uint64
	lastT     atomic.Int64
	durable   atomic.Uint64
	stored    atomic.Uint64 // the last record that the node's own log has synced
	proposed  atomic.Int64  // bytes that are on their way to the others
	latencyNs atomic.Int64  // moving average of a commit

	waiting sync.Mutex
	moved   *sync.Cond // durable has grown, or this node has stopped leading

	notify atomic.Pointer[[]func()]
}

func newJournal(g *Group) *Journal {
	j := &Journal{g: g}
	j.moved = sync.NewCond(&j.waiting)
	j.open.Reset(nil)
	return j
}

// Lock begins a group of records that go into one entry. Unlock ends it.
func (j *Journal) Lock()   { j.mu.Lock() }
func (j *Journal) Unlock() { j.mu.Unlock() }

// Next begins a record at T. It returns nil if this node does not lead.
func (j *Journal) Next(tMilli int64) []byte {
	if !j.leads {
		return nil
	}
	return j.open.Next(max(tMilli, j.lastT.Load()))
}

// Done ends a record and returns its LSN. A record that was dropped gets one too. Whoever waits for
// it is sent away before that LSN becomes durable (I14).
func (j *Journal) Done(buf []byte) journal.LSN {
	if !j.leads {
		j.stray = true
		return journal.LSN(j.last.Add(1))
	}
	j.open.Done(buf)
	j.lastT.Store(j.open.LastT())
	return journal.LSN(j.last.Add(1))
}

// Last returns the last record, and LastT its T.
func (j *Journal) Last() journal.LSN { return journal.LSN(j.last.Load()) }
func (j *Journal) LastT() int64      { return j.lastT.Load() }

// Durable returns the last record that a majority of the nodes has synced.
func (j *Journal) Durable() journal.LSN { return journal.LSN(j.durable.Load()) }

// Synced returns the last durable record that this node has synced too.
func (j *Journal) Synced() journal.LSN { return min(j.Durable(), journal.LSN(j.stored.Load())) }

// noteStored notes that the node's own log has synced the records up to lsn.
func (j *Journal) noteStored(lsn journal.LSN) {
	before := j.Synced()
	j.stored.Store(uint64(lsn))
	if j.Synced() > before {
		j.tell()
	}
}

// SyncLatencyMicro returns a moving average of the time that a commit takes.
func (j *Journal) SyncLatencyMicro() int64 { return j.latencyNs.Load() / 1000 }

// BufferBytes returns the size of the records that are not durable yet.
func (j *Journal) BufferBytes() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return int64(j.open.Bytes()) + j.proposed.Load()
}

// Kick begins to commit everything, and waits for no write.
func (j *Journal) Kick() { j.g.driveWriting(false, nil) }

// Commit returns when the records up to lsn are durable, or when this node does not lead any
// more. Then they never become durable here, and their replies must not leave.
func (j *Journal) Commit(lsn journal.LSN) error {
	lsn = min(lsn, j.Last())
	if lsn <= j.Durable() {
		return nil
	}
	j.g.drive(nil)
	if !j.g.o.Inline {
		j.waiting.Lock()
		for lsn > j.Durable() && j.g.leads.Load() && j.g.own.Err() == nil {
			j.moved.Wait()
		}
		j.waiting.Unlock()
	}
	return j.g.own.Err()
}

// took notes how long a commit has taken.
func (j *Journal) took(nano int64) {
	avg := j.latencyNs.Load()
	j.latencyNs.Store(avg + (nano-avg)/8)
}

// OnDurable registers f, which is called whenever Durable or Synced has grown. f must not block.
func (j *Journal) OnDurable(f func()) {
	j.waiting.Lock()
	defer j.waiting.Unlock()
	var all []func()
	if old := j.notify.Load(); old != nil {
		all = slices.Clone(*old)
	}
	all = append(all, f)
	j.notify.Store(&all)
}

// advance makes the records up to lsn durable.
func (j *Journal) advance(lsn journal.LSN) {
	if lsn <= j.Durable() {
		return
	}
	j.waiting.Lock()
	j.durable.Store(uint64(lsn))
	j.waiting.Unlock()
	j.tell()
}

// tell wakes all who wait for the journal.
func (j *Journal) tell() {
	j.waiting.Lock()
	j.moved.Broadcast()
	j.waiting.Unlock()
	if all := j.notify.Load(); all != nil {
		for _, f := range *all {
			f()
		}
	}
}

// take returns the open batch as an entry, nil if it is empty, and its last record.
func (j *Journal) take() (data []byte, last journal.LSN) {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := j.open.Records()
	if n == 0 {
		return nil, 0
	}
	last = j.Last()
	data = slices.Clone(j.open.Entry(last + 1 - journal.LSN(n)))
	j.open.Recycle()
	j.g.space.takenBytes.Add(int64(len(data)))
	return data, last
}

// lead begins to accept records.
func (j *Journal) lead() {
	j.mu.Lock()
	j.leads = true
	j.mu.Unlock()
}

// stop ends that. What is not proposed yet is lost. uncertain says that more may be lost.
func (j *Journal) stop(uncertain bool) {
	j.mu.Lock()
	j.stray = j.stray || uncertain || j.open.Records() > 0
	j.leads = false
	j.open.Recycle()
	j.mu.Unlock()
	j.proposed.Store(0)
	j.tell()
}

// strayed tells whether the store has changes that are not in the shared log.
func (j *Journal) strayed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stray
}

// follow sets the state of a node that does not lead: the store is what the shared log says up to
// lsn.
func (j *Journal) follow(lsn journal.LSN, tMilli int64) {
	j.mu.Lock()
	j.stray = false
	j.last.Store(uint64(lsn))
	j.lastT.Store(tMilli)
	j.mu.Unlock()
}
