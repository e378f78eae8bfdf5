package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// RestoreOptions say what to restore, and where.
type RestoreOptions struct {
	FS         vfs.FS
	Dir        string // the new data directory
	Generation int    // 0 is the newest, with its tail
	Tail       bool   // continue the chosen Generation with its tail too
	UntilMilli int64  // leave out the records from this time on, or 0. It chooses the generation, and implies Tail
	AllowLoss  bool   // go on if a result file is damaged in the backup directory, or the tail has a gap
	Drill      bool   // the new store may not continue the backups of the old one, nor meet the groups of its cluster
	FullLists  bool   // with UntilMilli: the lists of operations and events have a line for every item

	Keep *KeepOptions // with UntilMilli: keep the records of later operations. nil leaves them out
}

// Restored is the result of Restore.
type Restored struct {
	*Generation
	Tail  Continued // without a tail, it ends with the generation
	Later *Reach    // the end of a later tail that no generation leads to, or nil
	// LacksTail says that the generation had a tail, of which the directory has no part.
	LacksTail bool
	Others    []History // those with writes that an earlier restore of this store has not seen
	LeftOut   *LeftOut  // by UntilMilli without Keep, or nil
	Kept      *Kept     // by Keep, or nil
	Damaged   []string  // result files whose copy in the backup directory was damaged
	Unused    int       // files that no generation needs. They may be of a newer one, whose manifest a copy lacks
	// UndoneMilli is the time of the flush that the earlier restore has undone by leaving out Others[0], or 0.
	UndoneMilli int64
	// GivenUpMilli is the time from which an earlier restore has left out writes that UntilMilli brings back, or 0.
	GivenUpMilli int64
	// PrunedMilli is the earliest time that the tail still covers, if pruning has removed the records up to UntilMilli.
	// The generation is then restored alone. Otherwise it is 0.
	PrunedMilli int64
}

// Group describes the restored store's group. It returns nil if the store has no slot map.
func (r *Restored) Group() *tool.GroupReport { return r.Tail.slots.Group() }

// Restore makes the data directory of a standalone server from one generation, also from that of a node. The store and
// the log get new ids. T and the fences continue after those of the backup (I10).
//
// Until the last step, the directory has a manifest that no server accepts. Otherwise a server would take a part
// of the log for the whole store. That manifest also lets the next Restore remove what this one has left.
func (d *Directory) Restore(o RestoreOptions) (done *Restored, err error) {
	all, err := d.generations()
	if err != nil {
		return nil, err
	}
	g, err := d.choose(all, o.Generation)
	if o.UntilMilli != 0 {
		g, err = d.chooseBefore(all, o.Generation, o.UntilMilli)
	}
	if err == nil && o.Generation == 0 {
		g, err = d.committedStart(g, readableOf(all))
	}
	if err != nil {
		return nil, err
	}
	r := &restore{RestoreOptions: o, from: d, generations: readableOf(all), meter: d.meter("restoring", g.SizeBytes())}
	r.Restored = Restored{Generation: g, Unused: d.countUnused(all)}
	if err := r.plan(r.generations); err != nil {
		return nil, err
	}
	lock, err := r.claim()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	switch err = r.write(); {
	case err != nil && r.wasRemoved():
		err = fmt.Errorf("a backup has removed generation %d from %s during the restore. Run restore again. If that happens again, pause the backups", g.Number, d.Path)
	case isDamage(err):
		err = fmt.Errorf("generation %d is damaged: %w. %s", g.Number, err, d.advice())
	case err == nil && o.UntilMilli != 0 && o.Keep == nil:
		r.Restored.LeftOut = d.leftOut(&r.Restored, r.generations, o.FullLists)
	}
	return &r.Restored, err
}

// advice says what to do about a damaged generation. It first suggests copying again, because an incomplete copy is the
// usual cause. An older generation or --allow-loss would give up records that the original still has.
func (d *Directory) advice() string {
	return fmt.Sprintf("If %[1]s is a copy, copy it again until that succeeds, and then run restore again. "+
		"Otherwise "+progname.Server()+" check %[1]s lists the intact generations. Choose one with --generation, and add --tail if the backups were made with --follow", d.Path)
}

// choose returns the generation with this number, or the newest for 0. It never falls back to an older generation,
// because more operations could then run again.
func (d *Directory) choose(all []listed, number int) (*Generation, error) {
	i := slices.IndexFunc(all, func(g listed) bool { return g.number == number || number == 0 })
	switch {
	case len(all) == 0:
		return nil, fmt.Errorf("%s has no generation: no backup has finished there, or the copy of the directory is incomplete", d.Path)
	case i < 0:
		return nil, fmt.Errorf("%s has no generation %d. The oldest is %d, and the newest is %d", d.Path, number, all[len(all)-1].number, all[0].number)
	case all[i].err != nil:
		return nil, fmt.Errorf("%s: %w. %s", path.Join(d.Path, manifestName(all[i].number)), all[i].err, d.advice())
	}
	later, name, err := d.unfinishedAfter(all[i].number)
	if name != "" && number == 0 {
		return nil, fmt.Errorf("the copy of generation %d to %s has not finished. %s", later, d.Path, d.advice())
	}
	return all[i].Generation, err
}

// unfinishedAfter returns a later generation whose manifest a copy has only begun, and the name of that file, or "".
func (d *Directory) unfinishedAfter(number int) (later int, file string, err error) {
	names, err := d.FS.List(path.Join(d.Path, generationsDir))
	for _, name := range names {
		own, _, _ := strings.Cut(name, ".")
		if later, _ := parseGenerationName(own); later > number && isPartial(generationsDir, name) {
			return later, path.Join(generationsDir, name), nil
		}
	}
	return 0, "", err
}

func (d *Directory) countUnused(all []listed) (n int) {
	needed := neededBy(all)
	names, _ := d.FS.List(path.Join(d.Path, filesDir)) // whoever reads a file gets this error
	for _, name := range names {
		if isLeftover(filesDir, name, needed) {
			n++
		}
	}
	return n
}

// restore is the state of one Restore.
type restore struct {
	RestoreOptions
	Restored Restored
	from     *Directory
	meter    *meter
	notes    notes

	generations []listed // the readable ones, newest first
}

// plan notes where the backups end, and finds a gap in the tail before anything is copied.
func (r *restore) plan(generations []listed) error {
	all, err := r.from.tails()
	if err != nil {
		return err
	}
	g, newest := r.Restored.Generation, generations[0].Generation
	r.Restored.Tail = Continued{Reach: g.reach(), slots: g.slots}
	r.notes.history.restored = restorePoint{newest.origin, all.endAfter(newest).TimeMilli}
	if r.Generation == 0 && r.UntilMilli == 0 && all.lastSince() > g.Number {
		end := all[len(all)-1].end
		r.Restored.Later = &Reach{end.last, end.timeMilli}
	}
	if g == newest {
		r.Restored.Others = all.otherHistories(generations)
		r.Restored.UndoneMilli = r.from.undoneFlush(all, generations, r.Restored.Others)
	}
	if r.Generation == 0 && r.UntilMilli != 0 {
		r.Restored.GivenUpMilli = all.givenUpMilli(g, generations, r.UntilMilli)
	}
	r.Tail = r.Tail || r.Generation == 0 || r.UntilMilli != 0
	r.Restored.LacksTail = r.Tail && all.lacksTail(g)
	r.Tail = r.Tail && all.of(g).end.last > g.LastLSN
	if !r.Tail {
		return nil
	}
	if next := all.prunedAfter(g, generations); next != nil && (r.UntilMilli != 0 || !r.AllowLoss) {
		return r.planWithoutTail(next)
	}
	got, err := r.from.readTail(g, r.UntilMilli, discard)
	if err != nil {
		return unlessDamage(err) // that is damage of the generation, which write reports
	}
	return r.refuseGap(got)
}

// planWithoutTail plans the restore of a generation whose tail was pruned. next is the generation that the remaining
// parts continue.
func (r *restore) planWithoutTail(next *Generation) error {
	if r.UntilMilli == 0 {
		return fmt.Errorf("the tail after generation %d was pruned, and now begins with generation %d. Choose that one or a later one, or leave out --tail. "+
			"backup --keep-tail keeps a longer tail", r.Restored.Number, next.Number)
	}
	r.Tail = false
	if r.Restored.TimeMilli < r.UntilMilli {
		r.Restored.PrunedMilli = max(next.TimeMilli, next.lastT+1)
	}
	return nil
}

func (r *restore) refuseGap(got Continued) error {
	gap := got.Gap
	if gap == nil || gap.Last || r.AllowLoss {
		return nil
	}
	return fmt.Errorf("the tail after generation %d has a gap: %s: %s. A restore would lose the records %d to %d, which are the writes from %s to %s. "+
		"If %s is a copy or has a mirror, copy it again. Otherwise --allow-loss restores what is before the gap",
		r.Restored.Number, gap.File, gap.What, got.LastLSN+1, gap.End.LastLSN, TimeText(got.TimeMilli), TimeText(gap.End.TimeMilli), r.from.Path)
}

func (r *restore) writeNotes() error {
	if r.UntilMilli != 0 {
		r.Restored.Tail.TimeMilli = min(r.Restored.Tail.TimeMilli, r.UntilMilli)
	}
	upToMilli, point := r.Restored.Tail.TimeMilli, &r.notes.history.restored
	r.notes.last = Last{TimeMilli: upToMilli, store: rand.Uint64() | 1}
	if r.Tail {
		point.timeMilli = max(point.timeMilli, upToMilli) // the tail may have grown during the restore
	}
	if r.Drill {
		*point = restorePoint{}
	}
	note := datadir.Restored{UpToMilli: upToMilli, Consensus: r.Restored.origin.cluster, Drill: r.Drill}
	return errors.Join(r.notes.write(r.FS, r.Dir), note.Write(r.FS, r.Dir))
}

var storeDirs = []string{datadir.SnapshotDir, results.DirName, datadir.WALDir}

// claim locks the new directory, and marks it as unfinished.
func (r *restore) claim() (io.Closer, error) {
	if err := r.refuseOthers(); err != nil {
		return nil, err
	}
	if err := r.FS.MkdirAll(r.Dir); err != nil {
		return nil, err
	}
	lock, err := r.FS.Lock(path.Join(r.Dir, datadir.LockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%s: %w; stop it first", r.Dir, datadir.ErrInUse)
	}
	if err != nil {
		return nil, err
	}
	if err = r.refuseOthers(); err == nil { // again, now that we hold the lock
		err = writeText(r.FS, path.Join(r.Dir, datadir.ManifestName), []byte(datadir.UnfinishedRestore))
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (r *restore) refuseOthers() error {
	text, _ := vfs.ReadSmall(r.FS, path.Join(r.Dir, datadir.ManifestName), int64(len(datadir.UnfinishedRestore))+1)
	if string(text) == datadir.UnfinishedRestore {
		return nil
	}
	return tool.EmptyFor(r.FS, r.Dir, 0)
}

// clear removes what an interrupted restore has left.
func (r *restore) clear() error {
	for _, dir := range storeDirs {
		if err := r.clearDir(dir, ""); err != nil {
			return err
		}
	}
	if err := r.FS.Remove(path.Join(r.Dir, unpublishedName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// clearDir removes all files but spared from one of storeDirs.
func (r *restore) clearDir(dir, spared string) error {
	names, err := datadir.List(r.FS, path.Join(r.Dir, dir))
	for _, name := range names {
		if name != spared {
			err = errors.Join(err, r.FS.Remove(path.Join(r.Dir, dir, name)))
		}
	}
	return err
}

func (r *restore) write() error {
	g := r.Restored.Generation
	m := datadir.Manifest{FirstSegment: 1, ReachLSN: g.LastLSN, ReachT: g.lastT}
	if err := r.clear(); err != nil {
		return err
	}
	if err := r.refuseUnfinishedCopy(); err != nil {
		return err
	}
	var after journal.LSN
	if g.snapshot != (object{}) {
		ref, err := r.copySnapshot(g.snapshot)
		if err != nil {
			return err
		}
		// Segment 1 would claim that the log is complete without the snapshot.
		m.Snapshots, m.FirstSegment, after = []datadir.SnapshotRef{ref}, 2, ref.LastLSN
	}
	if err := r.copyResults(g.results); err != nil {
		return err
	}
	if err := r.writeLog(&m, after); err != nil {
		return err
	}
	if r.Keep != nil {
		amended, err := r.keepOperations(&m)
		if err != nil {
			return err
		}
		m = *amended
	}
	if err := r.syncDirs(); err != nil {
		return err
	}
	if err := r.writeNotes(); err != nil {
		return err
	}
	return m.Write(r.FS, r.Dir)
}

// wasRemoved reports whether the generation is gone. A restore takes no lock, so that a long drill stops no backup.
func (r *restore) wasRemoved() bool {
	_, err := r.from.readManifest(r.Restored.Number)
	return errors.Is(err, fs.ErrNotExist)
}

// refuseUnfinishedCopy finds missing files before anything is copied.
func (r *restore) refuseUnfinishedCopy() error {
	g := *r.Restored.Generation
	if r.AllowLoss {
		g.results = nil
	}
	var lacking []string
	for _, o := range g.objects() {
		if sizeBytes, err := r.from.sizeOf(o); errors.Is(err, fs.ErrNotExist) || err == nil && sizeBytes < o.sizeBytes {
			lacking = append(lacking, r.from.pathOf(o))
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	return fmt.Errorf("generation %d is incomplete: %s is missing or too short (%d of %d files are). %s",
		g.Number, lacking[0], len(lacking), len(r.Restored.objects()), r.from.advice())
}

func (r *restore) syncDirs() error {
	names, err := r.FS.List(r.Dir)
	for _, dir := range storeDirs {
		if slices.Contains(names, dir) {
			err = errors.Join(err, r.FS.SyncDir(path.Join(r.Dir, dir)))
		}
	}
	return err
}

// copy copies o from fsys to name. It returns a damageError if the content does not match o.
func (r *restore) copy(fsys vfs.FS, o object, name string) error {
	if err := r.FS.MkdirAll(path.Dir(name)); err != nil {
		return err
	}
	written, err := writeVerified(r.FS, name, contentOf(fsys, r.from.pathOf(o), r.meter), &meter{})
	if err == nil && written != o {
		return &damageError{r.from.pathOf(o), errChanged}
	}
	return err
}

func (r *restore) copySnapshot(o object) (ref datadir.SnapshotRef, err error) {
	f, err := r.from.FS.OpenRead(r.from.pathOf(o))
	if err != nil {
		return ref, readError(r.from.pathOf(o), err)
	}
	defer f.Close() // only read from
	reader, err := snapshot.Open(f, o.name())
	if damage := (*snapshot.DamageError)(nil); errors.As(err, &damage) && !damage.Newer {
		return ref, &damageError{r.from.pathOf(o), errors.New(damage.Reason)}
	}
	if err != nil {
		return ref, err
	}
	info := reader.Info()
	ref = datadir.SnapshotRef{ID: info.ID, LastLSN: info.LastLSN, SizeBytes: info.SizeBytes, Checkpoint: info.Checkpoint}
	return ref, r.copy(r.from.FS, o, path.Join(r.Dir, datadir.SnapshotDir, ref.Name()))
}

// copyResults copies the result files. With AllowLoss it continues after damage. That is safe, because the server
// verifies each record when it reads it (I15).
func (r *restore) copyResults(files []resultFile) error {
	for _, f := range files {
		name := resultName(f.id)
		err := r.copy(salvaging{r.from.FS}, f.object, path.Join(r.Dir, name))
		switch damaged := isDamage(err); {
		case damaged && r.AllowLoss && !r.wasRemoved():
			r.Restored.Damaged = append(r.Restored.Damaged, name)
		case damaged:
			return fmt.Errorf("%w (a result file: if no copy of it is intact, --allow-loss restores all keys and all other records)", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// segmentBytes is small, so that the zeros in the last segment take little time and space.
const segmentBytes = 16 << 20

// writeLog writes the records after the snapshot to a new log, and puts its id into m. Without records it writes
// nothing, and the first start begins the log.
func (r *restore) writeLog(m *datadir.Manifest, after journal.LSN) error {
	if len(r.Restored.log) == 0 && !r.Tail {
		return nil
	}
	log, _, err := wal.Open(wal.Options{
		FS: r.FS, Dir: path.Join(r.Dir, datadir.WALDir), SegmentBytes: segmentBytes, Policy: journal.Always, Inline: true,
		FirstLSN: after + 1, FirstSegment: m.FirstSegment,
	}, nil, nil)
	if err != nil {
		return err
	}
	m.LogID = log.ID()
	err = r.from.readLog(r.Restored.Generation, after, r.meter, func(part *wal.Entry) error { return commit(log, part) })
	if err == nil && r.Tail {
		err = r.writeTail(log)
		m.ReachLSN, m.ReachT = log.Last(), max(m.ReachT, log.LastT())
	}
	return errors.Join(err, log.Close())
}

// writeTail appends the tail to the new log. It commits many small parts together, because each commit is a sync.
func (r *restore) writeTail(log *wal.Log) (err error) {
	r.Restored.Tail, err = r.from.readTail(r.Restored.Generation, r.UntilMilli, func(next *draft) error {
		if next.empty() {
			return nil
		}
		if log.BufferBytes()+int64(next.batch.Bytes()) < partBytes {
			return appendTo(log, next.records())
		}
		return commit(log, next.records())
	})
	if err != nil {
		return err
	}
	return errors.Join(r.refuseGap(r.Restored.Tail), log.Commit(log.Last()))
}

func commit(log *wal.Log, records *wal.Entry) error {
	if err := appendTo(log, records); err != nil {
		return err
	}
	return log.Commit(log.Last())
}

func appendTo(log *wal.Log, records *wal.Entry) error {
	log.Lock()
	defer log.Unlock()
	return records.Each(func(_ journal.LSN, tMilli int64, payload []byte) error {
		log.Done(append(log.Next(tMilli), payload...))
		return nil
	})
}

// LossAfter completes a sentence about a restored store.
func LossAfter(upToMilli int64) string {
	return "has the data up to " + TimeText(upToMilli) + ". Later operations can run again, and later events of an inbox are lost"
}
