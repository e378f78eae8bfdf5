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
	Keep  int  // how many generations stay; 0 keeps all
	Adopt bool // go on if the newest generation is of another store, or has more records
	// SharesDisk says that the backup directory is on the store's disk. A running server then keeps enough free space.
	SharesDisk bool
	// Pace is called between small steps if a server uses the store. It may sleep, or be nil.
	Pace func()
}

// Created is the result of Create.
type Created struct {
	*Generation
	Caveat   string // why acknowledged writes may be missing, or ""
	NewBytes int64
	Replaced []string // files of the backup directory that were damaged, and are intact again
	Damaged  []Damage // files of the store
	Removed  []int    // generations
	Unlisted []int    // generations whose manifest cannot be read
}

// Create adds a generation with the state of the store, and then removes old ones. If only the removal
// fails, Create returns both a result and an error.
//
//  1. The store's files are read, verified and named by their contents.
//  2. The log is written, and then the files of which d has no intact copy. Each is read back.
//  3. The manifest is written.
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
	if c.from, err = store.open(); err != nil {
		return nil, err
	}
	defer c.from.Close()
	if c.from.inUse {
		c.to = &Directory{FS: d.FS, Path: d.Path, Progress: d.Progress, pace: o.Pace}
	}
	if err := c.survey(); err != nil {
		return nil, err
	}
	if err := c.refuseOtherStore(); err != nil {
		return nil, err
	}
	if err := c.write(); err != nil {
		_ = d.sweep(nil) // it only frees space, and err is the error to report
		return nil, c.explain(err)
	}
	if o.Keep > 0 {
		c.Removed, err = d.prune(o.Keep)
	}
	c.Unlisted = slices.DeleteFunc(c.Unlisted, func(number int) bool { return slices.Contains(c.Removed, number) })
	if err = errors.Join(err, d.sweep(nil)); err != nil {
		err = fmt.Errorf("generation %d is complete, but old files could not be removed: %w", c.Number, err)
	}
	return &c.Created, err
}

// creation is the state of one Create.
type creation struct {
	Options
	Created
	from     *source
	chosen   *selection
	logBytes int64 // of the records after the snapshot
	to       *Directory
	earlier  []*Generation // the newest first
}

func (c *creation) readEarlier() error {
	all, err := c.to.generations()
	c.Generation = &Generation{Number: 1}
	for _, g := range all {
		c.Number = max(c.Number, g.number+1)
		switch {
		case errors.Is(g.err, errNewer):
			return fmt.Errorf("%s: %w", path.Join(c.to.Path, manifestName(g.number)), g.err)
		case g.err != nil:
			c.Unlisted = append(c.Unlisted, g.number)
		default:
			c.earlier = append(c.earlier, g.Generation)
		}
	}
	return err
}

func (c *creation) survey() (err error) {
	s := survey{from: c.from, to: c.to, earlier: c.earlier, files: map[uint32]storeFile{}}
	if c.chosen, err = s.choose(); err != nil {
		return err
	}
	c.Damaged, c.Caveat = s.damaged, c.from.caveat
	c.origin, c.snapshot = c.from.origin(&c.chosen.info), c.chosen.file.object
	for _, f := range c.chosen.results {
		c.results = append(c.results, f.resultFile)
		if i := slices.IndexFunc(c.Damaged, func(d Damage) bool { return d.File == resultName(f.id) }); i >= 0 && !f.damaged {
			c.Damaged[i].GoodCopy = f.path
		}
	}
	return nil
}

// continues reports whether both have the same log, or are nodes of the same cluster.
func (o origin) continues(before origin) bool {
	return o.log != 0 && o.log == before.log || o.cluster != 0 && o.cluster == before.cluster
}

const adoptAdvice = "No generation was added or removed. Use another directory. " +
	"With --adopt, this store continues the generations there, and --keep removes the earlier ones"

// refuseOtherStore and refuseOlderStore protect the generations from a timer. After a disk was lost, it would replace
// them by backups of an empty store.
func (c *creation) refuseOtherStore() error {
	if c.Adopt || len(c.earlier) == 0 || c.origin.store == c.earlier[0].origin.store || c.origin.continues(c.earlier[0].origin) {
		return nil
	}
	return fmt.Errorf("%s has the backups of another store than %s. %s", c.to.Path, c.from.dir, adoptAdvice)
}

func (c *creation) refuseOlderStore() error {
	if c.Adopt || len(c.earlier) == 0 {
		return nil
	}
	newest := c.earlier[0]
	if justRestored := c.from.last.restored && !c.origin.continues(newest.origin); justRestored || c.LastLSN >= newest.LastLSN {
		return nil
	}
	return fmt.Errorf("%s ends with record %d, but generation %d in %s already has record %d. %s",
		c.from.dir, c.LastLSN, newest.Number, c.to.Path, newest.LastLSN, adoptAdvice)
}

func (c *creation) explain(err error) error {
	if !vfs.IsNoSpace(err) {
		return err
	}
	return fmt.Errorf("%s is full: %w. The earlier generations are whole. Free some space, or delete the oldest manifests in %s, and try again",
		c.to.Path, err, path.Join(c.to.Path, generationsDir))
}

func (c *creation) write() error {
	// What an interrupted backup has left is used again, or makes room.
	if err := c.to.sweep(c.objects()); err != nil {
		return err
	}
	if err := c.writeLog(); err != nil {
		return err
	}
	if err := c.refuseOlderStore(); err != nil {
		return err
	}
	if err := c.copyFiles(c.chosen.files()); err != nil {
		return err
	}
	if c.TimeMilli = c.from.beganMilli; c.Caveat != "" {
		c.TimeMilli = min(c.TimeMilli, c.lastT) // so the metric shows how old the data is
	}
	return c.to.publish(c.Generation)
}

func (c *creation) writeLog() error {
	w := newLogWriter(func(part []byte) error {
		o, _ := contentIn(part).identify(io.Discard) // it is in memory
		c.log = append(c.log, o)
		if has, err := c.has(o, c.to.silentMeter()); has || err != nil {
			return err
		}
		return c.add(o, contentIn(part))
	})
	after := c.chosen.info.LastLSN
	c.LastLSN, c.lastT = after, max(c.chosen.info.LastT, c.from.manifest.ReachT)
	err := c.from.readLog(c.chosen.base, func(f *wal.Found) error {
		c.LastLSN, c.lastT, c.logBytes = f.LSN, max(c.lastT, f.TMilli), c.logBytes+int64(len(f.Payload))
		return w.add(f)
	})
	if err == nil {
		err = w.flush()
	}
	if err != nil {
		return err
	}
	return c.verifyLog(after)
}

// verifyLog decodes what was written. Only then is it known which keys still lack their record.
func (c *creation) verifyLog(after journal.LSN) error {
	var record op.Op
	lost := &c.chosen.lost
	err := c.to.readLog(c.Generation, after, c.to.silentMeter(), func(part *wal.Entry) error {
		return part.Each(func(lsn journal.LSN, _ int64, payload []byte) error {
			if err := op.Decode(payload, &record); err != nil {
				return fmt.Errorf("record %d of the store's log: %w", lsn, err)
			}
			lost.Follow(&record)
			return nil
		})
	})
	for i := range c.results {
		f := &c.results[i]
		f.lost = lost.Count(resultName(f.id))
		if f.lost > 0 && !f.damaged {
			c.Damaged = append(c.Damaged, Damage{File: resultName(f.id), Reason: "the log changed records while this file was damaged"})
		}
	}
	for i := range c.Damaged {
		c.Damaged[i].Cost = lost.Describe(c.Damaged[i].File)
	}
	return err
}

// copyFiles reads the copies that are there already. Otherwise one damaged copy would spoil all later generations.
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
	if err := c.leaveRoom(copying.totalBytes); err != nil {
		return err
	}
	for _, f := range lacking {
		if err := c.add(f.object, contentOf(f.fs, f.path, copying)); err != nil {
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
	if err != nil && (!errors.Is(err, errMissing) || c.wasWritten(o)) {
		c.Replaced = append(c.Replaced, path.Join(filesDir, o.name()))
	}
	return err == nil, nil
}

func (c *creation) wasWritten(o object) bool {
	return slices.ContainsFunc(c.earlier, func(g *Generation) bool { return slices.Contains(g.objects(), o) })
}

func (c *creation) add(o object, from content) error {
	if err := c.leaveRoom(o.sizeBytes); err != nil {
		return err
	}
	c.NewBytes += o.sizeBytes
	return c.to.put(c.to.pathOf(o), o, from)
}

// leaveRoom returns an error if the backup would take space that the server needs.
func (c *creation) leaveRoom(sizeBytes int64) error {
	if !c.SharesDisk || !c.from.inUse || sizeBytes == 0 {
		return nil
	}
	d, err := wal.BudgetBeforeOpen(c.from, path.Join(c.from.dir, datadir.WALDir)), error(nil)
	if d.FreeBytes, err = c.to.FS.FreeBytes(c.to.Path); err != nil {
		d.FreeBytes = budget.Unlimited
	}
	// The server keeps as much as its store takes in memory. Another process can only estimate that.
	d.NeedBytes[budget.Checkpoint] = 3*c.chosen.info.SizeBytes + c.logBytes
	d.NeedBytes[budget.Write] = d.WriteBytes(wal.DefaultSegmentBytes, d.NeedBytes[budget.Restart])
	if sizeBytes > d.Grant(budget.Backup) {
		return vfs.NoSpace("together with the server on the same disk, the backup", d.KeptFrom(budget.Backup)+sizeBytes, d.FreeBytes)
	}
	return nil
}
