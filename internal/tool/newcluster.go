package tool

import (
	"errors"
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// NewCluster makes the directory of a node that of a standalone server, which can found a new cluster. It is
// for the last node after a majority was lost for good. Without yes it only reports. leave is
// engine.LeaveCluster for a store with this many databases.
func NewCluster(t *Target, yes bool, leave func(databases int) error) (*RepairReport, error) {
	if _, err := t.isStoreDir(); err != nil {
		return nil, err
	}
	r := &repair{Target: t}
	r.Dir, r.Needed = t.Path, true
	if err := r.planManifest(); err != nil {
		return nil, err
	}
	switch {
	case r.manifest == nil && r.version.OfNode:
		return nil, fmt.Errorf("%s has no intact manifest: run this on another node. If none is left: %s", t.Path, datadir.WithoutManifest(t.Path))
	case !r.manifest.OfNode():
		return nil, fmt.Errorf("%s belongs to no node of a cluster. To make a cluster of a standalone server, start it with cluster-nodes", t.Path)
	case t.inUse():
		return nil, lockError(t.Path, datadir.ErrInUse)
	}
	if err := r.planSnapshots(); err != nil {
		return nil, err
	}
	if len(r.good) == 0 {
		return nil, fmt.Errorf("%s has no complete snapshot: run this on another node, or restore a backup", t.Path)
	}
	if err := r.planLeaving(); err != nil || !yes {
		return &r.RepairReport, err
	}
	if err := r.markLoss(); err != nil {
		return &r.RepairReport, err
	}
	if err := r.saveManifest(); err != nil {
		return &r.RepairReport, err
	}
	if err := leave(r.infos[0].Databases); err != nil {
		return &r.RepairReport, err
	}
	r.did("wrote a snapshot and a new %s", datadir.ManifestName)
	r.Done = true
	return &r.RepairReport, r.takeOldFiles()
}

// planLeaving finds out how far the node has come.
func (r *repair) planLeaving() error {
	part := r.version.LogAfter(r.newestLSN())
	lastT := r.infos[0].LastT
	_, err := r.eachRecord(part, func(at *wal.Found, _ *op.Op) error {
		lastT = at.TMilli
		return nil
	})
	kept, lost := "all that this node has", ""
	if damage := (*wal.DamageError)(nil); errors.As(err, &damage) {
		kept, lost = "what comes before the damage", "the later records of this node, and "
		r.found("%s: %s", path.Join(datadir.WALDir, damage.Where()), damage.Reason)
		err = part.Node.End()
	}
	if err != nil {
		return err
	}
	r.Kept = fmt.Sprintf("%s, up to record %d (%s)", kept, part.Node.Last().LSN, milliTime(lastT))
	r.Lost = lost + "what the other nodes acknowledged after that without this one"
	audit, err := auditfile.ReadPosition(r.FS, r.Path)
	if audit != nil && audit.LSN < part.Node.Last().LSN {
		r.Lost += fmt.Sprintf(", and the lines that the audit file still lacks. "+
			"To keep their facts, run before the repair: %s dump %s --from log --lsn %d-", progname.Server(), r.Path, audit.LSN+1)
	}
	return err
}

// takeOldFiles moves away what the new manifest does not name.
func (r *repair) takeOldFiles() error {
	m, err := datadir.ReadManifest(r.FS, r.Path)
	if err != nil {
		return err
	}
	for _, dir := range []string{datadir.WALDir, datadir.SnapshotDir} {
		names, err := datadir.List(r.FS, path.Join(r.Path, dir))
		if err != nil {
			return err
		}
		for _, name := range names {
			if name == m.Snapshots[0].Name() {
				continue
			}
			if err := r.takeAway(path.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	if err := r.takeUnusedResults(m.Snapshots); err != nil {
		return err
	}
	slots, err := r.SlotsIn(path.Join(r.Path, m.Snapshots[0].File()))
	r.Group = slots.Group()
	return err
}
