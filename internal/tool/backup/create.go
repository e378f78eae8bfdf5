package backup

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Options control Create.
type Options struct {
	// How many generations stay: the newest ones, and the last of so many days and weeks. Without any of them, all stay.
	Keep, KeepDaily, KeepWeekly int
	// KeepTail is for the backup process: the tail of this many generations stays, counted as for Keep. If it is 0, the
	// tail of the last two stays.
	KeepTail int

	Adopt  bool   // go on if the newest generation is of another store, or has more records
	Mirror Remote // or nil
	// Published is called when the directory has the generation, before the slower upload to the mirror. It may be nil.
	Published func(*Created)
	// SharesDisk says that the backup directory is on the store's disk. A running server then keeps enough free space.
	SharesDisk bool
	// Pace is called between small steps if a server uses the store. It may sleep, or be nil.
	Pace func()

	// The backup process sets these.
	everyMilli   int64 // the generations of one such period count as one for Keep
	minNumber    int
	tail         tailID // that it copies
	mirrorsLater bool
	// uploading returns the generation that is being sent to the mirror, or 0. That generation is not removed.
	// Otherwise a mirror whose uploads take longer than Keep allows would never get one.
	uploading func() int
}

// Created is the result of Create.
type Created struct {
	*Generation
	Pruned
	Caveat      string // why acknowledged writes may be missing, or ""
	PurgedMilli int64  // it has no data that was removed before this time. 0 if that is not known
	NewBytes    int64
	Replaced    []string  // files of the backup directory that were damaged, and are intact again
	Damaged     []Damage  // files of the store
	Unchanged   bool      // the store is stopped, and this earlier generation has all of it
	TookOver    bool      // the store now takes the place of the one that it was made from
	MadeByCopy  int       // a generation that a copy of the data directory may have made, or 0
	Mirrored    *Mirrored // nil unless a mirror has the generation

	notes notes // for the data directory
}

// Create adds a generation with the state of the store, and then removes old ones. If only the removal or the mirror
// fails, Create returns both a result and an error. If the newest generation has all of a stopped store, it takes the
// place of the new one.
//
//  1. The store's files are read, verified and named by their contents.
//  2. The log is written, and then the files of which d has no intact copy. Each is read back.
//  3. The manifest is written.
//  4. The mirror gets the files, and then the manifest.
func (d *Directory) Create(store *Store, o Options) (done *Created, err error) {
	lock, err := d.lock()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	c := &creation{Options: o, to: d}
	if err := c.readEarlier(); err != nil {
		return nil, err
	}
	c.from, err = store.open()
	if err != nil {
		return nil, err
	}
	c.keepTail = o.tailRetention(c.from.manifest.LogID, c.earlier)
	if c.keepTail.generations > 0 {
		c.from.endAtCommit()
	}
	if c.from.inUse {
		c.to = &Directory{FS: d.FS, Path: d.Path, Progress: d.Progress, pace: o.Pace}
	}
	err = c.add()
	c.from.Close() // before the mirror, because the store's removed files take space until then
	if err != nil {
		return nil, err
	}
	c.notes = c.from.notes.after(c.Generation, o.Mirror == nil && !o.mirrorsLater)
	if o.Published != nil {
		o.Published(&c.Created)
	}
	err = errors.Join(c.removeOld(), c.updateMirror())
	c.notes = c.notes.after(c.Generation, c.Mirrored != nil)
	return &c.Created, err
}

// creation is the state of one Create.
type creation struct {
	Options
	Created
	from      *source
	chosen    *selection
	logBytes  int64 // of the records after the snapshot
	to        *Directory
	before    contents // of to
	earlier   []listed // that can be read, the newest first
	mirror    *mirror  // or nil
	mirrorErr error    // why the mirror gets nothing
}

// readEarlier lists the existing generations, and gives the new one a number that is free in the directory and in the
// mirror.
func (c *creation) readEarlier() (err error) {
	c.before, err = c.to.contents()
	if err != nil {
		return err
	}
	c.Generation, c.earlier = &Generation{Number: max(c.before.nextNumber(), c.minNumber)}, readableOf(c.before.all)
	if c.Mirror != nil {
		c.mirror = &mirror{Remote: c.Mirror}
		c.mirrorErr = c.mirror.look()
		c.Number = max(c.Number, c.mirror.nextNumber())
	}
	return nil
}

// add does the steps 1 to 3.
func (c *creation) add() error {
	if err := c.survey(); err != nil {
		return err
	}
	if err := c.admit(c.to.Path, c.before); err != nil {
		return err
	}
	c.MadeByCopy = c.madeByCopy(c.earlier)
	if c.mirror != nil && c.mirrorErr == nil {
		there := readableOf(c.mirror.all)
		c.mirrorErr, c.MadeByCopy = c.admit(c.Mirror.String(), c.mirror.contents), max(c.MadeByCopy, c.madeByCopy(there))
	}
	// Trouble with the mirror does not stop the local backups. But on a new machine, only the mirror knows the right store.
	if c.mirrorErr != nil && len(c.earlier) == 0 {
		return c.mirrorErr
	}
	if c.TookOver && c.neverStarted() && !c.takesOverUnstarted() {
		return notStarted(c.from.dir)
	}
	c.restoredMilli, c.leftTail = c.from.restored.UpToMilli, c.longerTail()
	err := c.write()
	if vfs.IsNoSpace(err) && c.freeSpace() {
		err = c.write()
	}
	if err != nil {
		_ = c.to.sweep(nil) // it only frees space, and err is the error to report
		return c.explain(err)
	}
	return nil
}

// longerTail returns the value of marks.leftTail: it identifies a tail with more records than the store, or is 0. The
// tails were listed before the store was pinned, so such a tail must belong to another history.
func (c *creation) longerTail() (since int) {
	places := []tails{c.before.tails}
	if c.mirror != nil {
		places = append(places, c.mirror.tails)
	}
	for _, all := range places {
		if t := all.of(c.Generation); t.end.last > c.LastLSN {
			since = max(since, t.since)
		}
	}
	return since
}

// freeSpace removes the generations now that would be removed after the backup. It reports whether there were any.
func (c *creation) freeSpace() bool {
	all, err := c.to.inventory()
	archived, tailsErr := c.to.tails()
	if err != nil || tailsErr != nil {
		return false
	}
	files := verified{c.to, map[object]bool{}, nil}
	old, _ := c.planFor(c.Generation, all, archived, func(g listed) bool { return g.whole && !slices.ContainsFunc(g.objects(), files.lacks) })
	c.Removed, _ = c.to.prune(old, c.objects()) // the next write fails again if this has not helped
	return len(c.Removed) > 0
}

func (c *creation) removeOld() error {
	all, err := c.to.inventory()
	archived, tailsErr := c.to.tails()
	if err = errors.Join(err, tailsErr); err == nil {
		early := c.Removed
		c.Pruned, _ = c.plan(all, archived)
		if c.uploading != nil {
			held := c.uploading()
			c.Removed = slices.DeleteFunc(c.Removed, func(number int) bool { return number == held })
		}
		c.Removed, err = c.to.prune(c.Removed, nil)
		c.Removed = append(early, c.Removed...)
	}
	if err == nil && c.everyMilli == 0 { // the backup process prunes at its own time
		err = c.to.pruneTails()
	}
	if err != nil {
		return fmt.Errorf("generation %d is complete, but old files could not be removed: %w", c.Number, err)
	}
	return nil
}

func (c *creation) updateMirror() error {
	if c.mirror != nil && c.mirrorErr == nil {
		c.mirror.verified = c.objects()
		c.Mirrored, c.mirrorErr = c.mirror.update(c.to, c.Generation, &c.Options)
	}
	switch {
	case c.mirrorErr == nil:
		return nil
	case c.Mirrored != nil:
		return fmt.Errorf("%s has generation %d, but old files could not be removed there: %w", c.Mirror, c.Number, c.mirrorErr)
	}
	return fmt.Errorf("generation %d is in %s, but not in its mirror: %w", c.Number, c.to.Path, c.mirrorErr)
}

func (c *creation) survey() (err error) {
	s := survey{from: c.from, to: c.to, earlier: c.earlier, files: map[uint32]storeFile{}}
	c.chosen, err = s.choose()
	if err != nil {
		return err
	}
	c.Damaged, c.Caveat, c.PurgedMilli = s.damaged, c.from.caveat, c.from.purgedMilli
	c.origin, c.snapshot = c.from.origin(&c.chosen.info), c.chosen.file.object
	for _, f := range c.chosen.results {
		c.results = append(c.results, f.resultFile)
		if i := slices.IndexFunc(c.Damaged, func(d Damage) bool { return d.File == resultName(f.id) }); i >= 0 && !f.damaged {
			c.Damaged[i].GoodCopy = f.path
		}
	}
	if err := c.surveyLog(); err != nil {
		return err
	}
	c.date()
	return nil
}

// surveyLog reads the log to find the last record, and counts the records that are lost to damage. That count is final
// only at the end of the log.
func (c *creation) surveyLog() error {
	var record op.Op
	lost := &c.chosen.lost
	c.LastLSN, c.lastT = c.chosen.info.LastLSN, max(c.chosen.info.LastT, c.from.manifest.ReachT)
	c.slots = c.chosen.slots
	m := c.to.silentMeter()
	err := c.from.readLog(c.chosen.base, func(f *wal.Found) error {
		c.LastLSN, c.lastT, c.logBytes = f.LSN, max(c.lastT, f.TMilli), c.logBytes+int64(len(f.Payload))
		err := op.Decode(f.Payload, &record)
		if err == nil {
			err = c.slots.Follow(&record)
		}
		if err != nil {
			return fmt.Errorf("record %d of the store's log: %w", f.LSN, err)
		}
		if lost.Follow(&record); f.LSN%recordsPerTick == 0 {
			m.tick()
		}
		return nil
	})
	if c.slots.State != nil {
		c.slotsText = string(c.slots.State.Encode())
	}
	for i := range c.results {
		f := &c.results[i]
		f.lost = lost.Count(resultName(f.id))
		if f.lost > 0 && !f.damaged {
			c.Damaged = append(c.Damaged, Damage{File: resultName(f.id), Reason: "the log changed records while this file was damaged"})
		}
	}
	if lost.Count(placeholders) > 0 {
		c.Damaged = append(c.Damaged, Damage{File: placeholders, Reason: lackedResults})
	}
	for i := range c.Damaged {
		c.Damaged[i].Cost = lost.Describe(c.Damaged[i].File)
	}
	return err
}

const recordsPerTick = 1024

func (c *creation) explain(err error) error {
	if !vfs.IsNoSpace(err) {
		return err
	}
	earlier := "The earlier generations are whole"
	if len(c.Removed) > 0 {
		earlier = fmt.Sprintf("It did not help to remove the generations %v. The others are whole", c.Removed)
	}
	return fmt.Errorf("%s is full: %w. %s. Free some space, or run this again with a smaller --keep", c.to.Path, err, earlier)
}

func (c *creation) write() error {
	// What an interrupted backup has left is used again, or is removed.
	if err := c.to.sweep(c.objects()); err != nil {
		return err
	}
	if err := c.writeLog(); err != nil {
		return err
	}
	if err := c.copyFiles(c.chosen.files()); err != nil {
		return err
	}
	if newest := c.repeats(); newest != nil {
		c.Generation, c.Unchanged = newest, true
		return c.to.FS.SyncDir(path.Join(c.to.Path, filesDir)) // for the files that were replaced
	}
	return c.to.publish(c.Generation)
}

// writeLog writes the records after the snapshot to the backup directory. It then reads them back and decodes them.
func (c *creation) writeLog() error {
	c.log = nil
	w := newLogWriter(func(part []byte) error {
		o, _ := contentIn(part).identify(io.Discard) // it is in memory
		c.log = append(c.log, o)
		if has, err := c.has(o, c.to.silentMeter()); has || err != nil {
			return err
		}
		return c.put(o, contentIn(part))
	})
	err := c.from.readLog(c.chosen.base, func(f *wal.Found) error {
		if f.LSN > c.LastLSN { // the log of a busy server may have had no clean end to pin
			return nil
		}
		return w.add(f)
	})
	if err == nil {
		err = w.flush()
	}
	if err != nil {
		return err
	}
	var record op.Op
	return c.to.readLog(c.Generation, c.chosen.info.LastLSN, c.to.silentMeter(), func(part *wal.Entry) error {
		return part.Each(func(_ journal.LSN, _ int64, payload []byte) error { return op.Decode(payload, &record) })
	})
}

// copyFiles copies the files that the backup directory lacks. It verifies the existing copies first, because one
// damaged copy would otherwise spoil all later generations.
func (c *creation) copyFiles(files []storeFile) error {
	comparing, copying := c.to.meter("verifying earlier copies", sizeOf(files)), c.to.meter("copying", 0)
	var lacking []storeFile
	for _, f := range files {
		if has, err := c.has(f.object, comparing); err != nil {
			return err
		} else if !has {
			lacking = append(lacking, f)
		}
	}
	copying.totalBytes = sizeOf(lacking)
	if err := c.leaveSpace(copying.totalBytes); err != nil {
		return err
	}
	for _, f := range lacking {
		if err := c.put(f.object, contentOf(f.fs, f.path, copying)); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether the backup directory has an intact copy of o. If it has a damaged one, the caller replaces that.
func (c *creation) has(o object, m *meter) (bool, error) {
	err := c.to.verify(o, m)
	if err := tool.EnvironmentError(err); err != nil {
		return false, err
	}
	if err != nil && (!errors.Is(err, errMissing) || c.wasWritten(o)) && !slices.Contains(c.Replaced, fileName(o)) {
		c.Replaced = append(c.Replaced, fileName(o))
	}
	return err == nil, nil
}

func (c *creation) wasWritten(o object) bool {
	return slices.ContainsFunc(c.earlier, func(g listed) bool { return slices.Contains(g.objects(), o) })
}

func (c *creation) put(o object, from content) error {
	if err := c.leaveSpace(o.sizeBytes); err != nil {
		return err
	}
	err := c.to.put(c.to.pathOf(o), o, from)
	if err == nil {
		c.NewBytes += o.sizeBytes
	}
	return err
}

// leaveSpace returns an error if the backup would take space that the server needs.
func (c *creation) leaveSpace(sizeBytes int64) error {
	if !c.SharesDisk || !c.from.inUse || sizeBytes == 0 {
		return nil
	}
	return c.to.leaveSpace(c.from, c.from.dir, c.chosen.info.SizeBytes, c.logBytes, sizeBytes)
}

// leaveSpace returns an error if writing sizeBytes would take space that a store on the same disk needs. snapshotBytes
// and logBytes are the sizes of that store's newest snapshot and of the log after it.
func (d *Directory) leaveSpace(fsys vfs.FS, dir string, snapshotBytes, logBytes, sizeBytes int64) error {
	freeBytes, err := d.FS.FreeBytes(d.Path)
	if err != nil {
		freeBytes = budget.Unlimited
	}
	disk := wal.BudgetBeforeOpen(fsys, path.Join(dir, datadir.WALDir))
	disk.FreeBytes = freeBytes
	// For a checkpoint, the server reserves as much disk space as its store takes in memory. Another process can only
	// estimate that.
	disk.NeedBytes[budget.Checkpoint] = 3*snapshotBytes + logBytes
	disk.NeedBytes[budget.Write] = disk.WriteBytes(wal.DefaultSegmentBytes, disk.NeedBytes[budget.Restart])
	if sizeBytes > disk.Grant(budget.Backup) {
		return vfs.NoSpace("together with the server on the same disk, the backup", disk.KeptFrom(budget.Backup)+sizeBytes, disk.FreeBytes)
	}
	return nil
}
