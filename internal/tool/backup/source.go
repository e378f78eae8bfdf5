package backup

import (
	"cmp"
	"errors"
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Store is the data directory to back up. A server may be using it.
type Store struct {
	FS       vfs.FS
	Dir      string
	NowMilli func() int64
	// Wait pauses while a running node cannot show that it has all writes of its cluster. It returns false to give up.
	// If it is nil, the backup takes what the node has.
	Wait func() bool
}

// source is the pinned files of a store.
type source struct {
	*datadir.PinnedSet
	dir      string
	manifest datadir.Manifest
	notes
	purgedMilli int64
	inUse       bool
	beganMilli  int64
	caveat      string // why writes before beganMilli may be missing, or ""
}

func (s *Store) open() (*source, error) {
	beganMilli, unlogged := s.NowMilli(), s.isLocked(datadir.NoLogLockName)
	src, err := s.pin(beganMilli)
	switch {
	case err != nil:
		return nil, err
	case src.ofNode() && src.inUse && s.Wait != nil:
		return s.catchUp(src)
	case src.ofNode():
		src.caveat = "this node of a cluster may lack writes that the other nodes have"
	case unlogged || src.inUse && src.manifest.LogID == 0 && len(src.manifest.Snapshots) > 0:
		src.caveat = "the server keeps no log, so this backup lacks the writes since the server's start or its last snapshot. Run SAVE before each backup"
	}
	return src, nil
}

func (s *Store) pin(beganMilli int64) (*source, error) {
	purgedMilli := s.purgedMilli() // a purge that ends after the pin says nothing about the pinned files
	set, err := datadir.Pin(s.FS, s.Dir)
	if err != nil {
		return nil, err
	}
	m := cmp.Or(set.Manifest, &datadir.Manifest{})
	src := &source{
		PinnedSet: set, dir: s.Dir, manifest: *m, notes: readNotes(s.FS, s.Dir, m.LogID, beganMilli),
		purgedMilli: purgedMilli, beganMilli: beganMilli, inUse: s.isLocked(datadir.LockName),
	}
	if err := src.refuseIncomplete(); err != nil {
		set.Close()
		return nil, err
	}
	return src, nil
}

func (s *Store) isLocked(name string) bool {
	lock, err := s.FS.Lock(path.Join(s.Dir, name))
	if err == nil {
		_ = lock.Close() // at once, so that a server can start
	}
	return errors.Is(err, vfs.ErrLocked)
}

// purgedMilli returns 0 if the store has no such time.
func (s *Store) purgedMilli() (milli int64) {
	const maxBytes = 32
	text, _ := vfs.ReadSmall(s.FS, path.Join(s.Dir, datadir.PurgedName), maxBytes)
	_, _ = fmt.Sscan(string(text), &milli)
	return milli
}

func (s *source) ofNode() bool { return s.manifest.Identity != datadir.Identity{} }

// refuseIncomplete accepts a directory without a manifest only if a start would: its log must be the whole store.
func (s *source) refuseIncomplete() error {
	if s.ofNode() && len(s.manifest.Snapshots) == 0 {
		return fmt.Errorf("the node in %s has not fetched the data of its cluster yet. Back up another node", s.dir)
	}
	if s.Manifest != nil {
		return nil
	}
	v, err := datadir.Survey(s, s.dir)
	if errors.As(err, new(*datadir.ManifestError)) || err == nil && v.Kind != datadir.Store {
		err = fmt.Errorf("%s has no %s. Run hapax-server check %s", s.dir, datadir.ManifestName, s.dir)
	}
	return err
}

// ErrStale means that a node did not show that it has all writes of its cluster.
var ErrStale = errors.New("this node may lack acknowledged writes: it is far behind, or the cluster has no leader, or this machine's clock is ahead of the cluster's")

// catchUp pins the node's files again until they have a committed record that was written after the backup began.
// All writes that were acknowledged earlier come before that record, and the leader writes one each second. The
// record must be new to this node too, so a node that is cut off is noticed even if the clocks are wrong.
func (s *Store) catchUp(src *source) (*source, error) {
	var firstEnd journal.LSN
	for first := true; src.ofNode(); first = false { // repair --new-cluster may come between two looks
		var committed wal.Found
		end, err := src.readNodeLog(&src.manifest.Snapshots[0], func(f *wal.Found, isCommitted bool) error {
			if isCommitted {
				committed.LSN, committed.TMilli = f.LSN, f.TMilli
			}
			return nil
		})
		if first {
			firstEnd = end
		}
		if err == nil && committed.LSN > firstEnd && committed.TMilli > src.beganMilli {
			return src, nil
		}
		if src.Close(); err == nil && !s.Wait() {
			err = ErrStale
		}
		if err == nil {
			src, err = s.pin(src.beganMilli)
		}
		if err != nil {
			return nil, err
		}
	}
	return src, nil
}

// bases returns the snapshots from which the log leads to the store, the newest first. nil is the empty store.
func (s *source) bases() (all []*datadir.SnapshotRef) {
	m := &s.manifest
	for i := range m.Snapshots {
		if i == 0 || m.LogID != 0 {
			all = append(all, &m.Snapshots[i])
		}
	}
	if len(all) == 0 || m.LogID != 0 && m.FirstSegment == 1 && !s.ofNode() {
		all = append(all, nil)
	}
	return all
}

func (s *source) logFrom(first journal.LSN) wal.Options {
	m := &s.manifest
	return wal.Options{
		FS: s, Dir: path.Join(s.dir, datadir.WALDir), FirstLSN: first,
		FirstSegment: m.FirstSegment, LogID: m.LogID, ReachLSN: m.ReachLSN, MustExist: m.LogID != 0,
	}
}

// readLog passes the records after a base to visit, with the checks of a start.
func (s *source) readLog(base *datadir.SnapshotRef, visit func(f *wal.Found) error) (err error) {
	if s.ofNode() {
		_, err = s.readNodeLog(base, func(f *wal.Found, _ bool) error { return visit(f) })
	} else {
		_, err = wal.Inspect(s.logFrom(cmp.Or(base, &datadir.SnapshotRef{}).LastLSN+1), visit, nil)
	}
	if damage := (*wal.DamageError)(nil); errors.As(err, &damage) {
		return fmt.Errorf("the store's log is damaged: %s: %s. If the server runs, BGREWRITEAOF makes this part needless. Otherwise run hapax-server check %s",
			path.Join(damage.Dir, damage.Where()), damage.Reason, s.dir)
	}
	return err
}

// readNodeLog also passes the last records, which the log does not call committed yet. They may have been acknowledged.
func (s *source) readNodeLog(base *datadir.SnapshotRef, visit func(f *wal.Found, committed bool) error) (end journal.LSN, err error) {
	committed := true
	r := replica.NewReader(base.Entry.Point, func(f *wal.Found) error { return visit(f, committed) })
	if _, err := wal.Inspect(s.logFrom(base.Entry.Position), r.Add, nil); err != nil {
		return 0, err
	}
	committed = false
	err = r.End()
	return r.Last().LSN, err
}
