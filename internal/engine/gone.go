package engine

import (
	"fmt"
	"time"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
)

// If somebody removes or replaces the data directory, the log goes on in a file that no start would find. A node then
// fails if others vote too, because they have its data. A standalone store or the only voter may have the only copy. So it
// stays open, and changes nothing at its path until the log is back. Only a save may write there, see snapshotter/rescue.go.

// dirCheckNano is the time between two checks by Cron.
const dirCheckNano = int64(time.Second)

// DirGone tells whether the last CheckDir has failed. It takes no lock.
func (e *Engine) DirGone() bool {
	log := e.Log()
	return log != nil && log.Displaced()
}

// CheckDir returns vfs.ErrGone if the open log is no longer the file at its path, and logs each change. It may wait for the
// disk. Safe from any goroutine.
func (e *Engine) CheckDir() error {
	log := e.Log()
	if log == nil {
		return nil
	}
	gone := log.CheckPlace()
	switch changed := e.loggedGone.Swap(gone) != gone; {
	case gone && !e.commitsAlone():
		e.journal.Fail(fmt.Errorf("%s: %w", e.opts.Dir, vfs.ErrGone))
	case !changed:
	case !gone:
		e.opts.Warnf("The data directory %s is back, and writes are accepted again", e.opts.Dir)
	default:
		e.opts.Warnf("The data directory %s was removed or replaced: the open log is no longer there. New writes are refused. "+
			"A rescue needs about %d bytes of disk space. %s", e.opts.Dir, snapshotter.RescueBytes(e.Store), alarm.DirectoryGoneAdvice)
	}
	if gone {
		return vfs.ErrGone
	}
	return nil
}

// NeedsRescue tells whether this process may have the only copy of the data, because the directory is gone. Like CheckDir,
// it may wait for the disk.
func (e *Engine) NeedsRescue() bool { return e.commitsAlone() && e.CheckDir() != nil }

// commitsAlone tells whether a write can be acknowledged before any other node has it.
func (e *Engine) commitsAlone() bool {
	return e.opts.Cluster == nil || e.Group() != nil && e.Group().OnlyVoter()
}

// watchDir is the part of Cron that calls CheckDir.
func (e *Engine) watchDir() {
	if nowNano := e.Clock.MonoNano(); nowNano-e.dirCheckedNano.Load() >= dirCheckNano {
		e.dirCheckedNano.Store(nowNano)
		e.do(&e.watching, func() { _ = e.CheckDir() }) // DirGone has the answer
	}
}
