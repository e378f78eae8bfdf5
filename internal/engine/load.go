package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/cpus"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// loadNewest loads the newest snapshot that is intact. If that is not the newest one, the
// log leads from the older one to the same state, so nothing is lost. Without any
// snapshot, the complete log does the same. If the log does not reach back far enough,
// the start fails (I9).
func (r *recovery) loadNewest() error {
	if r.e.opts.Log {
		r.e.files.Lock()              // a node may be fetching more
		r.e.removeUnusedResults(&r.m) // they may be what fills the disk
		r.e.files.Unlock()
	}
	if loaded, err := r.loadCheckpointBeforeSave(); loaded || err != nil {
		return err
	}
	var why error // why the newest snapshot was not loaded
	for i, ref := range r.m.Snapshots {
		if i > 0 && r.m.LogID == 0 {
			return fmt.Errorf("%w; the snapshot before it is older, and there is no log with the changes since then; "+
				"hapax-server repair can continue with the older one", why)
		}
		info, err := r.load(ref)
		if err == nil {
			r.loaded, r.info, r.older = &r.m.Snapshots[i], info, why
			if r.e.journal.Group() == nil { // not when a node loads again
				r.e.saved.last.id = ref.ID
			}
			return nil
		}
		name := ref.Name()
		if !replaceable(err) {
			return fmt.Errorf("snapshot %s: %w", path.Join(datadir.SnapshotDir, name), err)
		}
		r.e.opts.Warnf("The snapshot %s cannot be used: %s", path.Join(r.e.snapshotDir(), name), reason(err))
		r.bad = append(r.bad, name)
		r.e.Store.Reset()
		if why == nil {
			why = err
		}
	}
	if why != nil && r.m.Identity != (datadir.Identity{}) {
		// The log of a node always begins with a snapshot. Without it, the node would vote with less than it has promised.
		return errWithoutSnapshot(why)
	}
	if why != nil && (r.m.LogID == 0 || r.m.FirstSegment > 1) {
		return fmt.Errorf("%w; no other snapshot is complete and the log does not reach back to its first record. "+
			"Put a good copy of the file in its place, or restore a backup of it (hapax-server restore)", why)
	}
	r.older = why
	return nil
}

// loadCheckpointBeforeSave is for a directory in which an earlier release has run SAVE last. Its newest snapshot has all
// values, and loading that would write all result files a second time. The checkpoint before it and the log lead to the
// same store. If anything is wrong with them, it loads nothing.
func (r *recovery) loadCheckpointBeforeSave() (loaded bool, err error) {
	e, all := r.e, r.m.Snapshots
	if len(all) < 2 || all[0].Checkpoint || !all[1].Checkpoint || !e.mover.Moves() || !r.logReplaces(all[0]) {
		return false, nil
	}
	first := all[1].LastLSN + 1
	if all[1].Entry != nil {
		first = all[1].Entry.Position
	}
	if _, err := wal.Inspect(r.logOptions(first), func(*wal.Found) error { return nil }, nil); err != nil {
		return false, nil
	}
	switch info, err := r.load(all[1]); {
	case err == nil:
		r.loaded, r.info = &all[1], info
		e.snap.startSoon(CauseLoaded)
		return true, nil
	case errors.Is(err, ErrStopped):
		return false, err
	}
	e.Store.Reset()
	return false, nil
}

// replaceable tells whether an older snapshot may be loaded after one failed with err.
// This is so if the file is not what was written. If something other than the file is the
// reason, an older one would fail in the same way.
func replaceable(err error) bool {
	var damage *snapshot.DamageError
	var impossible *shard.LoadError
	var unfit *shard.ApplyError
	switch {
	case errors.As(err, new(*lostFiles)):
		return true
	case errors.As(err, new(*results.Error)): // the snapshot itself is intact
		return false
	case errors.As(err, &damage):
		return !damage.Newer
	case errors.As(err, &unfit):
		return unfit.LSN != 0 // a record does not fit; with LSN 0, the database does not exist
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || vfs.IsBusy(err) {
		return false
	}
	var file *fs.PathError // the file is missing or unreadable
	return errors.As(err, &impossible) || errors.As(err, &file)
}

// reason returns err without its advice, because the start may still succeed.
func reason(err error) string {
	if damage := (*snapshot.DamageError)(nil); errors.As(err, &damage) {
		return fmt.Sprintf("offset %d: %s", damage.Offset, damage.Reason)
	}
	return err.Error()
}

// load fills the empty store from one snapshot.
func (r *recovery) load(ref datadir.SnapshotRef) (info snapshot.Info, err error) {
	e := r.e
	startNano := e.Clock.MonoNano()
	name := path.Join(e.snapshotDir(), ref.Name())
	f, err := e.opts.FS.OpenRead(name)
	if err != nil {
		return info, err
	}
	defer f.Close() // only read from
	size, err := f.Size()
	if err != nil {
		return info, err
	}
	if size != ref.SizeBytes {
		return info, &snapshot.DamageError{File: name, Offset: min(size, ref.SizeBytes), Reason: fmt.Sprintf(
			"the file has %d bytes, but the manifest says %d", size, ref.SizeBytes)}
	}
	reader, err := snapshot.Open(f, name)
	if err != nil {
		return info, err
	}
	info = reader.Info()
	if err := ref.Check(name, info); err != nil {
		return info, err
	}
	if err := r.checkFiles(ref, reader.Files()); err != nil {
		return info, err
	}
	in := e.newIntake(info)
	if err = e.fill(reader, in); errors.As(err, new(intakeError)) {
		in.fail(err)
		e.Store.Reset()
		err = e.fill(reader, in)
	}
	if errors.Is(err, snapshot.ErrStopped) {
		err = ErrStopped
	}
	if err != nil {
		return info, err
	}
	info = reader.Info() // now with the exact number of keys
	e.Store.RaiseFence(info.Fence)
	if ref.Entry != nil {
		e.Store.Marked(ref.Entry.MarkT)
	}
	e.opts.Logf("Snapshot read in %d ms: %d keys from %s", (e.Clock.MonoNano()-startNano)/1e6, info.Keys, name)
	return info, nil
}

// fill passes a snapshot to the empty store.
func (e *Engine) fill(reader *snapshot.Reader, in *intake) error {
	info := reader.Info()
	sink := &loadSink{e: e, loader: e.Store.NewLoader(info.HashSecrets), intake: in, info: info}
	defer sink.loader.Close()
	sink.loader.Checkpoint = true // Entries lets through only the references of a checkpoint, and its own
	err := reader.Load(sink, snapshot.LoadOptions{
		Workers:  e.loadWorkers(),
		Progress: e.progress("snapshot", 0),
		Stopped:  e.stopping.Load,
	})
	in.end(err)
	return err
}

func (e *Engine) loadWorkers() int {
	switch {
	case e.opts.Inline:
		return 1
	case e.opts.LoadWorkers > 0:
		return e.opts.LoadWorkers
	}
	return cpus.Count()
}

// loadSink passes the contents of a snapshot to the store.
type loadSink struct {
	e      *Engine
	loader *shard.Loader
	intake *intake
	info   snapshot.Info
}

// Entries dates what has no time by the end of the snapshot. Older releases stored none, and a pending
// operation is at least so old.
func (s *loadSink) Entries(ops []op.Op) error {
	for i := range ops {
		if ops[i].TMilli == 0 {
			ops[i].TMilli = s.info.LastT
		}
		if ops[i].Type == results.EntryType && !s.info.Checkpoint {
			return &shard.LoadError{Why: fmt.Sprintf("key %.64q refers to a result file", ops[i].Key)} // (I15)
		}
	}
	if s.info.Checkpoint {
		s.intake.bringBack(ops)
	} else if err := s.intake.entries(ops, s.info.Fence); err != nil {
		return err
	}
	return s.loader.Insert(ops)
}

func (s *loadSink) Elements(o *op.Op) error { return s.loader.Add(o) }

func (s *loadSink) Taken(lsn journal.LSN, o *op.Op) error { return s.loader.Taken(lsn, o) }

func (s *loadSink) Pieces(pieces []snapshot.Piece) error {
	if err := s.intake.settle(); err != nil { // a record may edit a value
		return err
	}
	out := make([]shard.Piece, len(pieces))
	for i, p := range pieces {
		out[i] = shard.Piece{End: shard.Place(p.End), LSN: p.LSN}
	}
	return s.loader.Pieces(out)
}

func (s *loadSink) Library(o *op.Op) error { return s.e.Store.Apply(0, o) }

func (s *loadSink) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	o.TMilli = tMilli
	err := s.loader.Apply(lsn, o)
	if err == nil {
		s.intake.record(o, tMilli, nil)
	}
	return err
}
