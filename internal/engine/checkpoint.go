package engine

import (
	"errors"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// ErrSnapshotRunning means that a snapshot is already running.
var ErrSnapshotRunning = errors.New("a snapshot is in progress")

// ErrNotReady means that the store is still loading, or closed.
var ErrNotReady = errors.New("the store is not ready")

// ErrSnapshotCancelled is the result of a snapshot that CancelSnapshot or Close stopped.
var ErrSnapshotCancelled = errors.New("the snapshot was cancelled")

// SaveRule starts a snapshot if there were at least Changes writes, and more than Seconds
// have passed since the last snapshot.
type SaveRule struct {
	Seconds int64
	Changes int64
}

// CheckpointRules say when a snapshot starts automatically. The zero value means never.
type CheckpointRules struct {
	Save []SaveRule
	// A snapshot starts when the log after the last snapshot has at least LogMinBytes and
	// LogGrowthPercent of that snapshot's size. It also starts when the log fills the
	// disk. 0 percent means never.
	LogMinBytes      int64
	LogGrowthPercent int64
	// Near MaxMemoryBytes, completed records move to disk sooner. 0 is no limit.
	MaxMemoryBytes int64
	// Removed data leaves the files within PurgeWithinMilli, and each result file is read once in CheckEveryMilli. 0 means never.
	PurgeWithinMilli, CheckEveryMilli int64
}

// SnapshotStatus is for INFO and LASTSAVE.
type SnapshotStatus struct {
	Running       bool
	Cause         Cause // of the running one. A conversion hides the checkpoints that run beside it
	Checkpoint    bool  // the running one leaves no file to copy
	Started       int64 // how many were started; also the number of the running or last one
	Ended         int64 // how many ended, successful or not
	LastErr       error // of the last one that ended, nil if successful; ErrSnapshotCancelled is no failure
	LastGood      int64 // number of the last successful one
	LastSaved     int64 // the same of those that left a file to copy
	LastSaveErr   error // LastErr of those that had to write everything. A checkpoint does not clear it
	LastSaveMilli int64 // T of LastSaved, or of the start of the process
	LastTookMilli int64 // -1 before the first ended
	RunningMilli  int64 // of the running one
	KeysDone      int64 // of the running one
	KeysTotal     int64 // estimate from its beginning
	Changes       int64 // records since LastSaved or the loaded snapshot, without the marks at the end
	LastSizeBytes int64 // of the newest snapshot
	LastKeys      int64
	MaxPauseMicro int64 // longest time that a piece held a shard's lock, in the running or last one
	LogBytes      int64 // of the log after the newest snapshot
}

// snapshots is the state of an engine's snapshots. At most one runs, and at most one conversion. A checkpoint that starts
// during a conversion has no number, because clients wait for the numbers in their order.
type snapshots struct {
	mu         sync.Mutex
	planner    planner
	run        *run
	conversion *conversion
	closed     bool
	status     SnapshotStatus // without the fields that SnapshotStatus computes
	ends       []func()

	newest journal.LSN // last record in the newest file that a user can copy
	needed journal.LSN // the first record of the log that is not in the newest snapshot
	offer  offer
}

// startSoon makes Cron start a snapshot that begins after this call.
func (s *snapshots) startSoon(cause Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planner.ask(cause)
}

func (s *snapshots) outlivedAfter(sizeBytes int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.planner.outlivedAfter(sizeBytes)
}

func (s *snapshots) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// SetCheckpointRules changes the rules. Safe from any goroutine.
func (e *Engine) SetCheckpointRules(r CheckpointRules) {
	e.snap.mu.Lock()
	defer e.snap.mu.Unlock()
	e.snap.planner.rules = r
}

// StartSnapshot starts a snapshot in the background and returns its number. This process
// counts its snapshots from 1. The snapshot has ended when SnapshotStatus().Ended reaches
// the number. With Options.Inline, it only proceeds when StepSnapshot is called.
func (e *Engine) StartSnapshot(cause Cause) (number int64, err error) {
	if err := e.Err(); err != nil {
		return 0, err
	}
	e.snap.mu.Lock()
	defer e.snap.mu.Unlock()
	return e.start(cause, false)
}

// start is called with snapshots.mu held. A node ends its snapshot before it loads again, so none may start after that.
func (e *Engine) start(cause Cause, automatic bool) (number int64, err error) {
	s, olderNodes := &e.snap, e.olderNodes()
	switch {
	case s.closed, e.Loading():
		return 0, ErrNotReady
	case s.run != nil, s.conversion != nil && (cause == CauseRewrite || s.planner.saves(cause, olderNodes)):
		return 0, ErrSnapshotRunning
	}
	r := newRun(e, s.planner.begin(cause, e.sizes(), olderNodes), automatic)
	if r.logBytes = e.journal.BytesFrom(s.needed); s.conversion != nil {
		r.checkpoint = true // also in an empty store, or it would count as the newest save
	} else {
		s.status.Started++
		r.number = s.status.Started
	}
	s.run = r
	if !e.opts.Inline {
		e.background.Go(r.toEnd)
	}
	return r.number, nil
}

// CancelSnapshot cancels the running snapshot and the conversion. It returns false if there is neither. A
// snapshot that is already being published may still succeed.
func (e *Engine) CancelSnapshot() bool {
	s := &e.snap
	s.mu.Lock()
	r, c := s.run, s.conversion
	if r != nil {
		r.cancelled.Store(true) // under the lock, so that its conversion knows
	}
	s.mu.Unlock()
	if e.opts.Inline && r != nil && !r.published {
		r.once()
	}
	if c != nil {
		if c.cancelled.Store(true); e.opts.Inline {
			c.once()
		}
	}
	return r != nil || c != nil
}

// awaitSnapshot returns when neither a snapshot nor a conversion runs.
func (e *Engine) awaitSnapshot() {
	for r, c := e.snap.active(); r != nil || c != nil; r, c = e.snap.active() {
		switch {
		case e.opts.Inline:
			e.StepSnapshot()
		case r != nil:
			<-r.over
		default:
			<-c.over
		}
	}
}

// StepSnapshot does one step of the running snapshot and of the conversion: a piece, some records, or one
// change in the directory. done is true if neither is running any more. Only with Options.Inline.
func (e *Engine) StepSnapshot() (done bool) {
	r, c := e.snap.active()
	if r != nil {
		r.once()
	}
	if c != nil {
		c.once()
	}
	r, c = e.snap.active()
	return r == nil && c == nil
}

func (s *snapshots) active() (*run, *conversion) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run, s.conversion
}

func (e *Engine) running() *run {
	r, _ := e.snap.active()
	return r
}

// Cron starts a snapshot if the rules ask for one. The server calls it about every 100 ms.
func (e *Engine) Cron(nowMilli int64) { e.cron(nowMilli, false) }

// CronWhileWaiting is Cron for a caller who has promised the next number to a client. It starts only a checkpoint beside a
// conversion.
func (e *Engine) CronWhileWaiting(nowMilli int64) { e.cron(nowMilli, true) }

func (e *Engine) cron(nowMilli int64, onlyBeside bool) {
	if e.Loading() || e.Err() != nil {
		return
	}
	e.yieldCopy(false)
	e.doChores(nowMilli)
	last := e.Store.BeforeMarks(e.Last())
	s := &e.snap
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run != nil || onlyBeside && s.conversion == nil {
		return
	}
	if cause := s.planner.next(e.situation(nowMilli, last)); cause != NoCause {
		_, _ = e.start(cause, true) // it fails only if the store is closing or loading
	}
}

// situation collects what the planner needs. last is the last record that has changed something. snapshots.mu is held.
func (e *Engine) situation(nowMilli int64, last journal.LSN) *situation {
	s := &e.snap
	now := &situation{sizes: e.sizes(), nowMilli: nowMilli, changes: int64(last - min(s.newest, last)), logBytes: e.journal.BytesFrom(s.needed),
		hurriedBytes: e.results.HurriedBytes(), converting: s.conversion != nil, fits: s.planner.lackedRoom && e.disk.FitsSnapshot(),
		freesLog: e.disk.SnapshotFreesLog(), freesResults: e.mover.FreesResults()}
	now.resultBytes, now.resultValueBytes = e.results.Totals()
	if g := e.journal.Group(); g != nil {
		now.leads, now.memberWaits, now.olderNodes = g.Leads(), g.NeedsSnapshot(), e.olderNodes()
	}
	return now
}

// sizes locks no shard.
func (e *Engine) sizes() sizes { return sizes{e.Store.Placement(), e.leanBytes(), e.Store.UsedBytes()} }

// leanBytes returns about how large a checkpoint would be.
func (e *Engine) leanBytes() int64 {
	return e.Store.Memory().EntryBytes - e.Store.Placement().MovableBytes
}

// OnSnapshotEnd registers f, which is called from any goroutine after each snapshot. f
// must not block.
func (e *Engine) OnSnapshotEnd(f func()) {
	e.snap.mu.Lock()
	defer e.snap.mu.Unlock()
	e.snap.ends = append(e.snap.ends, f)
}

// SnapshotStatus returns the current numbers. Safe from any goroutine.
func (e *Engine) SnapshotStatus() SnapshotStatus {
	last := e.Store.BeforeMarks(e.Last())
	s := &e.snap
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.status
	st.Changes = int64(last - min(s.newest, last))
	st.LogBytes = e.journal.BytesFrom(s.needed)
	st.LastSaveMilli, st.LastSizeBytes = s.planner.savedMilli, s.planner.lastSizeBytes
	if c := s.conversion; c != nil {
		st.Running, st.Cause = true, c.cause
		st.RunningMilli = (e.Clock.MonoNano() - c.startNano) / 1e6
		st.KeysDone, st.KeysTotal = c.keysDone.Load(), c.keysTotal
	} else if r := s.run; r != nil {
		st.Running, st.Cause, st.Checkpoint = true, r.cause, r.checkpoint && !r.saves
		st.RunningMilli = (e.Clock.MonoNano() - r.startNano) / 1e6
		st.KeysDone, st.KeysTotal = r.keysDone.Load(), r.keysTotal
		st.MaxPauseMicro = r.maxPauseNano.Load() / 1000
	}
	return st
}

// ended records the result of r, and allows the next snapshot. If r needs a conversion, it starts that.
func (s *snapshots) ended(r *run, err error) {
	e, cancelled := r.e, errors.Is(err, ErrSnapshotCancelled)
	o := outcome{nowMilli: e.Clock.NowMilli(), automatic: r.automatic, cancelled: cancelled, failed: err != nil && !cancelled,
		lackedRoom: vfs.IsNoSpace(err) && !e.disk.FitsSnapshot(),
		sizeBytes:  r.info.SizeBytes, removedFiles: r.removedFiles}
	if r.pass != nil {
		o.unmovableBytes, o.tookHurried = r.pass.UnmovableBytes, r.pass.TookHurried
	}
	if vfs.IsNoSpace(err) {
		e.yieldCopy(true)
	}
	s.mu.Lock()
	defer s.unlockAndTell(r.over)
	s.run = nil
	s.planner.ended(r.plan, o)
	s.status.LastErr, s.status.MaxPauseMicro = err, r.maxPauseNano.Load()/1000
	if err == nil {
		s.status.LastKeys, s.needed = r.info.Keys, r.needed
	}
	switch {
	case err == nil && r.converts():
		if s.conversion = newConversion(r); !e.opts.Inline {
			e.background.Go(s.conversion.toEnd)
		}
	case r.number != 0:
		s.count(r.number, e.Clock.MonoNano()-r.startNano, err)
		if r.saves || err == nil && !r.checkpoint {
			s.countSave(r.number, &r.info, err)
		}
	}
}

// converted records the result of c, and allows the next save.
func (s *snapshots) converted(c *conversion, err error) {
	s.mu.Lock()
	defer s.unlockAndTell(c.over)
	s.conversion = nil
	s.count(c.number, c.e.Clock.MonoNano()-c.startNano, err)
	if s.countSave(c.number, &c.info, err); err != nil {
		s.planner.conversions.fail(c.e.Clock.NowMilli())
	}
}

// count records the end of the snapshot with this number. snapshots.mu is held.
func (s *snapshots) count(number, tookNano int64, err error) {
	st := &s.status
	if st.Ended, st.LastErr, st.LastTookMilli = number, err, tookNano/1e6; err == nil {
		st.LastGood = number
	}
}

// countSave does the same for its file with everything.
func (s *snapshots) countSave(number int64, file *snapshot.Info, err error) {
	if s.status.LastSaveErr = err; err == nil {
		s.status.LastSaved, s.newest = number, file.LastLSN
		s.planner.saved(file.LastT)
	}
}

// unlockAndTell closes over, unlocks, and calls the functions of OnSnapshotEnd.
func (s *snapshots) unlockAndTell(over chan struct{}) {
	ends := s.ends
	close(over)
	s.mu.Unlock()
	for _, f := range ends {
		f()
	}
}
