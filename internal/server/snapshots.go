package server

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/session"
)

// snapshots starts and cancels snapshots for commands and rules. It knows what is scheduled to
// begin after the present one, and decides whether writes are refused.
type snapshots struct {
	eng      *engine.Engine
	instance *session.Instance
	signal   func() // makes blocked commands check their conditions

	mu        sync.Mutex
	scheduled map[command.SnapshotCause]bool
	at        int64 // how many snapshots had begun when the first one was scheduled
	rewrites  int64 // snapshots begun to shorten the log
	// The number of the snapshot that a scheduled BGSAVE gets, and LASTSAVE until that one has ended.
	promised       int64
	savedUpToMilli int64
	// The number and error of a scheduled snapshot that could not begin.
	refusedTo int64
	refused   error
	ended     chan struct{} // holds one token after a snapshot ended
	loaded    atomic.Int64  // keys loaded from the snapshot at start
	refusing  sync.Mutex    // held while WritesFail is decided
}

// engineCauses translates the command that has asked for a snapshot (SAVE, BGSAVE or BGREWRITEAOF) into the engine's cause.
var engineCauses = map[command.SnapshotCause]engine.Cause{
	command.CauseSave:    engine.CauseSave,
	command.CauseBgSave:  engine.CauseBgSave,
	command.CauseRewrite: engine.CauseRewrite,
}

// causeOf returns the cause of a running snapshot.
func causeOf(st *engine.SnapshotStatus) command.SnapshotCause {
	switch {
	case !st.Running:
		return command.CauseNone
	case st.Cause == engine.CauseSave:
		return command.CauseSave
	case st.Checkpoint, st.Cause.ShortensLog():
		return command.CauseRewrite
	}
	return command.CauseBgSave
}

// automatic tells whether a snapshot runs that no client has asked for.
func automatic(st *engine.SnapshotStatus) bool {
	return st.Running && st.Cause != engineCauses[causeOf(st)]
}

// admitsSaves tells whether a snapshot runs that is no reason to refuse a save. A client cannot foresee an automatic
// snapshot, and a checkpoint is no backup.
func admitsSaves(st *engine.SnapshotStatus) bool { return automatic(st) || st.Checkpoint }

func (n *snapshots) init(c *session.Instance, signal func()) {
	n.eng, n.instance, n.signal = c.Engine, c, signal
	n.scheduled = make(map[command.SnapshotCause]bool)
	n.ended = make(chan struct{}, 1)
	n.eng.OnSnapshotEnd(n.oneEnded)
}

// oneEnded is called by the engine, from any goroutine.
func (n *snapshots) oneEnded() {
	select {
	case n.ended <- struct{}{}:
	default:
	}
	n.mu.Lock()
	n.startScheduled()
	n.mu.Unlock()
	n.updateWriteRefusal()
	n.signal()
}

// updateWriteRefusal decides whether writes are refused because the last snapshot
// failed. A failed conversion is no reason, because new writes are safe without it.
func (n *snapshots) updateWriteRefusal() {
	n.refusing.Lock() // otherwise an older result could overwrite a newer one
	defer n.refusing.Unlock()
	t := n.instance.Tunables()
	st := n.eng.SnapshotStatus()
	stops := func(err error) bool { return failed(err) && !n.eng.OnlyBackupFails(err) }
	n.instance.WritesFail.Store(t.StopWritesOnError && len(t.Checkpoint.Save) > 0 && (stops(st.LastErr) || stops(st.LastSaveErr)))
}

// Start begins a snapshot. It also takes the place of all scheduled ones.
//
// A save that meets an automatic snapshot or a checkpoint is scheduled, and counts as begun. It cannot share the running
// snapshot, which lacks the latest writes. Cancelling a checkpoint instead would let frequent saves keep all records in memory.
func (n *snapshots) Start(cause command.SnapshotCause) (number int64, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if cause == command.CauseRewrite && (n.scheduled[command.CauseSave] || n.scheduled[command.CauseBgSave]) {
		return 0, command.ErrSnapshotRunning // it may be a checkpoint, which cannot take their place
	}
	if st := n.eng.SnapshotStatus(); cause != command.CauseRewrite && admitsSaves(&st) {
		if cause == command.CauseBgSave && n.scheduled[cause] {
			return 0, command.ErrSnapshotRunning
		}
		return n.schedule(cause), nil
	}
	return n.start(cause)
}

func (n *snapshots) start(cause command.SnapshotCause) (int64, error) {
	number, err := n.eng.StartSnapshot(engineCauses[cause])
	switch {
	case errors.Is(err, engine.ErrSnapshotRunning):
		return 0, command.ErrSnapshotRunning
	case err != nil:
		return 0, err
	}
	clear(n.scheduled)
	if cause == command.CauseRewrite {
		n.rewrites++
	}
	return number, nil
}

func (n *snapshots) Schedule(cause command.SnapshotCause) (number int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.schedule(cause)
}

func (n *snapshots) schedule(cause command.SnapshotCause) (number int64) {
	st := n.eng.SnapshotStatus()
	if len(n.scheduled) == 0 {
		n.at = st.Started
	}
	if cause == command.CauseBgSave {
		n.savedUpToMilli = n.view(&st).LastSaveMilli
		n.promised = n.at + 1
	}
	n.scheduled[cause] = true
	n.startScheduled() // the running snapshot may have ended by now
	return n.at + 1
}

// unscheduleAll cancels the scheduled snapshots before the server stops.
func (n *snapshots) unscheduleAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.scheduled)
}

func (n *snapshots) Unschedule() {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.scheduled, command.CauseBgSave)
	n.promised = 0
}

func (n *snapshots) Cancel() { n.eng.CancelSnapshot() }

// startDue starts a snapshot if the save rules or the size of the log require
// one.
func (n *snapshots) startDue(nowMilli int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.scheduled) > 0 {
		n.eng.CronWhileWaiting(nowMilli) // a checkpoint cannot take its place
		return
	}
	before := n.eng.SnapshotStatus()
	n.eng.Cron(nowMilli)
	if st := n.eng.SnapshotStatus(); st.Started > before.Started && causeOf(&st) == command.CauseRewrite {
		n.rewrites++
	}
}

// startScheduled starts the scheduled snapshot, unless one is running. If another one
// began after the scheduling, nothing is left to do. The caller holds mu.
func (n *snapshots) startScheduled() {
	st := n.eng.SnapshotStatus()
	switch {
	case len(n.scheduled) == 0:
		return
	case st.Started > n.at:
		clear(n.scheduled)
		return
	case st.Running:
		return // oneEnded calls this function again
	}
	cause := command.CauseRewrite
	for c := range n.scheduled {
		cause = min(cause, c)
	}
	if _, err := n.start(cause); err != nil && !errors.Is(err, command.ErrSnapshotRunning) {
		n.instance.Logf(loglevel.Warning, "The scheduled snapshot could not begin: %v", err)
		clear(n.scheduled)
		n.refusedTo, n.refused, n.promised = st.Started+1, err, 0
		n.signal()
	}
}

// Over returns whether the snapshot with this number has ended, and its error.
// If a later snapshot succeeded, there is no error, because that one has all the data. Checkpoints do not count.
func (n *snapshots) Over(number int64) (over bool, err error) {
	st := n.eng.SnapshotStatus()
	if st.Ended < number {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.refusedTo >= number, n.refused
	}
	n.updateWriteRefusal() // the client that gets this result may write next
	if st.LastSaved >= number {
		return true, nil
	}
	return true, st.LastSaveErr
}

func (n *snapshots) Purged(request int64) (over bool, err error) {
	st := n.eng.PurgeStatus()
	return st.Served >= request, st.LastErr
}

func (n *snapshots) View() command.SnapshotView {
	n.mu.Lock()
	defer n.mu.Unlock()
	st := n.eng.SnapshotStatus()
	return n.view(&st)
}

// view must get a status that was read under mu. Otherwise a save that just began could be neither scheduled nor running.
func (n *snapshots) view(st *engine.SnapshotStatus) command.SnapshotView {
	// After BGSAVE, backup scripts copy the newest file as soon as INFO shows no save, or LASTSAVE changes.
	running, lastSaveMilli := causeOf(st), st.LastSaveMilli
	if n.scheduled[command.CauseBgSave] && (admitsSaves(st) || !st.Running) {
		running = command.CauseBgSave
	}
	if st.Ended < n.promised {
		lastSaveMilli = n.savedUpToMilli
	}
	return command.SnapshotView{
		Running: running, Automatic: automatic(st), Started: st.Started, LastSaveMilli: lastSaveMilli,
		SaveScheduled:    n.scheduled[command.CauseBgSave],
		RewriteScheduled: n.scheduled[command.CauseRewrite],
	}
}

// addStats fills in the snapshot section of INFO.
func (n *snapshots) addStats(out *command.SnapshotStats) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.eng.SnapshotStatus()
	out.SnapshotView = n.view(&now)
	out.Rewrites, out.Results = n.rewrites, command.ResultStats(n.eng.ResultStatus())
	out.LastOK = !failed(now.LastErr) && !failed(now.LastSaveErr)
	if !out.LastOK {
		out.Failures = max(now.Ended-now.LastGood, 1)
	}
	purge := n.eng.PurgeStatus()
	out.Purging, out.PurgeFailed, out.PurgedUpToMilli = purge.Running, purge.LastErr != nil, purge.UpToMilli
	out.LastTookMilli = now.LastTookMilli
	if now.Running {
		out.RunningMilli, out.KeysDone, out.KeysTotal = now.RunningMilli, now.KeysDone, now.KeysTotal
	}
	out.Changes, out.LogBytes = now.Changes, now.LogBytes
	out.LastBytes, out.LastKeys = now.LastSizeBytes, now.LastKeys
	out.MaxPauseMicro, out.LoadedKeys = now.MaxPauseMicro, n.loaded.Load()
}

// failed tells whether a snapshot that has ended with err has failed. A cancelled one has not.
func failed(err error) bool { return err != nil && !errors.Is(err, engine.ErrSnapshotCancelled) }
