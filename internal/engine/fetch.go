package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/engine/transfer"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A node fetches a snapshot under a temporary name, and checks it. With a checkpoint it fetches the result files too. They
// get new numbers, because this node has files of its own. Only when all are synced do they get their names: first the
// result files, then the snapshot (I15).

// Fetch copies the snapshot m from another node and reads it once, so that Install cannot fail
// because of its content.
func (h nodeHost) Fetch(from uint64, m replica.Meta) error {
	e := h.e
	if err := e.opts.FS.MkdirAll(e.snapshotDir()); err != nil {
		return err
	}
	d := &download{e: e, from: from, ref: refOf(m, 0)}
	e.dir.Lock()
	e.fetched = m
	own := e.dir.Manifest().Snapshots
	needed := len(own) > 0 && e.journal.AuditLacks(own[0].LastLSN)
	e.dir.Unlock()
	if needed && e.journal.AuditRefuses() {
		return storelog.ErrAuditBehind
	}
	if g := e.journal.Group(); needed || g != nil && g.Mending() && e.journal.AuditLacks(m.LSN) {
		return errors.New("this node first waits until its audit file has synced the lines for earlier records")
	}
	if err := e.makeRoomForFetch(&m); err != nil {
		return err
	}
	err := d.snapshot()
	if err == nil {
		err = d.rename()
	}
	if err == nil {
		return nil
	}
	e.dir.Lock()
	for _, name := range d.names {
		e.dir.Collect(datadir.Files(name + vfs.TempSuffix)) // err is the error to report
	}
	e.dir.Unlock()
	damage, failed := (*snapshot.DamageError)(nil), (*results.Error)(nil)
	if errors.As(err, &damage) && !damage.Newer || errors.As(err, &failed) && failed.Damaged { // its advice is for a server alone
		return fmt.Errorf("it has arrived damaged: %s. The leader replaces it if its own file is damaged", datadir.Reason(err))
	}
	return err
}

// makeRoomForFetch returns an error if the files of m do not fit on the disk. A node that is far behind removes its own result
// files if they are in the way, and others have all their records. Its keys stay. So if the fetch fails, it is like any
// node with damaged files, and no operation runs twice (I15).
func (e *Engine) makeRoomForFetch(m *replica.Meta) error {
	d, needBytes := e.disk.Budget(), m.SizeBytes+m.ResultBytes
	if needBytes <= d.GrantSnapshot(budget.Checkpoint) {
		return nil
	}
	lack := e.Snapshots.Saved.MakeSpace(d, budget.Checkpoint, needBytes)
	if lack == nil {
		return nil
	}
	ownBytes := e.results.RemovableBytes()
	if needBytes > d.Grant(budget.Checkpoint)+e.Snapshots.Saved.SizeBytes()+ownBytes {
		return fmt.Errorf("%w. Free some disk space", lack)
	}
	if !e.othersHaveAll(m) {
		return fmt.Errorf("%w. This node keeps its own result files, because they may be the only other copy. "+
			"Free some disk space, or start and repair all other nodes", lack)
	}
	e.opts.Warnf("This node removes its result files (%d MB), because the leader's do not fit beside them. "+
		"It is far behind, and the other nodes have all its records", ownBytes>>20)
	err := e.results.GiveUpAll()
	return cmp.Or(err, e.Snapshots.Saved.MakeSpace(e.disk.Budget(), budget.Checkpoint, needBytes))
}

// othersHaveAll tells whether a majority without this node has all that m has. If this node lacks the last entry of m,
// such a majority has committed it. It still has it if every voter answers, because a node that loses its files gets a new id.
func (e *Engine) othersHaveAll(m *replica.Meta) bool {
	g, ask := e.journal.Group(), e.opts.Cluster.SoundNodes
	if g == nil || ask == nil {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(m.Conf.GetVoters()), func(id uint64) bool { return id == g.ID() })
	sound := ask()
	return len(others) >= 2 && !slices.ContainsFunc(others, func(id uint64) bool { return !slices.Contains(sound, id) }) && g.Lacks(m.Point)
}

// download is the state of one Fetch.
type download struct {
	e     *Engine
	from  uint64
	ref   datadir.SnapshotRef
	names []string // that the files will get. The snapshot is the first
}

func (d *download) snapshot() error {
	e, name := d.e, path.Join(d.e.snapshotDir(), d.ref.Name())
	f, err := d.create(name)
	if err != nil {
		return err
	}
	defer f.Close() // it is synced when it is complete
	if size, err := d.copy(d.ref.Name(), e.disk.SnapshotFile(f)); err != nil {
		return err
	} else if size != d.ref.SizeBytes {
		return fmt.Errorf("snapshot %d has %d bytes instead of %d", d.ref.ID, size, d.ref.SizeBytes)
	}
	if d.ref.Checkpoint {
		if err := d.results(f, name); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	_, err = transfer.Verify(f, name, d.ref, e.isEnding)
	return err
}

// results fetches the result files of the checkpoint in f, and makes it refer to them.
func (d *download) results(f vfs.File, name string) error {
	reader, err := transfer.OpenSnapshot(f, name, d.ref)
	if err != nil {
		return err
	}
	if err := d.e.opts.FS.MkdirAll(d.e.results.Path()); err != nil {
		return err
	}
	numbers := map[uint32]uint32{}
	for _, file := range reader.Files() {
		if numbers[file.ID], err = d.result(file); err != nil {
			return err
		}
	}
	return reader.Renumber(numbers)
}

// result fetches one result file, and returns its number on this node.
func (d *download) result(file results.Info) (id uint32, err error) {
	if id, err = d.e.results.NextID(); err != nil {
		return 0, err
	}
	f, err := d.create(d.e.results.PathOf(id))
	if err != nil {
		return 0, err
	}
	defer f.Close() // it is synced when it is complete
	if _, err := d.copy(path.Join(d.ref.Name(), results.Name(file.ID)), d.e.disk.ResultFile(f)); err != nil {
		return 0, err
	}
	if err := results.Renumber(f, file, id); err != nil {
		return 0, err
	}
	return id, f.Sync()
}

func (d *download) create(name string) (vfs.File, error) {
	d.names = append(d.names, name)
	return d.e.opts.FS.Create(name + vfs.TempSuffix)
}

// copy fetches the file that the other node's Sender.Open opens for this name.
func (d *download) copy(name string, to vfs.File) (sizeBytes int64, err error) {
	return d.e.opts.Cluster.Copy(d.from, name, func(offset int64, b []byte) error {
		_, err := to.WriteAt(b, offset)
		return err
	})
}

// rename gives the files their names. The lock keeps the result files from being removed before their checkpoint is there.
func (d *download) rename() error {
	e := d.e
	e.dir.Lock()
	defer e.dir.Unlock()
	for _, names := range [][]string{d.names[1:], d.names[:1]} {
		for _, name := range names {
			if err := e.opts.FS.Rename(name+vfs.TempSuffix, name); err != nil {
				return err
			}
		}
		if len(names) == 0 {
			continue
		}
		if err := e.opts.FS.SyncDir(path.Dir(names[0])); err != nil {
			return err
		}
	}
	return nil
}
