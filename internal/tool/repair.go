package tool

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// RepairOptions are the operator's decisions.
type RepairOptions struct {
	Yes   bool // carry out the repair; otherwise only print the plan
	Empty bool // also if nothing can be kept
}

// RepairReport says what Repair did, or would do.
type RepairReport struct {
	Dir     string
	Needed  bool
	Done    bool
	Found   []string     // what is damaged
	Kept    string       // the state of the store after the repair
	Lost    string       // "" if nothing is lost
	Did     []string     // changes that were made, in order
	SaveDir string       // relative to Dir; "" if nothing was moved away
	Group   *GroupReport // after NewCluster, if the store has a map of slots
	Note    string       `json:"note,omitempty"`
}

// errNothingLeft says that the repair would leave an empty store.
var errNothingLeft = errors.New("nothing can be kept: restore a backup, " +
	"or add --empty to continue with an empty store (all files are kept in " + datadir.RepairPrefix + "N)")

// repair is the state of one call of Repair.
type repair struct {
	*Target
	RepairReport
	manifest *datadir.Manifest // the old manifest; nil if missing or damaged
	outdated bool              // the directory has files of different times, so its log may lack its end
	good     []datadir.SnapshotRef
	infos    []snapshot.Info // the good snapshots
	bad      []string        // snapshot files that exist but are damaged
	dropped  int             // number of good snapshots that are no longer useful
	log      logFate
	cutBase  journal.LSN // the log is cut so that it can be read from the record after this one
	last     journal.LSN // last record of the log after the repair
	next     datadir.Manifest
	saveDir  string // directory for what is moved away
}

// logFate says what happens to the log.
type logFate uint8

const (
	logKept  logFate = iota // unchanged
	logCut                  // cut off at its first bad place
	logTaken                // moved away completely, and a new log begins
)

// Repair changes a directory that a start refuses into one that it accepts. It keeps as
// much of the store as can be proven to be right. The steps:
//
//  1. the directory is locked; manifest, snapshots and log are read whole, and
//     what to do is decided. Without Yes this is all.
//  2. If records are lost, a marker file asks for a quarantine. The log is cut, or taken away, with a copy of all that goes.
//  3. Damaged snapshots are moved away.
//  4. The manifest is written.
//
// After a crash in between, a start either refuses the directory or accepts it as the
// repaired one. Repair can then be run again.
func Repair(t *Target, o RepairOptions) (report *RepairReport, err error) {
	if dir, err := t.isStoreDir(); err != nil || !dir {
		return nil, cmp.Or(err, fmt.Errorf("%s is a file; give the data directory to repair", t.Path))
	}
	lock, err := t.FS.Lock(path.Join(t.Path, datadir.LockName))
	if err != nil {
		return nil, lockError(t.Path, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	own := *t
	own.held = true
	r := &repair{}
	r.Dir = t.Path
	var watch *watchedFS
	r.Target, watch = own.watched()
	if err := r.plan(); err != nil || watch.err() != nil {
		return nil, cmp.Or(watch.err(), err)
	}
	own.version = r.version
	own.version.FS, r.Target = own.FS, &own
	if !r.Needed {
		return &r.RepairReport, nil
	}
	if r.empty() && !o.Empty {
		return &r.RepairReport, errNothingLeft
	}
	if !o.Yes {
		return &r.RepairReport, nil
	}
	if err := r.do(); err != nil {
		return &r.RepairReport, fmt.Errorf("the repair stopped, run it again: %w", err)
	}
	r.Done = true
	return &r.RepairReport, nil
}

// empty reports whether the repair would keep nothing of a store that had data.
func (r *repair) empty() bool {
	switch {
	case len(r.next.Snapshots) > 0:
		return false
	case r.log == logKept && r.Lost == "" && len(r.bad) == 0: // there was no data before
		return false
	}
	return r.log == logTaken || r.last == 0
}

func (r *repair) found(format string, args ...any) {
	r.Needed = true
	r.Found = append(r.Found, fmt.Sprintf(format, args...))
}

func (r *repair) did(format string, args ...any) { r.Did = append(r.Did, fmt.Sprintf(format, args...)) }

// do carries out the plan. The plan relies on file names that a killed server may never
// have synced. So do syncs the directories before it changes anything.
func (r *repair) do() error {
	for _, dir := range []string{r.Path, r.snapshotDir(), r.walDir()} {
		if err := r.FS.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := r.markLoss(); err != nil {
		return err
	}
	if err := r.saveManifest(); err != nil {
		return err
	}
	if err := r.doLog(); err != nil {
		return err
	}
	useless := r.bad
	for _, ref := range r.good[len(r.good)-r.dropped:] {
		useless = append(useless, ref.File())
	}
	for _, name := range useless {
		if err := r.takeAway(name); err != nil {
			return err
		}
	}
	if err := r.next.Write(r.FS, r.Path); err != nil {
		return err
	}
	r.did("wrote %s", datadir.ManifestName)
	r.Kept = r.kept()
	return r.takeUnusedResults(r.next.Snapshots)
}

// markLoss makes the next start begin a quarantine, if the plan loses records. It comes before any other change, because
// a repair that is interrupted and run again may no longer see the loss.
func (r *repair) markLoss() error {
	if r.Lost == "" {
		return nil
	}
	return datadir.MarkRepaired(r.FS, r.Path)
}

// saveManifest copies the manifest to the directory for what is moved away.
func (r *repair) saveManifest() error {
	names, err := r.FS.List(r.Path)
	if err != nil {
		return err
	}
	for n := 1; r.saveDir == ""; n++ {
		if name := fmt.Sprintf("%s%d", datadir.RepairPrefix, n); !slices.Contains(names, name) {
			r.saveDir = name
		}
	}
	if !slices.Contains(names, datadir.ManifestName) {
		return nil
	}
	if err := r.makeSaveDir(); err != nil {
		return err
	}
	saved := path.Join(r.Path, r.SaveDir, datadir.ManifestName)
	r.did("copied %s to %s", datadir.ManifestName, r.SaveDir)
	return copyFile(r.FS, path.Join(r.Path, datadir.ManifestName), r.FS, saved, r.progress("copy of the manifest"))
}

// makeSaveDir creates the directory for what is moved away, as soon as it is needed.
func (r *repair) makeSaveDir() error {
	r.SaveDir = r.saveDir
	return r.FS.MkdirAll(path.Join(r.Path, r.SaveDir))
}

func (r *repair) doLog() error {
	switch r.log {
	case logCut:
		return r.cutLog()
	case logTaken:
		names, err := datadir.List(r.FS, r.walDir())
		if err != nil {
			return err
		}
		for _, name := range names {
			if !isSegment(name) {
				continue
			}
			if err := r.takeAway(path.Join(datadir.WALDir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// cutLog cuts the log, and notes how the next start must open the rest.
func (r *repair) cutLog() error {
	report, err := wal.Repair(r.logOptionsFor(r.cutBase), path.Join(r.Path, r.saveDir))
	if err != nil {
		return err
	}
	if len(report.Saved) > 0 {
		r.SaveDir = r.saveDir
	}
	r.did("%s", cutText(&report, r.SaveDir))
	r.cutLost(&report)
	o := r.logOptionsFor(r.cutBase)
	o.LogID = 0 // if nothing was left, a new log was begun
	left, err := wal.Inspect(o, skip, nil)
	if err != nil {
		return err
	}
	r.next.LogID, r.next.ReachT = left.LogID, max(r.next.ReachT, left.LastT)
	if report.BeginsLSN > 0 {
		r.next.FirstSegment = left.Files[0].Seq
	}
	r.next.ReachLSN = report.LastLSN
	if m := r.manifest; m != nil {
		r.next.ReachLSN = min(m.ReachLSN, report.LastLSN)
	}
	return nil
}

// cutText describes what a cut of the log did.
func cutText(report *wal.RepairReport, saveDir string) string {
	where := fmt.Sprintf("after record %d", report.LastLSN)
	if report.BeginsLSN > 0 {
		where = fmt.Sprintf("before record %d", report.BeginsLSN)
		if report.LostRecords > 0 || report.Unreadable {
			where += fmt.Sprintf(" and after record %d", report.LastLSN)
		}
	}
	if len(report.Saved) == 0 {
		return "cut the log " + where + ": the part cut off was empty"
	}
	return fmt.Sprintf("cut the log %s: %s copied to %s", where, sizeText(report.CutBytes), saveDir)
}

// takeAway moves a file of the target to the directory for what is moved away.
func (r *repair) takeAway(name string) error {
	if err := r.makeSaveDir(); err != nil {
		return err
	}
	to := path.Join(r.Path, r.SaveDir)
	if err := r.FS.Rename(path.Join(r.Path, name), path.Join(to, path.Base(name))); err != nil {
		return err
	}
	r.did("moved %s to %s", name, r.SaveDir)
	if err := r.FS.SyncDir(to); err != nil {
		return err
	}
	return r.FS.SyncDir(path.Join(r.Path, path.Dir(name)))
}

// WriteText writes the report for people.
func (r *RepairReport) WriteText(w io.Writer) error {
	var l lines
	if r.Note != "" {
		l.add("note: %s", r.Note)
	}
	if !r.Needed {
		l.add("%s: nothing to repair", r.Dir)
		return l.write(w)
	}
	for _, s := range r.Found {
		l.add("DAMAGED: %s", s)
	}
	would := "would be "
	if r.Done {
		would = ""
	}
	for _, s := range r.Did {
		l.add("%s", s)
	}
	l.add("%skept: %s", would, r.Kept)
	if r.Lost == "" {
		l.add("lost: nothing")
	} else {
		l.add("%slost: %s", would, r.Lost)
	}
	if r.Lost != "" && r.Done {
		l.add("the store starts in quarantine, so no operation begins. %s", quarantine.Advice)
	}
	return l.write(w)
}
