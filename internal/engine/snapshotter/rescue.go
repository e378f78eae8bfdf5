package snapshotter

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// While the data directory is gone, SAVE and a stop write a rescue file into a new directory at its path. It is a
// snapshot with all values, and no manifest names it. So the store stays as it is, and a start refuses that directory
// until the file is restored.

// omission says which results a rescue file leaves out to fit on its disk. Their keys get placeholders, so their
// operations do not run again (I15). Open and erased records, and all other values, stay whole.
type omission uint8

const (
	omitNothing      omission = iota
	omitOutsideInbox          // the inbox's results are its webhooks, which no sender retries
	omitAll
)

// rescue is what a run knows about one attempt at its rescue file.
type rescue struct {
	exits    bool // see StartRescue
	cache    *results.Cache
	omission omission
	omitted  int64 // records
	lost     int64 // records that could not be read
}

// RescueBytes estimates the size of a rescue file with all results, and rather errs on the high side. It takes no lock.
func RescueBytes(store *shard.Store) int64 {
	const framingBytes = 1 << 20
	// A short entry is larger in the file than in memory.
	return store.Memory().UnpackedBytes()/4*5 + store.Placement().OnDiskBytes + framingBytes
}

// StartRescue is Start for the rescue file of a stop. exits says that the process exits even if the rescue fails. Only then
// may the file omit results.
func (s *Scheduler) StartRescue(exits bool) (number int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start(cause.Shutdown, false, &rescue{exits: exits})
}

// saveOrRescue is the first step of SAVE. The command cannot choose, because an event loop must not wait for the disk.
func (r *run) saveOrRescue() error {
	if !r.o.NeedsRescue() {
		return r.begin()
	}
	r.rescue = &rescue{}
	return r.writeRescue()
}

// writeRescue does all steps of a rescue.
func (r *run) writeRescue() error {
	fsys, dir := r.o.UnguardedFS, r.o.RescueDir()
	if err := checkRescueDir(fsys, dir); err != nil {
		return err
	}
	r.s.mu.Lock() // INFO reads the plan
	r.checkpoint = false
	r.s.mu.Unlock()
	r.id, r.needed = 1, r.logFrom
	// The marker comes first, because a supervisor may kill a process whose stop takes long or is refused.
	if r.cause != cause.Save && datadir.LacksRescue(fsys, dir) {
		r.s.owesMarker.Store(datadir.MarkRescueFailed(fsys, dir) != nil)
	}
	if err := r.writeWhatFits(dir); err != nil {
		return r.explainRescue(dir, err)
	}
	r.s.owesMarker.Store(false)
	if err := datadir.UnmarkRescueFailed(fsys, dir); err != nil {
		r.o.Warnf("The rescue has succeeded, so remove its marker file by hand: %v", err)
	}
	r.logRescue(path.Join(dir, datadir.RescueName))
	return nil
}

// RetryRescueMarker tries again for a marker that a failed rescue could not create. A full XFS refuses even an empty file,
// so call it when the store's files are closed: only then do the removed ones give back their space.
func (s *Scheduler) RetryRescueMarker() {
	if !s.owesMarker.Load() {
		return
	}
	fsys, dir := s.o.UnguardedFS, s.o.RescueDir()
	if kind, _ := datadir.Identify(fsys, dir); kind != datadir.Empty { // after an error it is Empty, and the marker is worth a try
		return
	}
	if err := datadir.MarkRescueFailed(fsys, dir); err != nil {
		s.o.Warnf("The next start can serve an empty store, because the failed rescue could not leave its marker: %v. Restore a backup first", err)
	}
}

// writeWhatFits leaves out results only if the process exits anyway. Such a file never replaces an earlier one, which may
// have the only copy of these results.
func (r *run) writeWhatFits(dir string) error {
	for omit := omitNothing; ; omit++ {
		r.rescue = &rescue{exits: r.rescue.exits, cache: r.o.Results.NewCache(), omission: omit}
		err := vfs.Replace(r.o.UnguardedFS, path.Join(dir, datadir.RescueName), r.fillRescue)
		if !vfs.IsNoSpace(err) || !r.rescue.exits || omit == omitAll || !datadir.LacksRescue(r.o.UnguardedFS, dir) {
			return err
		}
		r.o.Warnf("The rescue file does not fit on the disk. Trying again with fewer results")
		r.forgetWalk()
	}
}

// fillRescue does steps 2 to 5, without the rename.
func (r *run) fillRescue(f vfs.File) (err error) {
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
}

// forgetWalk lets beginWalk start anew.
func (r *run) forgetWalk() {
	if r.walk != nil {
		r.walk.Close()
		r.tail.Close()
	}
	r.walk, r.tail, r.entries, r.pieces = nil, nil, entries{}, 0
}

// explainRescue adds to the error of a rescue what the operator can still do.
func (r *run) explainRescue(dir string, err error) error {
	if vfs.IsNoSpace(err) {
		err = fmt.Errorf("%w. A rescue needs about %d bytes", err, RescueBytes(r.o.Store))
	}
	switch {
	case !r.rescue.exits:
		return err
	case datadir.LacksRescue(r.o.UnguardedFS, dir):
		return fmt.Errorf("%w. Nothing is saved, so restore a backup. See docs/operating/restore.md", err)
	}
	return fmt.Errorf("%w. The earlier %s stays, but it lacks all writes since it was saved. See docs/operating/rescue.md", err, datadir.RescueName)
}

// logRescue says what the finished file has.
func (r *run) logRescue(name string) {
	r.o.Warnf("%s has all %d keys. When the server has stopped, give this file to %s restore", name, r.info.Keys, progname.Server())
	const lacks = "%s lacks the results of %d operations, which %s. Their keys answer BADRECORD after a restore, " +
		"so they do not run twice. Keep your earlier backups, and give them to restore with --results-from"
	if r.rescue.lost > 0 {
		r.o.Warnf(lacks, name, r.rescue.lost, "were in the lost directory")
	}
	if r.rescue.omitted > 0 {
		r.o.Warnf(lacks, name, r.rescue.omitted, "did not fit on the disk")
	}
	if r.rescue.omission == omitAll {
		r.o.Warnf("%s also lacks the bodies of the inbox's webhooks", name)
	}
}

// checkRescueDir returns an error unless dir is a directory without a store.
func checkRescueDir(fsys vfs.FS, dir string) error {
	if _, err := fsys.List(dir); err != nil {
		return fmt.Errorf("%w, and a save needs an empty directory in its place: %v. %s", vfs.ErrGone, err, alarm.DirectoryGoneAdvice)
	}
	found, err := datadir.HasStore(fsys, dir)
	if found {
		return fmt.Errorf("%w, and a save needs an empty directory in its place, but %s has a store. %s", vfs.ErrGone, dir, alarm.DirectoryGoneAdvice)
	}
	return err
}

// omits tells whether this attempt leaves out the result of key.
func (c *rescue) omits(key []byte) bool {
	return c.omission == omitAll || c.omission == omitOutsideInbox && !bytes.HasPrefix(key, []byte(subject.InboxKeyPrefix))
}

// standIn returns the placeholder for a completed record, or nil if that would save no space.
func (c *rescue) standIn(kind results.Kind, recordBytes int) []byte {
	placeholder := results.Placeholder(kind)
	if kind == results.None || recordBytes <= len(placeholder) {
		return nil
	}
	c.omitted++
	return placeholder
}

// shorten returns what the file gets for a record. An erased one stays whole, or restore --results-from would bring its
// data back.
func (c *rescue) shorten(key, record []byte) []byte {
	if !c.omits(key) {
		return record
	}
	if r, err := claim.Decode(record); err == nil && r.IsErased() {
		return record
	}
	if placeholder := c.standIn(results.Summarize(key, record, math.MaxInt64).Kind, len(record)); placeholder != nil {
		return placeholder
	}
	return record
}

// read returns a record, or a placeholder if it is lost or left out. Its key must stay, or its operation would run again (I15).
func (c *rescue) read(ref results.Ref, key []byte) ([]byte, error) {
	if mayBeErased := ref.Kind == results.Dedup && ref.ValueBytes <= claim.MaxErasedBytes; c.omits(key) && !mayBeErased {
		if placeholder := c.standIn(ref.Kind, int(ref.ValueBytes)); placeholder != nil {
			return placeholder, nil
		}
	}
	value, err := c.cache.Read(ref, key)
	if failed := (*results.Error)(nil); errors.As(err, &failed) && (failed.Damaged || errors.Is(err, vfs.ErrGone) || errors.Is(err, syscall.EIO)) {
		c.lost++
		return results.Placeholder(ref.Kind), nil
	}
	return c.shorten(key, value), err
}
