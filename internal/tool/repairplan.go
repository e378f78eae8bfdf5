package tool

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// plan reads everything and decides what to do. It changes nothing.
func (r *repair) plan() error {
	if err := r.planManifest(); err != nil {
		return err
	}
	if r.version.OfNode {
		return fmt.Errorf("%s belongs to a node of a cluster. Do not repair it. If it is damaged, %s. "+
			"If most nodes are permanently lost, use --new-cluster", r.Path, adviceForNode)
	}
	if err := r.planSnapshots(); err != nil {
		return err
	}
	if err := r.planLog(); err != nil {
		return err
	}
	if r.dropped > 0 {
		r.found("%s can no longer be used: the log after it is damaged", r.good[len(r.good)-1].File())
	}
	r.next.Snapshots = r.good[:len(r.good)-r.dropped]
	for _, i := range r.infos[:len(r.next.Snapshots)] {
		r.next.ReachT = max(r.next.ReachT, i.LastT)
	}
	r.Kept = r.kept()
	return nil
}

// planManifest reads the manifest. Without one, it goes by the files that exist.
func (r *repair) planManifest() error {
	var err error
	var refused *datadir.ManifestError
	switch r.Target, err = r.surveyed(); {
	case errors.As(err, &refused) && refused.Missing:
		r.found("%s is missing", datadir.ManifestName)
	case errors.As(err, &refused) && !refused.Newer:
		p := Problem{File: datadir.ManifestName, Line: refused.Line, Offset: -1, What: refused.Reason}
		r.found("%s", p.text())
		r.outdated = refused.Outdated
	case err != nil:
		return err
	case r.version.Manifest != nil:
		r.manifest = new(r.version.Assumed())
	}
	return nil
}

// planSnapshots reads the snapshots that the manifest names, or all that exist, and keeps
// the newest good ones.
func (r *repair) planSnapshots() error {
	refs := r.version.Assumed().Snapshots
	if r.manifest == nil {
		var err error
		if refs, err = datadir.ListSnapshots(r.FS, r.Path); err != nil {
			return err
		}
	}
	for _, ref := range refs {
		if err := r.planSnapshot(ref); err != nil {
			return err
		}
	}
	return nil
}

// keptSnapshots is how many snapshots a manifest names.
const keptSnapshots = 2

func (r *repair) planSnapshot(ref datadir.SnapshotRef) error {
	name := ref.File()
	info, err := r.verify(r.FS, path.Join(r.Path, name))
	var damage *snapshot.DamageError
	switch {
	case errors.As(err, &damage) && damage.Newer:
		return err
	case errors.As(err, &damage):
		r.found("%s, offset %d: %s", name, damage.Offset, damage.Reason)
	case errors.Is(err, fs.ErrNotExist):
		r.found("%s is missing", name)
		return nil
	case EnvironmentError(err) != nil:
		return EnvironmentError(err)
	case err != nil:
		r.found("%s: %v", name, err)
	case r.manifest != nil && ref.Check(name, info) != nil:
		r.found("%s is not the snapshot that the manifest names", name)
	case len(r.good) < keptSnapshots && info.ID == ref.ID && info.Checkpoint == ref.Checkpoint && (len(r.good) == 0 || info.LastLSN <= r.good[len(r.good)-1].LastLSN):
		r.good = append(r.good, datadir.SnapshotRef{ID: info.ID, LastLSN: info.LastLSN, SizeBytes: info.SizeBytes, Checkpoint: info.Checkpoint})
		if info.Checkpoint { // without it, the keys of a damaged result file would be lost too
			r.Note = "repair does not read or repair result files. " + progname.Server() + " check reads them"
		}
		r.infos = append(r.infos, info)
		return nil
	}
	r.bad = append(r.bad, name)
	return nil
}

// planLog finds the oldest good snapshot that the log continues. If there is none, it
// decides how to cut the log so that it continues the newest one.
func (r *repair) planLog() error {
	if len(r.good) == 0 {
		if !r.fromBeginning() {
			r.planNext()
			r.planTake()
			return nil
		}
		report, err := r.inspectLog(0)
		if err != nil {
			return r.planCut(err)
		}
		r.keepLog(&report, 0)
		return nil
	}
	oldest := len(r.good) - 1
	if r.withoutLog() {
		oldest = 0
	}
	var err error
	for i := oldest; i >= 0; i-- {
		var report wal.Report
		report, err = r.inspectLog(r.good[i].LastLSN)
		// From an older snapshot, the log must lead to the newest one.
		if err == nil && (i == 0 || report.LastLSN >= r.newestLSN()) {
			r.dropped = oldest - i
			r.keepLog(&report, r.good[i].LastLSN)
			return nil
		}
	}
	return r.planCut(err)
}

// withoutLog reports whether the store had only snapshots and no log.
func (r *repair) withoutLog() bool {
	if r.manifest != nil {
		return r.manifest.LogID == 0
	}
	return len(r.segments()) == 0
}

// fromBeginning reports whether the log may contain the whole store, although there were
// snapshots.
func (r *repair) fromBeginning() bool {
	if r.manifest != nil {
		return slices.Contains(r.version.Bases(), nil)
	}
	return len(r.segments()) > 0 && r.oldestSegment() == 1 || len(r.bad) == 0
}

// newestLSN returns the last record that the newest snapshot contains.
func (r *repair) newestLSN() journal.LSN {
	if len(r.good) == 0 {
		return 0
	}
	return r.good[0].LastLSN
}

// logOptionsFor returns the options to open the repaired log. They do not require that the
// log reaches as far as it once did.
func (r *repair) logOptionsFor(base journal.LSN) wal.Options {
	o := r.version.LogAfter(base).Options
	o.ReachLSN, o.MustExist = 0, false
	if r.manifest == nil {
		o.FirstSegment = r.oldestSegment()
	}
	return o
}

func (r *repair) inspectLog(base journal.LSN) (wal.Report, error) {
	return r.eachRecord(&datadir.Log{Options: r.logOptionsFor(base)}, func(*wal.Found, *op.Op) error { return nil })
}

// segments returns the numbers of the existing segments, ascending.
func (r *repair) segments() []uint64 {
	seqs, _ := wal.Segments(r.FS, r.walDir()) // reading the log will report the error
	return seqs
}

func (r *repair) oldestSegment() uint64 {
	if seqs := r.segments(); len(seqs) > 0 {
		return seqs[0]
	}
	return 1
}

// keepLog plans for a log that is undamaged, but may be too short.
func (r *repair) keepLog(report *wal.Report, base journal.LSN) {
	r.log = logKept
	last := max(report.LastLSN, base)
	r.last = last
	r.next = datadir.Manifest{LogID: report.LogID, FirstSegment: r.oldestSegment(), ReachLSN: last, ReachT: report.LastT}
	if m := r.manifest; m != nil {
		r.next.FirstSegment, r.next.ReachT = m.FirstSegment, max(m.ReachT, report.LastT)
		r.next.ReachLSN = min(m.ReachLSN, last)
		if m.LogID != 0 && report.LogID == 0 {
			r.found("the log is missing")
		}
	}
	reach := r.reach()
	if reach > last {
		r.found("the log ends with record %d, but it was synced up to record %d", last, reach)
	}
	// The manifest knows only how far the log reached at the last start, snapshot or stop.
	r.lost(last, reach, 0, report.LogID == 0 && (r.manifest == nil || r.manifest.LogID != 0))
}

// reach returns the last record that was on disk according to the manifest, in the log or
// in a snapshot.
func (r *repair) reach() journal.LSN {
	m := r.manifest
	switch {
	case m == nil:
		return 0
	case len(m.Snapshots) == 0:
		return m.ReachLSN
	}
	return max(m.ReachLSN, m.Snapshots[0].LastLSN)
}

// lost describes what is lost after record last, if the log is known to have reached record
// reach. readable is how many of the lost records can still be read. perhaps means that
// nobody knows how far the log reached.
func (r *repair) lost(last, reach journal.LSN, readable int64, perhaps bool) {
	if reach <= last {
		r.Lost = ""
		if perhaps || r.outdated {
			r.Lost = fmt.Sprintf("perhaps records after record %d: we cannot tell how far the log reached", last)
		}
		return
	}
	r.Lost = fmt.Sprintf("records %d to %d", last+1, reach)
	if reach == last+1 {
		r.Lost = fmt.Sprintf("record %d", reach)
	}
	r.Lost += " at least"
	if readable > 0 {
		r.Lost += fmt.Sprintf(", %d of them can still be read", readable)
	}
}

// planCut plans for a log that continues no good snapshot. It chooses the cut that keeps
// most records. If several snapshots allow this, it uses the oldest.
func (r *repair) planCut(err error) error {
	var damage *wal.DamageError
	if !errors.As(err, &damage) {
		return fmt.Errorf("this cannot be repaired: %w", err)
	}
	r.found("%s: %s", path.Join(datadir.WALDir, damage.Where()), damage.Reason)
	r.planNext()
	best, err := wal.Repair(r.logOptionsFor(r.newestLSN()), "")
	switch {
	case errors.As(err, &damage) && damage.Kind == wal.DamageForeign:
		r.dropped = max(len(r.good)-1, 0)
		r.planTake()
		return nil
	case err != nil:
		return err
	}
	r.log, r.cutBase = logCut, r.newestLSN()
	for i := len(r.good) - 1; i > 0; i-- {
		if report, err := wal.Repair(r.logOptionsFor(r.good[i].LastLSN), ""); err == nil && report.LastLSN == best.LastLSN {
			best, r.cutBase = report, r.good[i].LastLSN
			r.dropped = len(r.good) - 1 - i
			r.cutLost(&best)
			return nil
		}
	}
	r.dropped = max(len(r.good)-1, 0)
	r.cutLost(&best)
	return nil
}

// cutLost describes what a cut of the log loses.
func (r *repair) cutLost(report *wal.RepairReport) {
	r.last = report.LastLSN
	r.lost(r.last, max(r.reach(), report.LostLastLSN), report.LostRecords, report.Unreadable)
}

// planNext prepares the new manifest if the log changes.
func (r *repair) planNext() {
	r.next = datadir.Manifest{FirstSegment: r.oldestSegment()}
	if m := r.manifest; m != nil {
		r.next = datadir.Manifest{LogID: m.LogID, FirstSegment: m.FirstSegment, ReachT: m.ReachT}
	}
}

// planTake plans for a log that is of no use. It is moved away and a new one begins.
func (r *repair) planTake() {
	r.log = logTaken
	seqs := r.segments()
	last := r.next.FirstSegment
	if len(seqs) > 0 {
		last = max(last, seqs[len(seqs)-1])
	}
	r.next.LogID, r.next.FirstSegment, r.next.ReachLSN = 0, last+1, r.newestLSN()
	if len(r.good) == 0 {
		r.Lost = "all keys: no snapshot is left, and the log cannot be read from its first record on"
		return
	}
	r.Lost = fmt.Sprintf("all records after record %d: the log cannot be read from there on", r.newestLSN())
}

// kept describes the store after the repair.
func (r *repair) kept() string {
	text := "an empty store"
	if len(r.next.Snapshots) > 0 {
		text = fmt.Sprintf("%s (%s, as of record %d)", r.good[0].File(), counted(r.infos[0].Keys, "key"), r.good[0].LastLSN)
	}
	switch {
	case r.log == logTaken, r.last == r.newestLSN():
	case len(r.next.Snapshots) == 0:
		text = fmt.Sprintf("the log up to record %d", r.last)
	default:
		text += fmt.Sprintf(" and the log up to record %d", r.last)
	}
	return text
}
