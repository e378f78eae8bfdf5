package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
)

// A purge makes data that was erased, deleted or has expired leave the data directory. Files never change, so it replaces
// every file that may have such data:
//
//  1. It waits until expiry has visited every key.
//  2. It lists the stale files (stale.go), and ends the live segment of the log.
//  3. It takes snapshots until the stale files are gone. Usually two do: the store keeps the one before the newest.
//  4. It syncs the directories, and notes its time in PURGED.
//
// Snapshots remove files as they always do, so a power cut during a purge is no special case. The next start purges again.

// PurgeStatus is for INFO and PURGE.
type PurgeStatus struct {
	Running   bool
	UpToMilli int64 // no file has data that was removed before this T. 0 if that is not known
	Served    int64 // shard.Store.PurgeRequests at the beginning of the last purge that has ended
	LastErr   error // of that one
}

// purger runs the purges of an engine.
type purger struct {
	chore

	mu      sync.Mutex
	status  PurgeStatus
	hurries bool // it waits for expiry

	// Only the chore uses these.
	startMilli int64 // when this process has first looked at PURGED
	fromMilli  int64 // the period until the next purge counts from here
	noted      bool  // PURGED exists
	pauseMilli int64 // no purge begins by itself for a 24th of purge-within after this T
	run        *purge
}

// purge is one run.
type purge struct {
	e          *Engine
	requests   int64
	requested  bool // by PURGE
	startMilli int64
	upToMilli  int64        // startMilli, or the beginning of a save whose file it spares
	step       func() error // nil when it is done

	expiryRounds int64
	stale        staleFiles
	overlapping  string // the spared file of a save that began before PURGE
	awaited      int64  // the snapshot that ran before step 2
	ended        int64  // the last snapshot after which it has looked at the files
	left         int64  // what was left then, see removeStale
	idleRuns     int    // consecutive snapshots that have removed nothing
}

const (
	// markWaitMilli is how long a node waits for the next mark. Without a leader or on a full disk, none comes.
	markWaitMilli = 3 * shard.MarkMilli
	mostIdleRuns  = 4
	// lendWaitMilli is how long an automatic purge lets other nodes fetch stale files. Then they have to begin again.
	lendWaitMilli = 3600_000
)

// PurgeStatus returns the current state. Safe from any goroutine.
func (e *Engine) PurgeStatus() PurgeStatus {
	e.purger.mu.Lock()
	defer e.purger.mu.Unlock()
	return e.purger.status
}

// AwaitsExpiry tells whether a purge waits until expiry has visited every key. Safe from any goroutine.
func (e *Engine) AwaitsExpiry() bool {
	e.purger.mu.Lock()
	defer e.purger.mu.Unlock()
	return e.purger.hurries
}

func (p *purger) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// stepPurge begins a purge if one is due, and continues it as far as it can without waiting.
func (e *Engine) stepPurge(nowMilli, withinMilli int64) {
	p := &e.purger
	if p.run == nil {
		requests := e.Store.PurgeRequests()
		requested := requests > e.PurgeStatus().Served
		if due := e.purgeIsDue(nowMilli, withinMilli); !due && !requested {
			return
		}
		p.run = &purge{e: e, requests: requests, requested: requested, startMilli: nowMilli, upToMilli: nowMilli}
		p.run.step = p.run.begin
		p.set(func() { p.status.Running = true })
	}
	var err error
	for p.run.step != nil && err == nil {
		err = p.run.step()
	}
	if err != errWait {
		e.endPurge(err)
	}
}

// errWait is the result of a step that must be repeated later.
var errWait = errors.New("the purge waits")

// purgeIsDue leaves a quarter of the period for the purge itself, and for retries.
func (e *Engine) purgeIsDue(nowMilli, withinMilli int64) bool {
	p := &e.purger
	if p.startMilli == 0 {
		p.startMilli = nowMilli
		if p.fromMilli, p.noted = e.readPurged(); !p.noted {
			p.fromMilli, p.pauseMilli = nowMilli, nowMilli // not in the middle of a rolling upgrade
		} else {
			p.set(func() { p.status.UpToMilli = p.fromMilli })
		}
	}
	if withinMilli == 0 {
		return false
	}
	// Otherwise a server that is restarted every few hours would never purge.
	if !p.noted && nowMilli >= p.startMilli+min(withinMilli/8, 60_000) && e.hasFiles() {
		p.noted = true
		_ = e.writePurged(p.fromMilli) // a full disk only delays the purge after a restart
	}
	return nowMilli >= max(min(p.fromMilli, e.oldestEntryMilli())+withinMilli/4*3, p.pauseMilli+withinMilli/24)
}

func (e *Engine) endPurge(err error) {
	p, nowMilli := &e.purger, e.Clock.NowMilli()
	r := p.run
	p.run, p.pauseMilli = nil, nowMilli
	switch {
	case err == nil:
		p.fromMilli = r.upToMilli
		e.opts.Logf("Purge finished in %d ms: erased, deleted and expired data has left the data directory", nowMilli-r.startMilli)
	case errors.As(err, new(keptFilesError)):
		p.fromMilli = r.upToMilli // an early retry would not help
		fallthrough
	default:
		e.opts.Warnf("The purge has failed, so erased, deleted or expired data may still be in the data directory: %v", err)
	}
	e.mover.SetStale(nil)
	p.set(func() {
		p.hurries = false
		p.status.Running, p.status.Served, p.status.LastErr = false, r.requests, err
		if err == nil {
			p.status.UpToMilli = p.fromMilli
		}
	})
	e.notifyEnd()
}

func (r *purge) begin() error {
	if r.step = nil; !r.e.hasFiles() {
		return nil
	}
	r.e.opts.Logf("Purge started")
	if r.step = r.awaitMark; r.requested {
		_ = r.e.writePurged(0) // so that a restart does not forget the request. A full disk must not stop the purge
	}
	return nil
}

// awaitMark begins step 1. A node that follows removes only the keys that have expired at the last mark.
func (r *purge) awaitMark() error {
	e := r.e
	if e.Group() != nil && e.Store.MarkedMilli() < r.startMilli && e.Clock.NowMilli() < r.startMilli+markWaitMilli {
		return errWait
	}
	r.expiryRounds, r.step = e.Store.ExpiryRounds()+2, r.list // the running round has passed some keys already
	e.purger.set(func() { e.purger.hurries = true })
	return nil
}

// list does step 2. It lets a running save finish, because its file may have to be spared.
func (r *purge) list() (err error) {
	e := r.e
	if e.Store.ExpiryRounds() < r.expiryRounds {
		return errWait
	}
	e.purger.set(func() { e.purger.hurries = false })
	st := e.Snapshots.Status()
	if r.awaited = cmp.Or(r.awaited, st.Started); st.Ended < r.awaited {
		return errWait
	}
	if r.stale, err = e.listStale(); err != nil {
		return err
	}
	e.mover.SetStale(r.stale.results)
	r.ended, r.step = -1, r.endSegment
	return nil
}

// endSegment makes the log continue in a new segment. That takes a record, which in a cluster is the next mark.
func (r *purge) endSegment() error {
	e := r.e
	log := e.journal.Log()
	if log == nil || log.LiveSegment() > r.stale.segment {
		return r.beginReplacing()
	}
	before := e.Snapshots.Status()
	if err := log.EndSegment(r.stale.segment); vfs.IsNoSpace(err) {
		return r.makeRoom(&before, err)
	} else if err != nil {
		return err
	}
	if e.Group() != nil {
		if e.Clock.NowMilli() < r.startMilli+2*markWaitMilli {
			return errWait
		}
		return r.beginReplacing() // a snapshot writes a record too
	}
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	tx.Tick()
	tx.End()
	if err := log.Sync(); err != nil || log.LiveSegment() > r.stale.segment {
		return err
	}
	return errWait
}

// makeRoom takes snapshots as long as they free disk space. Then it returns lack.
func (r *purge) makeRoom(st *snapshotter.Status, lack error) error {
	if e := r.e; !st.Running && st.Ended != r.ended {
		if r.failure(st) != nil || r.idleRuns == mostIdleRuns || !e.disk.SnapshotFreesLog() && !e.mover.FreesResults() {
			return lack
		}
		r.ended = st.Ended
		r.idleRuns++
	}
	return r.askForSnapshot()
}

func (r *purge) beginReplacing() error {
	r.ended, r.idleRuns, r.left, r.step = -1, 0, math.MaxInt64, r.replace
	return nil
}

// failure returns the error of a snapshot that the purge has waited for.
func (r *purge) failure(st *snapshotter.Status) error {
	if r.ended < 0 || errors.Is(st.LastErr, snapshotter.ErrCancelled) || r.e.Snapshots.OnlyBackupFails(st.LastErr) {
		return nil
	}
	return st.LastErr
}

// replace does step 3.
func (r *purge) replace() error {
	e := r.e
	if !r.requested && e.lendsAny(&r.stale) && e.Clock.NowMilli() < r.startMilli+lendWaitMilli {
		return errWait
	}
	if st := e.Snapshots.Status(); st.Ended != r.ended {
		if err := r.failure(&st); err != nil {
			return err
		}
		name, left, err := e.removeStale(&r.stale, r.spares)
		if err != nil || name == "" {
			r.step = r.finish
			return err
		}
		if r.idleRuns++; left < r.left {
			r.idleRuns = 0
		}
		if r.ended, r.left = st.Ended, left; r.idleRuns == mostIdleRuns {
			return fmt.Errorf("snapshots do not replace %s. Check that the disk has space, and that the audit file is written", name)
		}
	}
	return r.askForSnapshot()
}

// askForSnapshot makes one start, unless one runs, or has ended since the purge has looked at the files.
func (r *purge) askForSnapshot() error {
	r.e.Snapshots.AskIfIdle(cause.Purge, r.ended)
	return errWait
}

// spares tells whether the stale file of the newest save must stay, because its user may be about to copy it. Only a PURGE
// that came after the end of the save removes a young one. The directory is locked.
func (r *purge) spares(name string) bool {
	last, beganMilli := r.e.Snapshots.Saved.Last, r.e.beganMilli(name)
	if r.requested && (name != datadir.SnapshotName(last.ID) || last.PurgesAtEnd < r.requests) ||
		!r.requested && beganMilli <= r.startMilli-r.e.purgeWithinMilli()/2 {
		return false
	}
	if r.upToMilli = min(r.upToMilli, beganMilli); r.requested && last.PurgesAtBegin < r.requests {
		r.overlapping = name
	}
	return true
}

// finish does step 4.
func (r *purge) finish() error {
	r.step = nil
	if err := r.e.syncRemovals(); err != nil {
		return err
	}
	if err := r.e.keptFiles(&r.stale); err != nil {
		return err
	}
	r.e.purger.noted = true
	if err := r.e.writePurged(r.upToMilli); err != nil || r.overlapping == "" {
		return err
	}
	return fmt.Errorf("all other files are purged, but a SAVE or BGSAVE was already writing %s. Run PURGE again when that file is copied",
		path.Join(datadir.SnapshotDir, r.overlapping))
}
