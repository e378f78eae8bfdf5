package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/engine/space"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Peers is how a Receiver reaches the other nodes. See engine.Cluster.
type Peers struct {
	Copy       func(from uint64, name string, to func(offset int64, b []byte) error) (sizeBytes int64, err error)
	SoundNodes func() []uint64 // nil means none
}

// Receiver fetches the snapshots and records of other nodes. One Fetch runs at a time.
type Receiver struct {
	// Arriving is called before files of another node get their first bytes, and again before they get their names. After an
	// error they do not. Set it before the first Fetch.
	Arriving func() error

	o       Options
	disk    *space.Disk
	peers   Peers
	fetched replica.Meta // the snapshot that came last. It may not be in the manifest yet. The directory's lock guards it
}

// NewReceiver touches no file.
func NewReceiver(o Options, disk *space.Disk, peers Peers) *Receiver {
	r := &Receiver{o: o, disk: disk, peers: peers}
	o.Dir.Hold("it has come from another node", datadir.HeldSnapshots(func(id uint64, _ string) bool {
		g := o.Journal.Group()
		return id == r.fetched.ID && (g == nil || g.MayInstall(r.fetched))
	}))
	return r
}

// refOf returns how the manifest names the snapshot m. The format of its entry has nothing about result files.
func refOf(m replica.Meta, position journal.LSN) datadir.SnapshotRef {
	ref := datadir.SnapshotRef{ID: m.ID, LastLSN: m.LSN, SizeBytes: m.SizeBytes, Checkpoint: m.Checkpoint}
	m.Checkpoint, m.ResultBytes = false, 0
	ref.Entry = &datadir.Entry{Meta: m, Position: position}
	return ref
}

// Fetch copies the snapshot m from another node and reads it once, so that Install cannot fail because of its content.
func (r *Receiver) Fetch(from uint64, m replica.Meta) error {
	dir, j := r.o.Dir, r.o.Journal
	if err := dir.FS().MkdirAll(dir.Path(datadir.SnapshotDir)); err != nil {
		return err
	}
	dir.Lock()
	r.fetched = m
	own := dir.Manifest().Snapshots
	needed := len(own) > 0 && j.AuditLacks(own[0].LastLSN)
	dir.Unlock()
	if needed && j.AuditRefuses() {
		return storelog.ErrAuditBehind
	}
	if g := j.Group(); needed || g != nil && g.Repairing() && j.AuditLacks(m.LSN) {
		return errors.New("this node first waits until its audit file has synced the lines for earlier records")
	}
	if err := r.makeSpace(&m); err != nil {
		return err
	}
	err := (&download{r: r, from: from, ref: refOf(m, 0)}).all()
	damage, failed := (*snapshot.DamageError)(nil), (*results.Error)(nil)
	if errors.As(err, &damage) && !damage.Newer || errors.As(err, &failed) && failed.Damaged { // its advice is for a standalone server
		return fmt.Errorf("it has arrived damaged: %s. The leader replaces it if its own file is damaged", datadir.Reason(err))
	}
	return err
}

// makeSpace returns an error if the files of m do not fit on the disk. A node that is far behind removes its own result
// files if they are in the way, and others have all their records. Its keys stay. So if the fetch fails, it is like any
// node with damaged files, and no operation runs twice (I15).
func (r *Receiver) makeSpace(m *replica.Meta) error {
	d, saved, needBytes := r.disk.Budget(), r.o.Snapshots.Saved, m.SizeBytes+m.ResultBytes
	if needBytes <= d.GrantSnapshot(budget.Checkpoint) {
		return nil
	}
	lack := saved.MakeSpace(d, budget.Checkpoint, needBytes)
	if lack == nil {
		return nil
	}
	_ = r.o.Mover.Seal() // a file that stays unsealed is not removable
	ownBytes := r.o.Results.RemovableBytes()
	if needBytes > d.Grant(budget.Checkpoint)+saved.SizeBytes()+ownBytes {
		return fmt.Errorf("%w. Free some disk space", lack)
	}
	if !r.othersHaveAll(m) {
		return fmt.Errorf("%w. This node keeps its own result files, because they may be the only other copy. "+
			"Free some disk space, or start and repair all other nodes", lack)
	}
	r.o.Warnf("This node removes its result files (%d MB), because the leader's do not fit beside them. "+
		"It is far behind, and the other nodes have all its records", ownBytes>>20)
	err := r.o.Results.GiveUpAll()
	return cmp.Or(err, saved.MakeSpace(r.disk.Budget(), budget.Checkpoint, needBytes))
}

// othersHaveAll tells whether a majority without this node has all that m has. If this node lacks the last entry of m,
// such a majority has committed it. It still has it if every voter answers, because a node that loses its files gets a new id.
func (r *Receiver) othersHaveAll(m *replica.Meta) bool {
	g, ask := r.o.Journal.Group(), r.peers.SoundNodes
	if g == nil || ask == nil {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(m.Conf.GetVoters()), func(id uint64) bool { return id == g.ID() })
	sound := ask()
	return len(others) >= 2 && !slices.ContainsFunc(others, func(id uint64) bool { return !slices.Contains(sound, id) }) && g.Lacks(m.Point)
}

// Install makes a fetched snapshot the only one.
func (r *Receiver) Install(m replica.Meta, position journal.LSN) error {
	dir, log := r.o.Dir, r.o.Journal.Log()
	dir.Lock()
	defer dir.Unlock()
	next := dir.Manifest()
	next.FirstSegment = max(next.FirstSegment, log.SegmentFor(position))
	next.ReachLSN, next.ReachT = log.Synced(), max(next.ReachT, m.LastT)
	next.Snapshots = []datadir.SnapshotRef{refOf(m, position)}
	if err := dir.Publish(next); err != nil {
		return err
	}
	r.o.Snapshots.Saved.Last = snapshotter.LastSave{}
	if r.fetched.ID == m.ID {
		r.fetched = replica.Meta{} // the manifest keeps it from now on
	}
	dir.Collect(datadir.OldSegments)
	dir.Collect(datadir.OldSnapshots) // they may be what fills the disk
	return nil
}

// Shortage is for a node that has no space for the entries after lastEntry. It returns false if no snapshot would help.
func (r *Receiver) Shortage(lastEntry uint64) (Shortage, bool) {
	log := r.o.Journal.Log()
	freedBytes, _ := r.o.Results.Totals()
	if log.SegmentFor(log.Last()+1) != log.SegmentFor(log.FirstLSN()) {
		freedBytes += log.BytesSince(log.FirstLSN())
	}
	r.o.Dir.Lock()
	for _, s := range r.o.Dir.Manifest().Snapshots {
		freedBytes += s.SizeBytes
	}
	r.o.Dir.Unlock()
	d := r.disk.Budget()
	d.FreeBytes -= 2 * datadir.MaxManifestBytes
	// With half of what is freed, a node whose disk is full of other files does not fetch one snapshot after the other.
	fitsBytes := min(d.GrantSnapshot(budget.Checkpoint), freedBytes/2)
	return Shortage{lastEntry, fitsBytes}, fitsBytes > 0
}
