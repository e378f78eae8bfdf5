// Package storelog is where the records of a store go: nowhere (memory), to its own log, or to the log that the nodes of a
// cluster share (a group). The start chooses one of them, once.
//
// What it promises: All methods but those that choose and Close are safe from any goroutine, also before the choice. Until
// then the journal is empty. The auditor follows it from its first transaction to its last.
//
// What it never does: decide when the log is synced, or remove a file.
package storelog

import (
	"errors"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Options configures New.
type Options struct {
	Store  *shard.Store
	Clock  *clock.Clock
	Audit  Auditor // nil for none
	Inline bool    // no watchdog runs
	Warnf  func(format string, args ...any)
	Fatal  func(err error) // see SetSyncBounds. It may be nil
}

// Committer commits appended records and tells which are durable. It is safe from any goroutine.
type Committer interface {
	Commit(upTo journal.LSN) error // returns when the records up to upTo are durable
	Kick()                         // asks a background goroutine to commit everything
	OnDurable(f func())            // f is called after each of that goroutine's commits
	Durable() journal.LSN
	BufferBytes() int64 // size of what is appended but not yet written
	SyncLatencyMicro() int64
}

// positions tells how far a journal has come.
type positions interface {
	Last() journal.LSN
	LastT() int64
	Durable() journal.LSN
	Synced() journal.LSN
}

// choice is one of the three kinds of journal.
type choice struct {
	positions
	committer Committer      // nil in memory
	group     *replica.Group // nil in a standalone server
	newTail   func() Tail
}

// Journal is the journal of one store.
type Journal struct {
	o      Options
	chosen atomic.Pointer[choice]
	log    atomic.Pointer[wal.Log] // a group needs it before it is chosen
	failed atomic.Pointer[error]
	memory memoryLog

	watch    watchdog
	stopTick func() // of the log's timer
}

// New returns a journal whose kind is not chosen yet.
func New(o Options) *Journal {
	j := &Journal{o: o, watch: watchdog{logf: o.Warnf, fatal: o.Fatal}}
	j.chosen.Store(&choice{positions: &j.memory, newTail: func() Tail { return newMemoryTail(&j.memory, o.Store, gatherBytes) }})
	return j
}

// UseMemory lets transactions begin without a log. last and tMilli are those of the store that was loaded.
func (j *Journal) UseMemory(last journal.LSN, tMilli int64) {
	j.memory.begin(last, tMilli)
	j.o.Store.SetLog(&j.memory)
}

// UseLog lets transactions begin with log. The journal closes it and calls stopTick, also after an error.
func (j *Journal) UseLog(log *wal.Log, stopTick func()) error {
	if err := j.beginAudit(log); err != nil {
		stopTick()
		return errors.Join(err, log.Close())
	}
	j.o.Store.SetLog(log)
	j.log.Store(log)
	j.choose(&choice{positions: log, committer: log, newTail: func() Tail { return logTail{log} }}, stopTick)
	return nil
}

// UseGroup is UseLog for a node. It starts g, which keeps its entries in log.
func (j *Journal) UseGroup(g *replica.Group, log *wal.Log, stopTick func()) error {
	j.log.Store(log)
	j.o.Store.SetLog(g.Journal)
	err := g.Start(log)
	if err == nil {
		if err = j.beginAudit(g.Source()); err != nil {
			g.Close()
		}
	}
	if err != nil {
		j.log.Store(nil)
		stopTick()
		return errors.Join(err, log.Close())
	}
	j.choose(&choice{positions: g.Journal, committer: g.Journal, group: g, newTail: func() Tail { return groupTail{g} }}, stopTick)
	return nil
}

func (j *Journal) choose(c *choice, stopTick func()) {
	j.stopTick = stopTick
	j.chosen.Store(c)
	if !j.o.Inline {
		j.watch.start(j.Log(), j.o.Clock)
	}
}

// Close syncs and closes the log. The caller must have stopped all transactions.
func (j *Journal) Close() error {
	log := j.Log()
	if log == nil {
		return nil
	}
	j.watch.stop()
	if j.o.Audit != nil {
		j.o.Audit.Close()
	}
	if g := j.Group(); g != nil {
		g.Close()
	}
	defer j.stopTick()
	return log.Close()
}

// Sync returns when the log on this machine has synced all durable records. There must be a log.
func (j *Journal) Sync() error {
	if g := j.Group(); g != nil {
		return g.Sync()
	}
	return j.Log().Sync()
}

// QueuedBytes returns the size of the records that are accepted, but have not reached the log on this machine yet.
func (j *Journal) QueuedBytes() int64 {
	g := j.Group()
	if g == nil {
		return 0
	}
	return g.Journal.ComingBytes()
}

// Committer returns nil without a log.
func (j *Journal) Committer() Committer { return j.chosen.Load().committer }

// Log returns the log on this machine, or nil. That of a node has its own LSNs.
func (j *Journal) Log() *wal.Log { return j.log.Load() }

// Group returns this node's part of the cluster. It is nil in a standalone server.
func (j *Journal) Group() *replica.Group { return j.chosen.Load().group }

// Last returns the LSN of the last appended record.
func (j *Journal) Last() journal.LSN { return j.chosen.Load().Last() }

// Durable returns the greatest LSN whose replies may be sent. Without a log nothing is promised, so this is Last.
func (j *Journal) Durable() journal.LSN { return j.chosen.Load().Durable() }

// Synced returns the greatest LSN that is synced to disk; 0 without a log.
func (j *Journal) Synced() journal.LSN { return j.chosen.Load().Synced() }

// ReachedMilli returns a T at which everything has expired that a client has seen expired (I10). In a cluster, only
// the records say what T is.
func (j *Journal) ReachedMilli() int64 {
	c := j.chosen.Load()
	if c.group != nil {
		return c.LastT()
	}
	return max(c.LastT(), j.o.Clock.NowMilli())
}

// ID returns the number of the log, or 0 without one.
func (j *Journal) ID() uint64 {
	if log := j.Log(); log != nil {
		return log.ID()
	}
	return 0
}

// BytesFrom returns about how many bytes the log has from this record of its own on.
func (j *Journal) BytesFrom(position journal.LSN) int64 {
	if log := j.Log(); log != nil {
		return log.BytesSince(position)
	}
	return 0
}

// SpaceErr returns why the log cannot grow, or nil.
func (j *Journal) SpaceErr() error {
	if log := j.Log(); log != nil {
		return log.SpaceErr()
	}
	return nil
}

// Fail stops a store that has a log (I8). A store without one continues, because its data is only in memory.
func (j *Journal) Fail(err error) {
	if log := j.Log(); log != nil {
		j.failed.CompareAndSwap(nil, &err)
		log.Kick() // wakes the goroutines that check Err
	}
}

// Failure returns the first error that Fail has got, or nil.
func (j *Journal) Failure() error {
	if err := j.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Err returns that, or the failure that has poisoned the log, or nil (I8).
func (j *Journal) Err() error {
	if err := j.Failure(); err != nil {
		return err
	}
	if log := j.Log(); log != nil {
		return log.Err()
	}
	return nil
}
