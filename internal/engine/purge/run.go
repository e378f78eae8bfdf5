package purge

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
)

// A purge, step by step:
//
//  1. A node waits until it has all that was committed at the beginning. Then expiry must visit every key.
//  2. It lists the stale files (stale.go), and ends the live segment of the log.
//  3. It takes snapshots until the stale files are gone. Usually two do: the store keeps the one before the newest.
//  4. It waits until the removed files are freed, syncs the directories, and notes its time.

// run is one purge.
type run struct {
	p          *Purger
	o          *Options
	fetches    int64 // of the purger at the beginning
	requests   int64
	requested  bool // by PURGE
	startMilli int64
	upToMilli  int64        // startMilli, unless the node is behind, or the file of a save is spared
	step       func() error // nil when it is done

	markedMilli  int64 // the last mark that it has seen
	untilMilli   int64 // it waits for the next mark until this T
	behind       bool  // that mark has not come
	expiryRounds int64

	stale       staleFiles
	spared      string // the path of a save's file
	overlapping bool   // that save began before PURGE
	awaited     int64  // the snapshot that ran before step 2
	ended       int64  // the last snapshot after which it has looked at the files
	left        int64  // what was left then, see staleFiles.remove
	idleRuns    int    // consecutive snapshots that have removed nothing

	freed func() bool // from vfs.Freer.Drain
}

const (
	// markWaitMilli is how long a node waits for the next mark. Without a leader or on a full disk, none comes.
	markWaitMilli = 3 * shard.MarkMilli
	mostIdleRuns  = 4
	// lendWaitMilli is how long an automatic purge lets other nodes fetch stale files. Then they have to begin again.
	lendWaitMilli = 3600_000
)

// errWait is the result of a step that must be repeated later.
var errWait = errors.New("the purge waits")

func newRun(p *Purger, nowMilli, fetches, requests int64, requested bool) *run {
	r := &run{p: p, o: &p.o, fetches: fetches, requests: requests, requested: requested, startMilli: nowMilli, upToMilli: nowMilli,
		untilMilli: nowMilli + markWaitMilli}
	r.step = r.begin
	return r
}

func (r *run) begin() error {
	if !hasStore(r.o.Dir) {
		r.step = nil
		return r.p.notePurged(r, nil)
	}
	r.o.Logf("Purge started")
	r.o.Mover.ForgetStale() // of a purge that a fetch has ended
	r.p.hurries.Store(false)
	if r.step = r.awaitMark; r.requested {
		r.p.noteRequest()
	}
	return nil
}

// awaitMark begins step 1. A node that follows knows only of what was erased or has expired at the last mark. It waits as
// long as it is catching up. Without marks it goes on, so that it removes at least the older data.
func (r *run) awaitMark() error {
	if g := r.o.Journal.Group(); g != nil {
		nowMilli, markedMilli := r.o.Clock.NowMilli(), r.o.Store.MarkedMilli()
		fetches := g.Fetching() || g.Repairing()
		if markedMilli > r.markedMilli || fetches {
			r.markedMilli, r.untilMilli = markedMilli, nowMilli+markWaitMilli
		}
		if fetches || markedMilli < r.startMilli && nowMilli < r.untilMilli {
			return errWait
		}
		if r.behind = markedMilli < r.startMilli && !(g.Leads() && g.Leased(r.o.Clock.MonoNano())); r.behind {
			r.upToMilli = markedMilli
		}
	}
	r.expiryRounds, r.step = r.o.Store.ExpiryRounds()+2, r.list // the running round has passed some keys already
	r.p.hurries.Store(true)
	return nil
}

// list begins step 2. It lets a running save finish, because its file may have to be spared.
func (r *run) list() (err error) {
	if r.o.Store.ExpiryRounds() < r.expiryRounds {
		return errWait
	}
	r.p.hurries.Store(false)
	st := r.o.Snapshots.Status()
	if r.awaited = cmp.Or(r.awaited, st.Started); st.Ended < r.awaited {
		return errWait
	}
	if r.stale, err = listStale(r.o); err != nil {
		return err
	}
	r.ended, r.untilMilli, r.step = -1, r.o.Clock.NowMilli()+markWaitMilli, r.endSegment
	return nil
}

// endSegment makes the log continue in a new segment. That takes a record, which in a cluster is the next mark.
func (r *run) endSegment() error {
	o, log := r.o, r.o.Journal.Log()
	if log == nil {
		return r.beginReplacing()
	}
	before := o.Snapshots.Status()
	workBytes := o.Disk.WorkBytes(o.Results.LargestCopyBytes(o.Store.LiveBytes(), r.stale.results))
	err := log.EndSegment(r.stale.segment, workBytes, o.Journal.QueuedBytes)
	switch {
	case log.LiveSegment() > r.stale.segment:
		return r.beginReplacing()
	case vfs.IsNoSpace(err):
		return r.freeSpace(&before, err)
	case err != nil:
		return err
	case o.Journal.Group() != nil && o.Clock.NowMilli() < r.untilMilli:
		return errWait
	case o.Journal.Group() != nil:
		return r.beginReplacing() // a snapshot writes a record too
	}
	tx := o.Store.NewTx()
	tx.Begin(o.Clock.NowMilli(), 0)
	tx.Tick()
	tx.End()
	if err := log.Sync(); err != nil || log.LiveSegment() > r.stale.segment {
		return err
	}
	return errWait
}

// freeSpace takes snapshots as long as they may free disk space. Then it returns lack.
func (r *run) freeSpace(st *snapshotter.Status, lack error) error {
	if o := r.o; !st.Running && st.Ended != r.ended {
		helps := o.Disk.SnapshotFreesLog() || o.Mover.FreesResults() || o.Journal.SpaceErr() == nil && r.snapshotErr() == nil
		if r.failure(st) != nil || r.idleRuns == mostIdleRuns || !helps {
			return fmt.Errorf("%w. Free some disk space", lack)
		}
		r.ended = st.Ended
		r.idleRuns++
	}
	return r.askForSnapshot()
}

// snapshotErr returns why the purge must not ask for a snapshot, or nil.
func (r *run) snapshotErr() error { return r.o.Disk.UpkeepErr(r.o.Snapshots.Saved.SizeBytes()) }

func (r *run) beginReplacing() error {
	r.ended, r.idleRuns, r.left, r.step = -1, 0, math.MaxInt64, r.replace
	return nil
}

// failure returns the error of a snapshot that the purge has waited for.
func (r *run) failure(st *snapshotter.Status) error {
	if r.ended < 0 || errors.Is(st.LastErr, snapshotter.ErrCancelled) || r.o.Snapshots.OnlyBackupFails(st.LastErr) {
		return nil
	}
	return st.LastErr
}

// replace does step 3.
func (r *run) replace() error {
	if !r.requested && r.stale.isLent() && r.o.Clock.NowMilli() < r.startMilli+lendWaitMilli {
		return errWait
	}
	if st := r.o.Snapshots.Status(); st.Ended != r.ended {
		if err := r.failure(&st); err != nil {
			return err
		}
		name, left, err := r.stale.remove(r.spares)
		if err != nil || name == "" {
			r.step = r.awaitFreeing
			return err
		}
		if r.idleRuns++; left < r.left {
			r.idleRuns = 0
		}
		if r.ended, r.left = st.Ended, left; r.idleRuns == mostIdleRuns {
			return r.errStays(name)
		}
		if err := r.snapshotErr(); err != nil && !st.Running {
			return fmt.Errorf("%w. Free some disk space", err)
		}
	}
	return r.askForSnapshot()
}

// errStays is the error for a stale file that snapshots do not replace.
func (r *run) errStays(name string) error {
	r.o.Dir.Lock()
	defer r.o.Dir.Unlock()
	if why := r.o.Dir.HeldFor(name); why != "" {
		name += ", which stays because " + why
	}
	return fmt.Errorf("snapshots do not replace %s. Check that the disk has space, and that the audit file is written", name)
}

// askForSnapshot makes one start, unless one runs, or has ended since the purge has looked at the files.
func (r *run) askForSnapshot() error {
	r.o.Snapshots.AskIfIdle(cause.Purge, r.ended)
	return errWait
}

// spares tells whether the stale file of the newest save must stay, because its user may be about to copy it. Only a PURGE
// that came after the end of the save removes a young one. The directory is locked.
func (r *run) spares(name string) bool {
	last, beganMilli := r.o.Snapshots.Saved.Last, beganMilli(r.o.Dir, name)
	if r.requested && (name != datadir.SnapshotName(last.ID) || last.PurgesAtEnd < r.requests) ||
		!r.requested && beganMilli <= r.startMilli-r.p.withinMilli()/2 {
		return false
	}
	r.upToMilli, r.spared = min(r.upToMilli, beganMilli), path.Join(datadir.SnapshotDir, name)
	r.overlapping = r.requested && last.PurgesAtBegin < r.requests
	return true
}

// awaitFreeing begins step 4. A file in the queue of free-files-slowly still has its data. The purge does not close such
// files at once, because each daily purge would then stall commits.
func (r *run) awaitFreeing() error {
	if r.o.Freer != nil && r.freed == nil {
		r.freed = r.o.Freer.Drain()
	}
	if r.freed != nil && !r.freed() {
		return errWait
	}
	return r.finish()
}

// finish ends step 4.
func (r *run) finish() error {
	r.step = nil
	if err := syncRemovals(r.o.Dir); err != nil {
		return err
	}
	kept, err := r.stale.kept()
	if err != nil {
		return err
	}
	if len(kept) > 0 {
		err = fmt.Errorf("all other files are purged, but these are damaged, or were set aside after damage: %s. "+
			"Erase or delete the keys of a result file, and delete the others when you no longer need them", strings.Join(kept, ", "))
	}
	switch err = r.p.notePurged(r, err); {
	case err != nil:
		return err
	case r.behind:
		return errors.New("this node gets no new entries from a leader, so it may not know of all erasures. It purges again when it has caught up")
	case r.overlapping:
		return fmt.Errorf("all other files are purged, but a SAVE or BGSAVE was already writing %s. Run PURGE again when that file is copied", r.spared)
	}
	return nil
}
