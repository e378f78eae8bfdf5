// Package wal is the write-ahead log: segments, frames, group commit and a reader. It
// does not know what the records mean.
//
// What it promises: Records are numbered from 1 without gaps (I7). When Commit(n) returns
// nil, every record up to n survives what the policy promises, and recovery returns it.
// Recovery returns records in order, and a frame either completely or not at all. A
// failed write or sync ends the log for good (I8). Only a tail that is provably torn is
// cut off, and a copy of it is kept. With damage anywhere else the log refuses to open
// (I9).
//
// What it assumes:
//   - The disk has the data when a sync returns nil. It writes a sector of 512 bytes
//     completely or not at all. A write that fails or is killed stops between two sectors.
//     Writing the same bytes to a sector again does not endanger them.
//   - The file system shows the same file to direct writes and to the page cache.
//   - The caller holds its shard's locks before it calls Lock (I6), and never calls Commit
//     between Lock and Unlock.
//
// What it never does: retry a sync, reorder records, delay a sync to wait for more work,
// or read a clock. T comes with each record, and durations come from Options.MonoNano.
//
// docs/internals/format/wal.md describes the bytes on disk and every crash case. The steps of a
// commit are in commit.go, those of recovery in recover.go.
package wal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// DefaultSegmentBytes is the greatest size of a segment, unless one frame is larger.
const DefaultSegmentBytes = 64 << 20

// ErrClosed is what Commit returns after Close.
var ErrClosed = errors.New("log is closed")

// Options configures Open.
type Options struct {
	FS           vfs.FS
	Dir          string // holds the segments; created when missing
	SegmentBytes int64  // 0 for the default
	Policy       journal.Policy
	Logf         func(format string, args ...any) // for warnings; nil discards them
	Notef        func(format string, args ...any) // for information; nil uses Logf

	// FirstLSN is the first record that is needed: the one after the snapshot's last
	// record. 0 means 1: the log must be complete. Earlier records are not passed to
	// apply, and segments that hold only earlier records are not read.
	FirstLSN journal.LSN
	// FirstSegment is the oldest segment that is needed. Files of older segments are left
	// from an interrupted removal. They are not read, and stay until RemoveBefore. 0
	// means 1.
	FirstSegment uint64
	// LogID is the log that must be in Dir. 0 accepts any log.
	LogID uint64
	// ReachLSN is a record that is known to have been synced. A log that ends before it
	// has lost its end.
	ReachLSN journal.LSN
	// MustExist makes a missing log an error. Without it, a missing log is created, with
	// segment FirstSegment and record FirstLSN.
	MustExist bool
	// Applied is called after apply got the last record, before anything on disk changes.
	// If apply works in the background, Applied waits until it has finished. An error
	// refuses the log, like an error of apply.
	Applied func() error
	// CheckpointBytes returns how much disk space a new segment must leave for other files, if
	// the log still gets comingBytes of records. It must not block.
	CheckpointBytes func(comingBytes int64) int64
	// Tick starts the background sync of EverySec, and new attempts to prepare a segment
	// after a failed one. Without Tick, EverySec syncs at every Commit, so that it never
	// promises more than it does.
	Tick <-chan time.Time
	// MonoNano measures how long syncs take. Without it latencies are 0.
	MonoNano func() int64
	// Salt returns the random numbers that identify a log and its segments. nil uses the
	// system's random numbers.
	Salt func() uint64
	// DirectIO writes frames without the kernel's page cache (direct.go), if every commit
	// is synced and the file system supports it.
	DirectIO bool
	// Inline starts no goroutines. Segments are prepared when they are needed, and Kick
	// commits and prepares a segment before it returns. For simulation.
	Inline bool
}

// Report says what Open found. Every start logs it.
type Report struct {
	LogID             uint64
	Segments          int           // number of files, including a prepared one
	Skipped           int           // how many of them are older than needed and were not read
	Removed           int           // files before Options.FirstSegment
	FirstLSN, LastLSN journal.LSN   // first record passed to apply, last record of the log
	Records, Frames   int64         // passed to apply; read
	LastT             int64         // greatest T of any frame, Unix milliseconds
	CutBytes          int64         // size of the torn tail that was removed
	CutSavedAs        string        // the file with a copy of the torn tail, "" if there was none
	Files             []SegmentInfo // only from Inspect
}

// Log is an open log. Lock, Unlock, Next, Done, Last and LastT append records; their
// callers hold shard locks first (I6). The other methods commit.
type Log struct {
	o      Options
	logf   func(format string, args ...any)
	now    func() int64
	policy atomic.Uint32

	id uint64

	// For appending.
	mu    sync.Mutex
	open  Batch
	last  atomic.Uint64
	lastT atomic.Int64

	// For committing. Locks are taken in the order syncMu, commitMu, mu. None of them is
	// held during a write, and only syncMu during a sync.
	commitMu sync.Mutex
	leading  bool        // a goroutine is writing; it owns w
	inFlight journal.LSN // last record of the leader's batch
	covered  *sync.Cond  // for callers whose records are being written
	waiting  *sync.Cond  // for callers whose records come after those
	closed   bool
	w        writer

	durable atomic.Uint64
	written lsnAndFrame // written to the file; only the leader stores it
	synced  lsnAndFrame // synced to disk; stored under syncMu

	syncMu sync.Mutex // one sync at a time, see syncWritten
	failed atomic.Pointer[failure]

	prep  preparer
	keep  keeper
	place openSegments
	space spaceCounters
	busy  busySince

	notify atomic.Pointer[[]func()]
	kick   chan struct{}
	stop   chan struct{}
	done   sync.WaitGroup
	stats  counters
}

// lsnAndFrame is a position as record and as frame number. They are loaded and stored one
// after the other, so they may briefly differ. Each is correct by itself.
type lsnAndFrame struct{ lsn, frame atomic.Uint64 }

// spaceCounters describe the live segment. Only the leader stores them.
type spaceCounters struct {
	live     atomic.Int64 // space for further frames
	capacity atomic.Int64 // value of live when the segment became the live one
	used     atomic.Int64 // bytes of its frames
	reserve  atomic.Int64 // the part of live that MayGrow does not use. The preparer lowers it when the next segment is ready
}

// busySince holds the start times of the current write, sync and wait, by MonoNano. 0
// means that there is none.
type busySince struct{ write, sync, wait atomic.Int64 }

type failure struct{ err error }

// counters are the source of Stats.
type counters struct {
	sizeBytes, frames, segments atomic.Int64
	syncs, syncedRecords        atomic.Int64
	lastSyncMicro, latencyNano  atomic.Int64
	longestSyncMicro            atomic.Int64 // since the last call of TakeLongestSyncMicro
	inFlightBytes               atomic.Int64
	direct                      atomic.Int32
}

// Last returns the LSN of the last appended record. Safe from any goroutine.
func (l *Log) Last() journal.LSN { return journal.LSN(l.last.Load()) }

// LastT returns the greatest T that was appended or recovered. T never decreases in the
// log.
func (l *Log) LastT() int64 { return l.lastT.Load() }

// Durable returns the greatest LSN that is durable under the policy: synced for Always,
// written to the kernel for EverySec and Never. Safe from any goroutine.
func (l *Log) Durable() journal.LSN { return journal.LSN(l.durable.Load()) }

// Synced returns the greatest LSN that is synced, whatever the policy. WAITAOF needs it.
func (l *Log) Synced() journal.LSN { return journal.LSN(l.synced.lsn.Load()) }

// Policy returns the current value of appendfsync.
func (l *Log) Policy() journal.Policy { return journal.Policy(l.policy.Load()) }

// SetPolicy changes appendfsync at run time. When it returns after a change to Always,
// everything written before is synced too, or the log has failed.
func (l *Log) SetPolicy(p journal.Policy) {
	l.policy.Store(uint32(p))
	if p == journal.Always {
		// Errors are in Err, which all users of the log check.
		_ = l.Commit(l.Last())
		_ = l.syncWritten()
	}
}

// Err returns the failure that poisoned the log, or nil (I8). Safe from any goroutine.
func (l *Log) Err() error {
	if f := l.failed.Load(); f != nil {
		return f.err
	}
	return nil
}

// poison ends the log (I8), wakes all waiting callers, and returns the first error that
// poisoned it. The caller must not hold commitMu or prep.mu.
func (l *Log) poison(doing string, err error) error {
	err = fmt.Errorf("log failed, nothing after record %d is durable: %s: %w", l.Durable(), doing, err)
	if l.failed.CompareAndSwap(nil, &failure{err}) {
		l.logf("%v", err)
	}
	l.commitMu.Lock()
	l.covered.Broadcast()
	l.waiting.Broadcast()
	l.commitMu.Unlock()
	l.prep.mu.Lock()
	l.prep.idle.Broadcast()
	l.prep.mu.Unlock()
	l.wakeNotifier()
	return l.Err()
}

// SyncLatencyMicro returns a moving average of the time that a write and its sync take.
func (l *Log) SyncLatencyMicro() int64 { return l.stats.latencyNano.Load() / 1000 }

// slow tells whether each request to the disk takes so long that only their number matters.
func (l *Log) slow() bool {
	const slowSyncMicro = 50_000
	return l.SyncLatencyMicro() >= slowSyncMicro
}

// Stats are the numbers that INFO shows.
type Stats struct {
	SizeBytes, BufferBytes int64
	Syncs, SyncedRecords   int64
	Frames, Segments       int64
	LastSyncMicro          int64
}

// Stats returns the current numbers. Safe from any goroutine.
func (l *Log) Stats() Stats {
	return Stats{
		SizeBytes:     l.stats.sizeBytes.Load(),
		BufferBytes:   l.BufferBytes(),
		Syncs:         l.stats.syncs.Load(),
		SyncedRecords: l.stats.syncedRecords.Load(),
		Frames:        l.stats.frames.Load(),
		Segments:      l.stats.segments.Load(),
		LastSyncMicro: l.stats.lastSyncMicro.Load(),
	}
}

// TakeLongestSyncMicro returns the duration of the longest sync since the last call, 0 if there was
// none.
func (l *Log) TakeLongestSyncMicro() int64 { return l.stats.longestSyncMicro.Swap(0) }

// BufferBytes returns the size of the records that are appended but not yet written. A
// caller that appends without committing must limit it (I12).
func (l *Log) BufferBytes() int64 {
	l.mu.Lock()
	open := len(l.open.buf) - frameHeaderBytes
	l.mu.Unlock()
	return int64(open) + l.stats.inFlightBytes.Load()
}
