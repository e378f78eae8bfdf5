package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// publish does step 6. The new manifest names the new snapshot, the one before it, and
// the segments that the older one needs.
//
// If this fails, either the old manifest still applies, or we cannot tell which one does.
// Then nothing may be removed, because the next start may find either. Both are true of
// the files. A store with a log then stops (I8): the kernel could not write a directory,
// and may have forgotten that it had to, so a later success would prove nothing. A store
// without a log continues, because its data is only in memory, but removes no more files.
func (r *run) publish() error {
	e := r.e
	ref := datadir.SnapshotRef{ID: r.id, LastLSN: r.info.LastLSN, SizeBytes: r.info.SizeBytes, Checkpoint: r.checkpoint}
	g := e.journal.Group()
	if r.needed = ref.LastLSN + 1; g != nil {
		r.ends.LastT, r.ends.MarkT, r.ends.ID, r.ends.SizeBytes = r.info.LastT, r.markT, r.id, r.info.SizeBytes
		var err error
		if r.needed, err = g.PositionAfter(r.ends.Point); err != nil {
			return err
		}
		ref.Entry = &datadir.Entry{r.ends, r.needed}
	}
	e.files.Lock()
	defer e.files.Unlock()
	m := datadir.Manifest{FirstSegment: e.manifest.FirstSegment, ReachLSN: r.last, ReachT: r.info.LastT, Identity: e.manifest.Identity}
	m.Snapshots = []datadir.SnapshotRef{ref}
	var before *datadir.SnapshotRef
	if old := e.manifest.Snapshots; len(old) > 0 {
		if before = &old[0]; g != nil && before.Entry.Index > ref.Entry.Index {
			return ErrSnapshotCancelled // a newer one has come from another node
		}
		if g != nil && e.auditNeeds(&e.manifest) || g != nil && g.Mending() || before.ID == e.damaged.ID || r.keepsOffer(old) {
			before = &old[len(old)-1] // see storelog/audit.go and mend.go. A damaged snapshot is no reserve
		}
		if before.ID != e.damaged.ID || e.auditNeeds(&e.manifest) {
			m.Snapshots = append(m.Snapshots, *before)
		}
	}
	if log := e.journal.Log(); log != nil {
		m.LogID = log.ID()
		if g != nil {
			m.ReachLSN = 0 // the log has its own numbers
		}
		m.ReachLSN = max(m.ReachLSN, log.Synced())
		if before != nil {
			m.FirstSegment = max(m.FirstSegment, log.SegmentFor(e.neededAfter(before)))
		}
	} else {
		// This store writes no log. So if there is an old one, it must never be replayed
		// after this snapshot.
		segments, err := wal.Segments(e.opts.FS, e.walDir())
		if err != nil {
			return err
		}
		if n := len(segments); n > 0 {
			m.FirstSegment = max(m.FirstSegment, segments[n-1]+1)
		}
	}
	if err := m.Write(e.opts.FS, e.opts.Dir); err != nil {
		if uncertain := (*datadir.UncertainError)(nil); errors.As(err, &uncertain) {
			e.distrustDir(err)
		}
		return err
	}
	e.manifest, r.published, r.ref = m, true, ref
	if e.saved.logBytes += r.logBytes; !r.checkpoint {
		e.noteFile(r.id, r.cause, r.purgesAtBegin)
	}
	r.step = r.adopt
	if g == nil {
		return nil
	}
	if e.damaged.ID != 0 && !m.Names(e.damaged.ID) {
		e.bad, e.damaged = append(e.bad, e.damaged.Name()), datadir.SnapshotRef{}
	}
	g.Offer(e.offerOf(ref))
	if before == nil {
		return nil
	}
	return g.Release(before.Entry.Point)
}

// neededAfter returns the first record of the log that a start with this snapshot reads, or that
// the audit file still lacks (I13).
func (e *Engine) neededAfter(s *datadir.SnapshotRef) journal.LSN {
	if s.Entry != nil {
		return s.Entry.Position
	}
	return e.journal.KeepFrom(s.LastLSN + 1)
}

// auditNeeds tells whether the audit file still needs records that are in the newest snapshot of m.
func (e *Engine) auditNeeds(m *datadir.Manifest) bool {
	return len(m.Snapshots) > 0 && e.journal.AuditLacks(m.Snapshots[0].LastLSN)
}

// distrustDir handles an error after which we cannot tell what the data directory will
// contain after a power cut.
func (e *Engine) distrustDir(err error) {
	e.keepAll = true
	e.journal.Fail(fmt.Errorf("the data directory %s is in an unknown state: %w", e.opts.Dir, err))
}

// removeSegments does step 7 for the log, and removeSnapshots for the snapshots. Errors
// here do not affect the new snapshot. Files that stay are removed after the next
// snapshot or at the next start.
func (r *run) removeSegments() error {
	r.e.files.Lock()
	defer r.e.files.Unlock()
	r.step = r.removeSnapshots
	r.e.removeOldSegments()
	return nil
}

func (r *run) removeSnapshots() error {
	r.e.files.Lock()
	defer r.e.files.Unlock()
	r.step = nil
	if err := r.e.keepBad(); err != nil {
		r.e.opts.Warnf("A damaged snapshot could not be renamed. The next snapshot tries again: %v", err)
		return nil
	}
	r.e.removeOldSnapshots()
	r.removedFiles = r.e.removeUnusedResults(&r.e.manifest)
	return nil
}

// removeOldSegments removes the segments that the manifest on disk no longer needs.
func (e *Engine) removeOldSegments() {
	if e.keepAll {
		return
	}
	var removed int
	var err error
	if log := e.journal.Log(); log != nil {
		removed, err = log.RemoveBefore(e.manifest.FirstSegment)
	} else {
		removed, err = wal.RemoveSegments(e.opts.FS, e.walDir(), e.manifest.FirstSegment)
	}
	if removed > 0 {
		e.opts.Logf("Log: removed %d old files, whose records are in both snapshots", removed)
	}
	if err != nil {
		e.opts.Warnf("Old files of the log could not be removed. The next snapshot tries again: %v", err)
	}
}

// removeOldSnapshots removes the snapshots, finished or not, that the manifest on disk does not name and nobody has pinned.
func (e *Engine) removeOldSnapshots() {
	if e.keepAll {
		return
	}
	names := e.oldSnapshots()
	kept, pinned := e.keptCopy(names), e.pinned()
	e.removeSnapshotFiles(names, func(name string, id uint64, rest string) bool {
		return (rest == "" || rest == vfs.TempSuffix) && name != kept && !e.manifest.NamesFile(name) && !pinned(name, id)
	})
}

// pinned returns a function that tells whether a file is being written, converted or fetched. A pinned checkpoint keeps its
// result files (usedResults). Engine.files is held.
func (e *Engine) pinned() func(name string, id uint64) bool {
	var ids []uint64
	if g := e.journal.Group(); g == nil || g.MayInstall(e.fetched) {
		ids = append(ids, e.fetched.ID)
	}
	r, c := e.snap.active()
	if r != nil {
		ids = append(ids, r.id)
	}
	if c != nil {
		ids = append(ids, c.from.ID)
	}
	return func(name string, id uint64) bool {
		return slices.Contains(ids, id) || strings.HasSuffix(name, datadir.CheckpointSuffix) && e.isLent(id)
	}
}

// removeUnfinished removes unfinished files. A start does this before it writes
// anything, because they may be what fills the disk.
func (e *Engine) removeUnfinished() {
	e.removeSnapshotFiles(e.oldSnapshots(), func(_ string, _ uint64, rest string) bool { return rest == vfs.TempSuffix })
	e.removeUnfetched()
}

// oldSnapshots is listSnapshots for a removal.
func (e *Engine) oldSnapshots() []string {
	names, err := e.listSnapshots()
	if err != nil {
		e.opts.Warnf("Old snapshots could not be listed. The next snapshot tries again: %v", err)
		return nil
	}
	return names
}

// removeSnapshotFiles removes those of names for which the function which returns true. It
// also gets the snapshot's number and the rest of the file name.
func (e *Engine) removeSnapshotFiles(names []string, which func(name string, id uint64, rest string) bool) {
	for _, name := range names {
		if id, rest, ok := datadir.ParseSnapshotName(name); !ok || !which(name, id, rest) {
			continue
		}
		if err := e.opts.FS.Remove(path.Join(e.snapshotDir(), name)); err != nil {
			e.opts.Warnf("An old snapshot could not be removed. The next snapshot tries again: %v", err)
		}
	}
}

// listSnapshots returns the names in the directory of snapshots, or none if it does not
// exist.
func (e *Engine) listSnapshots() ([]string, error) {
	names, err := e.opts.FS.List(e.snapshotDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// nextSnapshot returns a number that no file has, not even an unfinished or damaged one.
func (e *Engine) nextSnapshot() (uint64, error) {
	names, err := e.listSnapshots()
	if err != nil {
		return 0, err
	}
	id := uint64(0)
	for _, s := range e.manifest.Snapshots {
		id = max(id, s.ID)
	}
	for _, name := range names {
		if n, _, ok := datadir.ParseSnapshotName(name); ok {
			id = max(id, n)
		}
	}
	if node := e.manifest.Identity.Node; node != 0 {
		// Nodes send each other their snapshots, so no two may give the same number.
		return (id>>16+1)<<16 | node&0xffff, nil
	}
	return id + 1, nil
}

// prepareDir prepares the directory for a snapshot. Without a log, this may be the first
// write to it.
func (e *Engine) prepareDir() error {
	if e.opts.FS == nil || e.opts.Dir == "" {
		return errors.New("there is no data directory")
	}
	if e.lock == nil {
		if err := e.claim(); err != nil {
			return err
		}
		// The directory was empty when this process started.
		if err := e.refuseStranger(); err != nil {
			return err
		}
	}
	if !e.hasManifest {
		// Without a manifest, a snapshot left by a crash would look like the rest of a
		// store that lost its manifest.
		if err := e.manifest.Write(e.opts.FS, e.opts.Dir); err != nil {
			return err
		}
		e.hasManifest = true
	}
	if err := e.keepBad(); err != nil {
		return err
	}
	return e.opts.FS.MkdirAll(e.snapshotDir())
}

// refuseStranger returns an error if another server has used the directory since it was
// found empty.
func (e *Engine) refuseStranger() error {
	found, err := datadir.HasStore(e.opts.FS, e.opts.Dir)
	if err == nil && found {
		err = fmt.Errorf("data directory %s: another server has written to it since this one started; give each server its own --dir", e.opts.Dir)
	}
	if err != nil {
		err = errors.Join(err, e.lock.Close())
		e.lock = nil
	}
	return err
}

// keepBad renames damaged snapshots, so that they are not removed.
func (e *Engine) keepBad() error {
	for ; len(e.bad) > 0; e.bad = e.bad[1:] {
		names, err := e.listSnapshots()
		if err != nil {
			return err
		}
		name := e.bad[0]
		if !slices.Contains(names, name) {
			continue
		}
		to := name + datadir.BadSuffix
		for i := 1; slices.Contains(names, to); i++ {
			to = fmt.Sprintf("%s%s-%d", name, datadir.BadSuffix, i)
		}
		dir := e.snapshotDir()
		if err := e.opts.FS.Rename(path.Join(dir, name), path.Join(dir, to)); err != nil {
			return err
		}
		if err := e.opts.FS.SyncDir(dir); err != nil {
			return err
		}
		e.opts.Warnf("The damaged snapshot is kept as %s. Delete it when you no longer need it",
			path.Join(dir, to))
	}
	return nil
}
