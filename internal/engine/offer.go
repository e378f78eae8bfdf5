package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// The leader offers its newest snapshot to nodes that lack entries. It takes a new one if they cannot use it.

const (
	// A node that finds damage asks for the file again. Two requests are normal for a new cluster of three.
	suspectRequests = 3
	checkPause      = time.Minute      // between two checks of the same snapshot
	reliefPause     = 10 * time.Second // between two snapshots for a node without room
	// lendTime is how long a checkpoint stays pinned after a request for one of its files. A node may have died, so no pin
	// lasts for ever. This is enough for the largest result file at 0.5 MB/s.
	lendTime = 10 * time.Minute
)

// offer is what the leader notes about its snapshots for other nodes. snapshots.mu guards it.
type offer struct {
	id         uint64 // of the snapshot that was requested last
	requests   int
	checkNano  int64            // it is not checked before this time of the monotonic clock
	reliefNano int64            // the same for a snapshot with CauseRelief
	lentNano   map[uint64]int64 // by snapshot, when a node needed it last
}

// offerOf returns how a snapshot of the manifest is offered.
func (e *Engine) offerOf(ref datadir.SnapshotRef) replica.Meta {
	m := ref.Entry.Meta
	m.Checkpoint = ref.Checkpoint
	files, _ := e.filesOf(ref) // a node that fetches it gets this error
	for _, f := range files {
		m.ResultBytes += f.SizeBytes
	}
	return m
}

// SnapshotFile opens a complete snapshot by its name, for a node that fetches it. The name of a result file follows that of
// its checkpoint, after a slash.
func (e *Engine) SnapshotFile(name string) (vfs.File, error) {
	file, result, isResult := strings.Cut(name, "/")
	id, rest, ok := datadir.ParseSnapshotName(file)
	ref := datadir.SnapshotRef{ID: id, Checkpoint: file != datadir.SnapshotName(id)}
	resultID, resultOK := results.ParseName(result)
	if !ok || rest != "" || isResult && !(ref.Checkpoint && resultOK) {
		return nil, fmt.Errorf("%q is not the name of a snapshot", name)
	}
	if isResult {
		e.lend(id)
		return e.opts.FS.OpenRead(e.results.PathOf(resultID))
	}
	if e.suspect(ref) {
		e.checkOffer(ref)
	}
	f, err := e.opts.FS.OpenRead(path.Join(e.snapshotDir(), file))
	if g := e.journal.Group(); err == nil {
		e.lend(id)
	} else if g != nil && !ref.Checkpoint && errors.Is(err, fs.ErrNotExist) {
		g.WithdrawCopy(id)
	}
	return f, err
}

// lend notes that another node needs snapshot id.
func (e *Engine) lend(id uint64) {
	s, now := &e.snap, e.Clock.MonoNano()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offer.lentNano == nil {
		s.offer.lentNano = map[uint64]int64{}
	}
	s.offer.lentNano[id] = now
}

// isLent tells whether another node may still be fetching snapshot id. On a full disk, it has to begin again.
func (e *Engine) isLent(id uint64) bool {
	s, log := &e.snap, e.journal.Log()
	s.mu.Lock()
	at, lent := s.offer.lentNano[id]
	s.mu.Unlock()
	return lent && e.Clock.MonoNano()-at < int64(lendTime) && log != nil && log.SpaceErr() == nil
}

// keepsOffer tells whether a checkpoint keeps the oldest snapshot of the manifest as its reserve, with the entries
// after it. Another node may need minutes to fetch and load its files, and checkpoints come much sooner.
// Engine.files is held.
func (r *run) keepsOffer(old []datadir.SnapshotRef) bool {
	e, oldest := r.e, &old[len(old)-1]
	s, g, now := &e.snap, e.journal.Group(), e.Clock.MonoNano()
	s.mu.Lock()
	maps.DeleteFunc(s.offer.lentNano, func(id uint64, at int64) bool { return now-at >= int64(lendTime) && !e.manifest.Names(id) })
	_, lent := s.offer.lentNano[oldest.ID]
	s.mu.Unlock()
	return lent && g != nil && r.checkpoint && r.cause != CausePurge && oldest.ID != e.damaged.ID && g.MemberLacks(old[0].Entry.Index) &&
		e.journal.Log().SpaceErr() == nil && e.journal.BytesFrom(oldest.Entry.Position) < s.outlivedAfter(e.transferBytes())
}

// suspect counts a request for a snapshot, and starts a check of its files if there were many. With
// Options.Inline, it returns true instead.
func (e *Engine) suspect(ref datadir.SnapshotRef) bool {
	s, now := &e.snap, e.Clock.MonoNano()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offer.id != ref.ID {
		s.offer.id, s.offer.requests, s.offer.checkNano = ref.ID, 0, 0
	}
	if s.offer.requests++; s.closed || s.offer.requests < suspectRequests || now < s.offer.checkNano {
		return false
	}
	s.offer.checkNano = now + int64(checkPause)
	if !e.opts.Inline {
		e.background.Go(func() { e.checkOffer(ref) })
	}
	return e.opts.Inline
}

// checkOffer reads a snapshot and its result files. If it is damaged and still offered, a new one takes its place soon.
func (e *Engine) checkOffer(ref datadir.SnapshotRef) {
	name := path.Join(e.snapshotDir(), ref.Name())
	var files []results.Info
	f, err := e.opts.FS.OpenRead(name)
	if err == nil {
		defer f.Close() // only read from
		files, err = e.verify(f, name, ref)
	}
	if err == nil && e.findsDamage(files) {
		e.snap.startSoon(CauseDamage)
	}
	if !datadir.Replaceable(err) {
		return
	}
	if g := e.journal.Group(); g != nil && !ref.Checkpoint {
		g.WithdrawCopy(ref.ID)
	}
	e.files.Lock()
	needed := e.manifest.NamesFile(ref.Name()) && (e.manifest.Snapshots[0].ID == ref.ID || e.manifest.Snapshots[0].Checkpoint)
	if needed {
		e.damaged = ref
	}
	e.files.Unlock()
	if needed {
		e.opts.Warnf("Another node needs the snapshot %s, but it cannot be used: %s. A new snapshot starts soon. Check the disk", name, datadir.Reason(err))
		e.snap.startSoon(CauseDamage)
	}
}

// findsDamage reads result files, and reports those that cannot be read.
func (e *Engine) findsDamage(files []results.Info) (found bool) {
	for _, f := range files {
		err := e.results.Check(f)
		for s := e.results.Scan(f); err == nil && !s.Done() && !e.isEnding(); {
			err = s.Next(func(*results.Record, results.Ref) {})
		}
		found = err != nil && e.results.ReportDamage(err) || found
	}
	return found
}

func (e *Engine) isEnding() bool { return e.stopping.Load() || e.snap.isClosed() }

// openSnapshot returns an error unless f has the number and the kind of ref.
func openSnapshot(f vfs.File, name string, ref datadir.SnapshotRef) (*snapshot.Reader, error) {
	reader, err := snapshot.Open(f, name)
	if err != nil {
		return nil, err
	}
	if is := (datadir.SnapshotRef{ID: reader.Info().ID, Checkpoint: reader.Info().Checkpoint}); is.Name() != ref.Name() {
		return nil, &snapshot.DamageError{File: name, Reason: fmt.Sprintf("this is %s instead of %s", is.Name(), ref.Name())}
	}
	return reader, nil
}

// verify reads all of a snapshot without loading it, and returns the result files that it refers to.
func (e *Engine) verify(f vfs.File, name string, ref datadir.SnapshotRef) ([]results.Info, error) {
	reader, err := openSnapshot(f, name, ref)
	if err != nil {
		return nil, err
	}
	return reader.Files(), reader.Load(unread{}, snapshot.LoadOptions{Workers: 1, Stopped: e.isEnding})
}

// unread checks a snapshot without loading it.
type unread struct{}

func (unread) Entries([]op.Op) error                   { return nil }
func (unread) Elements(*op.Op) error                   { return nil }
func (unread) Library(*op.Op) error                    { return nil }
func (unread) Taken(journal.LSN, *op.Op) error         { return nil }
func (unread) Pieces([]snapshot.Piece) error           { return nil }
func (unread) Record(journal.LSN, int64, *op.Op) error { return nil }

// Shortage is what a node tells the leader when it has no room for entries. No delete reaches it then. But
// after deletes on the leader, a snapshot may be small enough to take the place of all its files. A node with a
// damaged result file asks in the same way (mend.go).
type Shortage struct {
	LastEntry uint64 `json:"last_entry"` // the snapshot must end after it
	FitsBytes int64  `json:"fits_bytes"` // the largest snapshot that would help
}

// Shortage returns false if this node needs no snapshot, or if none would help.
func (e *Engine) Shortage() (Shortage, bool) {
	last, lacks := e.journal.Group().LacksRoom()
	if !lacks {
		return e.damageShortage()
	}
	log := e.journal.Log()
	freed := int64(0)
	if log.SegmentFor(log.Last()+1) != log.SegmentFor(log.FirstLSN()) {
		freed = log.BytesSince(log.FirstLSN())
	}
	e.files.Lock()
	for _, s := range e.manifest.Snapshots {
		freed += s.SizeBytes
	}
	e.files.Unlock()
	resultBytes, _ := e.results.Totals()
	freed += resultBytes
	disk := e.disk.Budget()
	disk.FreeBytes -= 2 * datadir.MaxManifestBytes
	// With half of what is freed, a node whose disk is full of other files does not fetch one snapshot after the other.
	fits := min(disk.GrantSnapshot(budget.Checkpoint), freed/2)
	return Shortage{last, fits}, fits > 0
}

// Relieve sends a member the newest snapshot if that helps against its shortage, or takes one that does.
func (e *Engine) Relieve(id uint64, short Shortage) {
	g := e.journal.Group()
	if !g.Leads() || e.Damaged() || g.SendSnapshot(id, short.LastEntry, short.FitsBytes) || e.transferBytes() > short.FitsBytes {
		return
	}
	s, now := &e.snap, e.Clock.MonoNano()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now >= s.offer.reliefNano {
		s.offer.reliefNano = now + int64(reliefPause)
		s.planner.ask(CauseRelief)
	}
}

// transferBytes returns about how much another node would have to fetch after a new snapshot. Result files go whole, and
// those that are not sparse may be three quarters dead.
func (e *Engine) transferBytes() int64 {
	diskBytes := e.Store.Placement().OnDiskBytes
	if sizeBytes, valueBytes := e.results.Totals(); valueBytes > 0 && !e.olderNodes() {
		diskBytes = int64(float64(sizeBytes) * min(resultset.SparseDivisor*float64(diskBytes)/float64(valueBytes), 1))
	}
	return e.Store.Memory().EntryBytes + diskBytes
}
