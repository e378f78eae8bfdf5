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
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A node with damaged files cannot keep its promises, so it never takes part again under its id. When the others
// work without it, it moves its files aside and joins as a new node:
//
//  1. It creates the empty file damaged-N.unfinished. From now on, each start does the other steps first. With a
//     part of its log, the node would vote with less than it has promised.
//  2. It moves the manifest, the snapshots, the log and the result files to damaged-N. That is inside the data directory, which
//     may be a mount point.
//  3. It removes the file of step 1.

const maxAside = 3 // a disk that damages files more often needs a person

var errNoSnapshot = errors.New("no snapshot is complete")

// nodeDamage is damage that the other nodes can heal. Its texts replace the advice for a server alone.
type nodeDamage struct {
	what       string
	lastResort string // what to do if no other node has the data
}

// Error implements error.
func (d *nodeDamage) Error() string { return d.what }

// orDamage returns err as a nodeDamage, if it is damage of a node's files.
func (r *recovery) orDamage(err error) error {
	var log *wal.DamageError
	var manifest *datadir.ManifestError
	o := &r.e.opts
	switch {
	case errors.Is(err, errNoSnapshot):
		return &nodeDamage{err.Error(), "Restore a backup (hapax-server restore)"}
	case errors.As(err, &log) && log.Kind != wal.DamageVersion && log.Kind != wal.DamagePrepared:
		return &nodeDamage{fmt.Sprintf("log damaged: %s: %s", path.Join(log.Dir, log.Where()), log.Reason),
			"hapax-server repair --new-cluster " + o.Dir + " keeps what comes before the damage"}
	case errors.As(err, &manifest) && !manifest.Newer && HasNodeLog(o.FS, o.Dir):
		return &nodeDamage{manifest.File + ": " + manifest.Reason, WithoutManifest(o.Dir)}
	}
	return err
}

// WithoutManifest says how to go on with the directory of a node that has no intact manifest, if no other node is left.
func WithoutManifest(dir string) string {
	return fmt.Sprintf("Run hapax-server restore with the newest file in %s. hapax-server dump %s --from salvage shows the later records, which are lost then",
		path.Join(dir, datadir.SnapshotDir), dir)
}

// errWithoutSnapshot is the error of a node that can load none of its snapshots. why is that of the newest one.
func errWithoutSnapshot(why error) error {
	if damage := (*snapshot.DamageError)(nil); errors.As(why, &damage) {
		return fmt.Errorf("snapshot damaged: %s, %s, and %w", damage.File, reason(why), errNoSnapshot)
	}
	return fmt.Errorf("%v, and %w", why, errNoSnapshot)
}

// HasNodeLog tells whether the log in dir was written by a node of a cluster. It needs no manifest, but may
// read the whole log.
func HasNodeLog(fsys vfs.FS, dir string) bool {
	var record op.Raft
	err := wal.Salvage(wal.Options{FS: fsys, Dir: path.Join(dir, datadir.WALDir)}, func(f *wal.Found) error {
		if op.DecodeRaft(f.Payload, &record) == nil {
			return op.ErrRaft
		}
		return nil
	})
	return errors.Is(err, op.ErrRaft)
}

// startAfresh waits until the others work without this node, and moves its files aside.
func (r *recovery) startAfresh(damage *nodeDamage) error {
	e := r.e
	e.Store.Reset()
	aside, err := e.freeAside()
	if err != nil {
		return fmt.Errorf("%s. Nothing was changed: %w", damage.what, err)
	}
	if err := e.opts.Cluster.Damaged(r.m.Identity.Cluster, damage.what, damage.lastResort, e.stopping.Load); err != nil {
		return err
	}
	f, err := e.opts.FS.Create(aside + datadir.UnfinishedSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	e.hasManifest = false
	*r = recovery{e: e, m: e.manifest}
	return e.finishAside()
}

// freeAside returns a name for the next directory with damaged files.
func (e *Engine) freeAside() (string, error) {
	names, err := e.opts.FS.List(e.opts.Dir)
	if err != nil {
		return "", err
	}
	for n := 1; n <= maxAside; n++ {
		if name := fmt.Sprint(datadir.AsidePrefix, n); !slices.Contains(names, name) {
			return path.Join(e.opts.Dir, name), nil
		}
	}
	return "", fmt.Errorf("this node has moved damaged files aside %d times, so its disk is probably bad. "+
		"Replace the disk, or remove the directories %s*, and start again", maxAside, path.Join(e.opts.Dir, datadir.AsidePrefix))
}

// unfinishedAside returns the directory to which files are being moved, or "".
func (e *Engine) unfinishedAside() (string, error) {
	names, err := e.opts.FS.List(e.opts.Dir)
	for _, name := range names {
		if aside, ok := strings.CutSuffix(name, datadir.UnfinishedSuffix); ok && strings.HasPrefix(aside, datadir.AsidePrefix) {
			return path.Join(e.opts.Dir, aside), nil
		}
	}
	return "", err
}

// finishAside does steps 2 and 3, if step 1 was done.
func (e *Engine) finishAside() error {
	o := &e.opts
	aside, err := e.unfinishedAside()
	switch {
	case aside == "":
		return err
	case o.Cluster == nil:
		return fmt.Errorf("%s belongs to a node of a cluster that was moving its damaged files to %s. Start it with cluster-nodes, as before", o.Dir, aside)
	}
	if err := moveStore(o.FS, o.Dir, aside); err != nil {
		return fmt.Errorf("moving the damaged files aside: %w. Move %s and the files in %s and %s away yourself, and start again",
			err, datadir.ManifestName, e.snapshotDir(), e.walDir())
	}
	if err := o.FS.Remove(aside + datadir.UnfinishedSuffix); err != nil {
		return err
	}
	o.Warnf("The damaged files are kept in %s, and this node joins as a new one. Check the disk. "+
		"Delete the files when the node has caught up, or now if the disk has no space for a second copy", aside)
	return o.FS.SyncDir(o.Dir)
}

// moveStore moves the files of a store to another directory, durably. The manifest goes first, so that no
// version of Hapax takes the rest for a node.
func moveStore(fsys vfs.FS, from, to string) error {
	if err := fsys.SyncDir(from); err != nil { // step 1
		return err
	}
	for _, dir := range []string{"", datadir.SnapshotDir, datadir.WALDir, results.DirName} {
		source, target := path.Join(from, dir), path.Join(to, dir)
		names, err := fsys.List(source)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err = errors.Join(err, fsys.MkdirAll(target)); err != nil {
			return err
		}
		for _, name := range names {
			if dir == "" && name != datadir.ManifestName && name != datadir.HaltedName && name != datadir.TermsName {
				continue
			}
			if err := fsys.Rename(path.Join(source, name), path.Join(target, name)); err != nil {
				return err
			}
		}
		if err := errors.Join(fsys.SyncDir(target), fsys.SyncDir(source)); err != nil {
			return err
		}
	}
	return nil
}
