package server

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/session"
)

// snapshots gives commands the engine's scheduler, and decides whether writes are refused after a failed snapshot.
type snapshots struct {
	eng      *engine.Engine
	instance *session.Instance

	ended    chan struct{} // holds one token after a snapshot ended
	loaded   atomic.Int64  // keys loaded from the snapshot at start
	refusing sync.Mutex    // held while WritesFail is decided
}

// init takes signal, which makes blocked commands check their conditions.
func (n *snapshots) init(c *session.Instance, signal func()) {
	n.eng, n.instance, n.ended = c.Engine, c, make(chan struct{}, 1)
	n.eng.Snapshots.OnEnd(func() {
		select {
		case n.ended <- struct{}{}:
		default:
		}
		n.updateWriteRefusal()
		signal()
	})
}

// updateWriteRefusal decides whether writes are refused because the last snapshot
// failed. A failed conversion is no reason, because new writes are safe without it.
func (n *snapshots) updateWriteRefusal() {
	n.refusing.Lock() // otherwise an older result could overwrite a newer one
	defer n.refusing.Unlock()
	t := n.instance.Tunables()
	st := n.eng.Snapshots.Status()
	stops := func(err error) bool { return failed(err) && !n.eng.Snapshots.OnlyBackupFails(err) }
	n.instance.WritesFail.Store(t.StopWritesOnError && len(t.Checkpoint.Save) > 0 && (stops(st.LastErr) || stops(st.LastSaveErr)))
}

func (n *snapshots) Start(why cause.Cause) (number int64, err error) {
	if number, err = n.eng.Snapshots.Request(why); errors.Is(err, snapshotter.ErrRunning) {
		err = command.ErrSnapshotRunning
	}
	return number, err
}

func (n *snapshots) Schedule(why cause.Cause) (number int64) { return n.eng.Snapshots.Schedule(why) }
func (n *snapshots) Unschedule()                             { n.eng.Snapshots.Unschedule(cause.BgSave) }
func (n *snapshots) Cancel()                                 { n.eng.Snapshots.Cancel() }

func (n *snapshots) View() command.SnapshotView {
	return command.SnapshotView(n.eng.Snapshots.Status().View)
}

func (n *snapshots) Over(number int64) (over bool, err error) {
	if over, err = n.eng.Snapshots.Over(number); over {
		n.updateWriteRefusal() // the client that gets this result may write next
	}
	return over, err
}

func (n *snapshots) Purged(request int64) (over bool, err error) {
	st := n.eng.Purge.Status()
	return st.Served >= request, st.LastErr
}

// addStats fills in the snapshot section of INFO.
func (n *snapshots) addStats(out *command.SnapshotStats) {
	now := n.eng.Snapshots.Status()
	out.SnapshotView = command.SnapshotView(now.View)
	out.Rewrites, out.Results = now.Rewrites, command.ResultStats(n.eng.ResultStatus())
	out.LastOK = !failed(now.LastErr) && !failed(now.LastSaveErr)
	if !out.LastOK {
		out.Failures = max(now.Ended-now.LastGood, 1)
	}
	purge := n.eng.Purge.Status()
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
func failed(err error) bool { return err != nil && !errors.Is(err, snapshotter.ErrCancelled) }
