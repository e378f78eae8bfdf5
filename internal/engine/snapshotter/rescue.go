package snapshotter

import (
	"errors"
	"fmt"
	"path"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// While the data directory is gone, SAVE and a final snapshot write a rescue file into a new directory at its path. It is a
// snapshot with all values, and no manifest names it. So the store stays as it is, and a start refuses that directory
// until the file is restored.

// rescueName is the name of that file, directly in the directory.
const rescueName = "rescue" + datadir.SnapshotSuffix

// rescue is what a run knows about its rescue file.
type rescue struct {
	cache *results.Cache
	lost  int64 // records that could not be read
}

// writeRescue does all steps of such a run.
func (r *run) writeRescue() error {
	dir := r.o.RescueDir()
	if err := r.mayRescue(dir); err != nil {
		return err
	}
	r.s.mu.Lock() // INFO reads the plan
	r.checkpoint = false
	r.s.mu.Unlock()
	r.rescue, r.id, r.needed = &rescue{cache: r.o.Results.NewCache()}, 1, r.logFrom
	name := path.Join(dir, rescueName)
	err := vfs.Replace(r.o.UnguardedFS, name, func(f vfs.File) (err error) {
		for r.beginWalk(f); r.step != nil; r.pace() {
			if r.cancelled.Load() {
				return ErrCancelled
			}
			if err := r.step(); err != nil {
				return err
			}
		}
		r.info, err = r.w.Finish(r.lastT, r.fence)
		return err
	})
	if err != nil {
		return err
	}
	r.o.Warnf("%s has all %d keys. When the server has stopped, give this file to %s restore", name, r.info.Keys, progname.Server())
	if lost := r.rescue.lost; lost > 0 {
		r.o.Warnf("%s lacks the results of %d operations, which were in the lost directory. Their keys answer BADRECORD after a restore, "+
			"so they do not run twice. Keep your earlier backups", name, lost)
	}
	return nil
}

// mayRescue returns an error unless the snapshot is for SAVE or a shutdown, and dir is a directory without a store. A node
// that leaves its data to other voters writes nothing, because it must start again with an empty directory.
func (r *run) mayRescue(dir string) error {
	if g := r.o.Journal.Group(); r.cause != cause.Save && r.cause != cause.Shutdown || g != nil && !g.OnlyVoter() {
		return vfs.ErrGone
	}
	fsys := r.o.UnguardedFS
	if _, err := fsys.List(dir); err != nil {
		return fmt.Errorf("%w, and a save needs an empty directory in its place: %v. %s", vfs.ErrGone, err, alarm.DirectoryGoneAdvice)
	}
	found, err := datadir.HasStore(fsys, dir)
	if found {
		return fmt.Errorf("%w, and a save needs an empty directory in its place, but %s has a store. %s", vfs.ErrGone, dir, alarm.DirectoryGoneAdvice)
	}
	return err
}

// read returns a record, or a placeholder if it is lost. Its key must stay, or its operation would run again (I15).
func (c *rescue) read(ref results.Ref, key []byte) ([]byte, error) {
	value, err := c.cache.Read(ref, key)
	if failed := (*results.Error)(nil); errors.As(err, &failed) && (failed.Damaged || errors.Is(err, vfs.ErrGone) || errors.Is(err, syscall.EIO)) {
		c.lost++
		return results.Placeholder(ref.Kind), nil
	}
	return value, err
}
