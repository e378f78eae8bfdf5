// Package mover moves completed records from memory to result files, and from sparse, stale or damaged result files to new
// ones. Both are jobs, which it does in batches (batch.go). It decides by itself when records leave memory (plan.go). Files
// are copied just before a checkpoint, because only checkpoints let the old ones go (round.go).
//
// What it promises: A record leaves memory, or its old file, only after it was read back from a synced file (I15). A key whose
// record cannot be read keeps its reference. It writes no record that was removed before its batch began.
//
// What it assumes: A start needs no file that no checkpoint names, because the log or an older file has its records.
//
// What it never does: start a checkpoint, or decide that an old file may be removed.
package mover

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/space"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/engine/throttle"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Options configures New. All fields are required.
type Options struct {
	Store   *shard.Store
	Clock   *clock.Clock
	Journal *storelog.Journal
	Results *resultset.Set
	Disk    *space.Disk

	Moves       bool         // otherwise it does nothing
	AfterBytes  int64        // how much memory completed records may take before they move
	ComingBytes func() int64 // the size of the files that a start is loading, or 0
	Inline      bool         // Work does only one step
	Warnf       func(format string, args ...any)
}

// Mover is safe from any goroutine. It has none of its own: whoever waits for it, does its steps.
type Mover struct {
	o Options

	maxMemoryBytes   atomic.Int64
	takenBytes       atomic.Int64 // of the records in memory that jobs have taken from the queues
	addedBytes       atomic.Int64 // since KeepUp has looked at the memory
	hurriesUntilNano atomic.Int64
	batches          atomic.Int64 // that have ended
	busy, lacksSpace atomic.Bool
	clients          clients

	work           sync.Mutex // held during a step, so it comes before the locks of the directory and the shards
	files          *resultset.Appender
	jobs           []*job // they take turns
	batch          batch
	failures       int   // in a row
	retryNano      int64 // no job begins by itself before this time
	recompressNano int64 // the same for hurried files
	deadLookNano   int64 // lookForDeadFiles does nothing before this time

	failedGrantBytes int64 // the disk space that it had after its last failure

	mu      sync.Mutex // never held during input or output
	stale   map[uint32]bool
	damaged map[uint32]bool
	lost    []Lost // by the last round
}

// New touches no file.
func New(o Options) *Mover { return &Mover{o: o, files: o.Results.NewAppender()} }

// Moves tells whether completed records move to disk.
func (m *Mover) Moves() bool { return m.o.Moves }

// SetMaxMemory takes maxmemory, near which records move sooner. 0 is no limit.
func (m *Mover) SetMaxMemory(mostBytes int64) { m.maxMemoryBytes.Store(mostBytes) }

// Status is what the mover does at present.
type Status struct {
	Busy       bool  // it has a job, which may not be due yet
	Hurries    bool  // records are completed so quickly that it saves processor time rather than disk space
	HasClients bool  // it pauses between its steps for them, unless it hurries
	LacksSpace bool  // its last batch has failed for that reason
	Batches    int64 // since the start
}

// Status never waits.
func (m *Mover) Status() Status {
	return Status{m.busy.Load(), m.hurries(), m.hasClients(), m.lacksSpace.Load(), m.batches.Load()}
}

// Work does all that is due. It pauses, unless memory would grow meanwhile, or there are no clients. One goroutine at
// a time may call it.
func (m *Mover) Work(stopped func() bool) {
	m.lookForDeadFiles()
	m.lookForClients()
	t := throttle.New(m.o.Clock).Yielding(m.SeesStorm)
	hurries := func() bool { m.lookForClients(); return m.hurries() || m.pressed() || !m.hasClients() }
	for !stopped() && m.Step() && !m.o.Inline {
		t.Rest(hurries)
	}
}

// Step does one step of a batch: a piece of the keys, the syncs, or a block. It returns false if nothing is due.
func (m *Mover) Step() (worked bool) {
	m.work.Lock()
	defer m.work.Unlock()
	return m.step()
}

// lookBytes is how much KeepUp lets pass between two looks at the memory.
const lookBytes = 128 << 10

// KeepUp is for those whom maxmemory does not stop: a node that follows, and the ends of operations. If too many records
// wait, the caller moves them. It holds no lock.
func (m *Mover) KeepUp(addedBytes int) {
	if !m.o.Moves || m.addedBytes.Add(int64(addedBytes)) < lookBytes {
		return
	}
	m.addedBytes.Store(0)
	l := m.limits()
	m.moveFrom(min(2*l.pressBytes, l.mostBytes))
}

// KeepUpWithLoad is KeepUp for a start. It lets fewer records wait than a running server does, which leaves memory for the
// buffers of the load. The first records move no sooner than usual, so a small store still gets no result files.
func (m *Mover) KeepUpWithLoad() (moved bool) { return m.o.Moves && m.moveFrom(m.LoadLimitBytes()) }

// LoadLimitBytes returns how much memory waiting records may take before KeepUpWithLoad moves them.
func (m *Mover) LoadLimitBytes() int64 {
	l := m.limits()
	fromBytes := l.pressBytes / 3
	if !m.o.Store.UsesDisk() {
		fromBytes *= 2
	}
	return min(fromBytes, l.mostBytes)
}

// NearMaxMemory tells whether the store would have little memory left even if no record waited.
func (m *Mover) NearMaxMemory() bool { return m.limits().mostBytes <= 2*mostExcessBytes }

// TakeWaiting and MoveTaken are the halves of KeepUpWithLoad, for a start that moves records before it must, and in
// another goroutine. TakeWaiting takes nothing during the pause after a failure.
func (m *Mover) TakeWaiting() (taken bool) {
	m.work.Lock()
	defer m.work.Unlock()
	return m.takeWaiting()
}

// MoveTaken moves the records that TakeWaiting has taken.
func (m *Mover) MoveTaken() {
	m.work.Lock()
	defer m.work.Unlock()
	m.moveTaken()
}

// moveFrom moves all waiting records in a hurry, if they take more than so many bytes. It does not end the pause after a
// failure.
func (m *Mover) moveFrom(waitingBytes int64) (moved bool) {
	if m.WaitingBytes() <= waitingBytes {
		return false
	}
	m.work.Lock()
	defer m.work.Unlock()
	if !m.takeWaiting() {
		return false
	}
	m.moveTaken()
	return true
}

func (m *Mover) takeWaiting() (taken bool) {
	if m.pauses() {
		return false
	}
	m.hurry()
	m.takeQueued(0)
	m.hasten()
	return true
}

func (m *Mover) moveTaken() {
	for slices.ContainsFunc(m.jobs, (*job).fromMemory) && m.step() {
	}
}

// Seal returns when all result files that keys refer to have their final size, so that a checkpoint may name them.
func (m *Mover) Seal() error {
	m.work.Lock()
	defer m.work.Unlock()
	return m.seal()
}

func (m *Mover) seal() error {
	m.finishBatch()
	return m.files.Seal()
}

// Reset is for a node that is about to load its store again. The files that no checkpoint names are garbage then. No
// Round may be running.
func (m *Mover) Reset() {
	m.work.Lock()
	defer m.work.Unlock()
	m.abandon(nil)
	_ = m.files.Seal() // the next snapshot tries again
}

// Close closes the files. Nobody may use m any more.
func (m *Mover) Close() {
	m.Reset()
	m.work.Lock()
	defer m.work.Unlock()
	m.files.Close()
}
