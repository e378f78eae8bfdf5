// Package auditfile writes the audit file. It has a line for each transition of IDEM, ONCE
// and DEDUP, made from the log after it is synced.
//
// What it promises: A transition has a line if and only if it is in the log, so evidence
// and state cannot disagree. Lines are in the order of the log, and each is written once.
// They are chained, so Verify finds lines that were changed, removed or moved. A line is
// synced before the exporter's position passes its record, and the position survives
// restarts. In durable mode the log is kept from that position on, and Refusal tells when
// transitions must be refused because lines cannot be written or are too far behind. In
// best-effort mode nothing waits, and a line says what is missing.
//
// What it assumes: Nobody else writes to the file. It may be moved away at any time; then
// the next lines go to a new file.
//
// What it never does: delay a commit, or write a line for something that a power cut
// could still undo.
//
// docs/internals/format/audit.md describes the lines.
package auditfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Options configures New.
type Options struct {
	FS    vfs.FS
	Path  string // of the audit file
	Dir   string // the data directory, which holds the position
	DirFS vfs.FS // for writes of the position. nil uses FS

	Durable     bool  // refuse transitions if lines cannot be written, and keep the log until they are
	MaxLagBytes int64 // how far the file may be behind the log in durable mode
	RotateBytes int64 // a file of this size is renamed and a new one begun; 0 for never

	Notef, Warnf func(format string, args ...any)
	// Inline starts no goroutine: Step does the work. For simulation.
	Inline bool
}

// LockSuffix is the end of the name of the lock file beside the audit file. The server
// holds it locked.
const LockSuffix = ".lock"

// period is how often the log is checked for new records.
const period = 100 * time.Millisecond

// syncEvery is the number of periods between two syncs of a log that nobody else syncs.
const syncEvery = 10

// closePatience is how long Close waits for a hanging file system.
const closePatience = 10 * time.Second

// Exporter writes one audit file. Begin, Step and Close are for its owner. Everything
// else is safe from any goroutine.
type Exporter struct {
	o   Options
	log journal.Source // set by Begin, under judging

	// For the goroutine that exports.
	began   journal.LSN      // the log's last record at Begin
	synced  journal.LSN      // its last synced record then. A node of a cluster learns later which others count
	resumed bool             // done was found, see resume
	source  journal.Follower // nil after a failure; the next one begins after done
	file    vfs.File         // open during a Step
	torn    bool             // a write failed, so there may be anything after done.size
	begun   mark             // of a new file, if beginFile failed and it may exist
	done    mark             // position of what is on disk
	now     mark             // position including what is in buf
	buf     []byte
	reader  reader
	unnoted span // transitions without a note, for which no line was written yet
	saved   position
	unsaved bool // the last trySave failed
	ticks   int

	rotate         atomic.Bool   // Rotate was called
	exported       atomic.Uint64 // done.lsn
	kept           atomic.Uint64 // saved.lsn
	lines, missing atomic.Int64  // copies from done
	failures       atomic.Int64

	judging sync.Mutex
	trouble error                   // why the last step failed; under judging
	refusal atomic.Pointer[refusal] // nil if transitions are accepted

	lock     io.Closer // keeps other servers from writing to the file
	stop     chan struct{}
	finished chan struct{}
	patience time.Duration
}

// mark is a position in log and file.
type mark struct {
	lsn     journal.LSN // all records up to this one were processed
	lineLSN journal.LSN
	chain   chain // likewise

	file             int64 // the file's number
	size, beginBytes int64 // of the file, and of its first line

	lines, missing int64 // since the start
}

type refusal struct{ error }

// New returns an exporter. It reads and writes nothing before Begin.
func New(o Options) *Exporter {
	discard := func(string, ...any) {}
	if o.DirFS == nil {
		o.DirFS = o.FS
	}
	if o.Notef == nil {
		o.Notef = discard
	}
	if o.Warnf == nil {
		o.Warnf = discard
	}
	return &Exporter{o: o, patience: closePatience}
}

// Begin finds the position to continue from, and starts to export. The log must have just
// been opened, without a new transaction. A full disk is not an error here. Any other
// error needs the operator's attention. After Close, it can be called again.
func (x *Exporter) Begin(log journal.Source) error {
	x.judging.Lock()
	x.log = log
	x.judging.Unlock()
	x.synced, x.began, x.resumed = log.Synced(), log.Last(), false
	x.stop, x.finished = make(chan struct{}), make(chan struct{})
	lock, err := x.o.FS.Lock(x.o.Path + LockSuffix)
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("audit file %s: %w", x.o.Path, errShared)
	}
	if errors.Is(err, fs.ErrNotExist) { // its directory is missing
		return fmt.Errorf("audit file %s: %w", x.o.Path, err)
	}
	if err != nil {
		x.o.Warnf("The audit file %s cannot be locked. Make sure that no other server writes to it: %v", x.o.Path, err)
	}
	x.lock = lock
	if err := x.Step(); err != nil && !vfs.IsNoSpace(err) {
		x.unlock()
		return fmt.Errorf("audit file %s: %w", x.o.Path, err)
	}
	if !x.o.Inline {
		go x.run()
	}
	return nil
}

func (x *Exporter) run() {
	defer close(x.finished)
	tick, stopTick := clock.NewTicker(period)
	defer stopTick()
	for {
		select {
		case <-x.stop:
			x.finish()
			return
		case <-tick:
			_ = x.Step() // Step has reported the error
		}
	}
}

// Close exports the remaining records. The log must still be open, without new
// transactions. Lines that cannot be written now are written after the next start.
func (x *Exporter) Close() {
	if x.o.Inline {
		x.finish()
		return
	}
	close(x.stop)
	tick, stopTick := clock.NewTicker(x.patience)
	defer stopTick()
	select {
	case <-x.finished:
	case <-tick:
		x.o.Warnf("Writing the audit file %s hangs. The next start continues after record %d", x.o.Path, x.exported.Load())
	}
}

func (x *Exporter) finish() {
	defer x.unlock()
	err := x.log.Sync()
	if err == nil {
		err = x.Step()
	}
	if x.resumed {
		err = errors.Join(err, x.save())
	}
	x.forget()
	if err != nil {
		x.o.Warnf("The audit file %s is not complete. The next start continues after record %d: %v", x.o.Path, x.done.lsn, err)
	}
}

func (x *Exporter) unlock() {
	if x.lock != nil {
		_ = x.lock.Close() // nothing was written to it
		x.lock = nil
	}
}

// KeepFrom returns the oldest record of the log that the audit file still needs.
func (x *Exporter) KeepFrom() journal.LSN {
	if !x.o.Durable {
		return x.log.Last() + 1
	}
	return journal.LSN(x.kept.Load()) + 1
}

// Rotate asks for a new file. The current one is renamed, unless it has no transition
// yet. A file that was moved away is replaced without this.
func (x *Exporter) Rotate() { x.rotate.Store(true) }

// Refusal returns why transitions are refused at the moment, or nil. The error is the
// text of an error reply.
func (x *Exporter) Refusal() error {
	if r := x.refusal.Load(); r != nil {
		return r
	}
	return nil
}

// Judge updates Refusal. It must be called often, and not by the goroutine that writes
// the file, because that may hang.
func (x *Exporter) Judge() {
	x.judging.Lock()
	defer x.judging.Unlock()
	x.judge()
}

func (x *Exporter) judge() {
	if x.log == nil || !x.o.Durable {
		return
	}
	var why error
	if x.trouble != nil {
		why = fmt.Errorf("MISCONF The audit file cannot be written, and audit-mode is durable: %w", x.trouble)
	} else if lag := x.lagBytes(); lag > x.o.MaxLagBytes {
		why = fmt.Errorf("MISCONF The audit file is behind by %d bytes of the log, more than audit-max-lag", lag)
	}
	before := x.refusal.Load()
	switch {
	case why == nil && before != nil:
		x.refusal.Store(nil)
		x.o.Warnf("The audit file keeps up again: IDEM, ONCE and DEDUP are accepted")
	case why != nil:
		x.refusal.Store(&refusal{why})
		if before == nil {
			x.o.Warnf("IDEM, ONCE and DEDUP are refused: %v", why)
		}
	}
}

func (x *Exporter) lagBytes() int64 { return x.log.BytesSince(journal.LSN(x.exported.Load()) + 1) }

// Stats is for INFO.
type Stats struct {
	Lines    int64       // lines of transitions, since the start
	Missing  int64       // records without a line, since the start
	Failures int64       // failed writes, which are tried again
	LSN      journal.LSN // everything up to this record is in the file
	LagBytes int64       // size of the log after that record
	OK       bool        // the last write succeeded
}

// Stats returns the current numbers.
func (x *Exporter) Stats() Stats {
	x.judging.Lock()
	defer x.judging.Unlock()
	s := Stats{Lines: x.lines.Load(), Missing: x.missing.Load(), Failures: x.failures.Load(),
		LSN: journal.LSN(x.exported.Load()), OK: x.trouble == nil}
	if x.log != nil {
		s.LagBytes = x.lagBytes()
	}
	return s
}
