package engine

import (
	"errors"
	"fmt"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// leaveAfterBytes is more than a server would keep in memory. The tool does not know the settings, and only
// has to manage a store that is larger than memory.
const leaveAfterBytes = 256 << 20

// LeaveCluster makes the directory of a node that of a standalone server. It keeps all that this node has,
// also what a majority may not have. It is for the time after a majority of the nodes was lost.
//
// The store is loaded, and a snapshot of it written. The moment of change is when the manifest names
// only that snapshot. Nothing is removed. The next start removes what the new manifest does not name.
func LeaveCluster(o Options) error {
	o.Log, o.Cluster, o.Rules = false, nil, snapshotter.Rules{MaxMemoryBytes: o.Rules.MaxMemoryBytes}
	o.Results = ResultOptions{OnDisk: true, AfterBytes: leaveAfterBytes, withoutLog: true}
	e, err := Open(o)
	if err != nil {
		return err
	}
	return errors.Join(e.leaveCluster(), e.Close())
}

func (e *Engine) leaveCluster() error {
	r := recovery{e: e}
	if err := r.findManifest(); err != nil {
		return err
	}
	if r.m.Identity == (datadir.Identity{}) {
		return fmt.Errorf("%s belongs to no node of a cluster", e.opts.Dir)
	}
	if err := r.loadNewest(); err != nil {
		return err
	}
	if r.loaded == nil {
		return fmt.Errorf("%s has no data yet", e.opts.Dir)
	}
	from, lastT := r.loaded.Entry, r.info.LastT
	var record op.Op
	log := replica.NewReader(from.Point, func(f *wal.Found) error {
		lastT = f.TMilli
		if err := op.Decode(f.Payload, &record); err != nil {
			return err
		}
		record.TMilli = f.TMilli
		e.upkeep.loaded(len(f.Payload))
		return e.Store.Apply(f.LSN, &record)
	})
	_, err := wal.Inspect(r.logOptions(r.loaded), log.Add, e.progress("log", r.info.SizeBytes))
	if damage := (*wal.DamageError)(nil); err != nil && !errors.As(err, &damage) {
		return err // after damage, there is nothing to go on with
	}
	if err := log.End(); err != nil {
		return err
	}
	e.Clock.Raise(lastT)
	e.journal.UseMemory(log.Last().LSN, lastT)
	e.dir.Assume(datadir.Manifest{FirstSegment: r.m.FirstSegment}, true)
	e.dir.Freeze()
	e.loading.Store(false)
	return e.Snapshots.Take(cause.Leave)
}
