package tool

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// CheckReport is the result of Check.
type CheckReport struct {
	Path      string            `json:"path"`
	InUse     bool              `json:"in_use"`              // a server uses the directory
	Manifest  *datadir.Manifest `json:"-"`                   // see MarshalJSON
	Snapshots []SnapshotReport  `json:"snapshots,omitempty"` // newest first
	Log       *LogReport        `json:"log,omitempty"`
	Idem      *IdemReport       `json:"idem"`
	Dedup     *DedupReport      `json:"dedup,omitempty"` // nil if DEDUP was never used
	Audit     *AuditReport      `json:"audit,omitempty"` // nil if no audit file was given
	Problems  []Problem         `json:"problems,omitempty"`
	Lost      []LostRecord      `json:"unreadable_records,omitempty"`
	Notes     []string          `json:"notes,omitempty"` // remarks that do not stop a start

	lost       lostKeys    // from the snapshot that a start would load
	lostLSN    journal.LSN // the last record that lost has followed
	incomplete bool        // a snapshot was read without some of its records
}

// Problem is one thing that is wrong. Look at the first problem of a report first.
type Problem struct {
	File   string `json:"file"`           // below the directory
	Line   int    `json:"line,omitempty"` // line in the manifest or in an audit file, from 1
	Offset int64  `json:"offset"`         // of the first bad byte, or of the frame that holds it; -1 for the whole file
	What   string `json:"what"`
	Do     string `json:"do"`
}

// SnapshotReport describes one snapshot that was read.
type SnapshotReport struct {
	File string
	Info snapshot.Info
	Good bool // every byte was checked and is right

	proof    *snapshotProof
	compared bool // compared with the log that leads to it
}

// LogReport describes the part of the log that could be read.
type LogReport struct {
	BaseLSN  journal.LSN `json:"base_lsn"` // the log was read from the record after this one
	Segments int         `json:"segments"`
	FirstLSN journal.LSN `json:"first_lsn"`
	LastLSN  journal.LSN `json:"last_lsn"`
	Records  int64       `json:"records"`
	Frames   int64       `json:"frames"`
	LastT    int64       `json:"last_t_ms"`
	TornTail int64       `json:"torn_tail_bytes"`
	Node     *NodeReport `json:"node,omitempty"` // only of a node of a cluster

	good   bool        // the log was read to its end
	id     string      // the log's ID
	oldest journal.LSN // oldest record in the log, or the next one if it is empty
}

// NodeReport describes how far a node of a cluster has come. Of several nodes, the one with the greatest
// term has the longest log, and if that is the same, the one with the greatest entry.
type NodeReport struct {
	Cluster   string `json:"cluster"` // 16 hexadecimal digits
	Node      string `json:"node"`
	Term      uint64 `json:"term"` // of the last entry
	Entry     uint64 `json:"entry"`
	Committed uint64 `json:"committed"` // this entry and those before it are known to be on a majority of the nodes
}

// newNodeReport returns nil for a server alone, and if the log was not read.
func newNodeReport(m *datadir.Manifest, part *logPart) *NodeReport {
	if part.node == nil {
		return nil
	}
	last := part.node.Last()
	return &NodeReport{
		Cluster: fmt.Sprintf("%016x", m.Identity.Cluster), Node: fmt.Sprintf("%016x", m.Identity.Node),
		Term: last.Term, Entry: last.Index, Committed: part.node.Committed(),
	}
}

// Good reports whether a start would find everything that it needs undamaged, and no rule
// of IDEM or DEDUP is broken.
func (r *CheckReport) Good() bool {
	return len(r.Problems) == 0 && !r.breaksRule()
}

func (r *CheckReport) breaksRule() bool {
	return r.Idem != nil && r.Idem.Broken > 0 || r.Dedup != nil && r.Dedup.Broken > 0
}

func (r *CheckReport) problem(file string, offset int64, what, do string) {
	r.Problems = append(r.Problems, Problem{File: file, Offset: offset, What: what, Do: do})
}

func (r *CheckReport) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// checkTries is how often Check reads a directory again because a running server replaced
// audit files meanwhile. These are not pinned.
const checkTries = 5

// Check verifies a data directory or a snapshot file, and an audit file if one is given. If
// the target has no path, it verifies only the audit file. It returns an error only if it
// cannot reach or read the target; everything that is wrong with the target is in the report. While
// a server uses the directory, a problem of the audit file is reported only if a second reading
// finds it again.
func Check(t *Target) (*CheckReport, error) {
	if t.Path == "" {
		r, _, err := t.checkWith(func(*Target) *CheckReport { return &CheckReport{} })
		return r, err
	}
	dir, err := t.isStoreDir()
	if err != nil {
		return nil, err
	}
	if !dir {
		r, _, err := t.checkWith((*Target).checkFile)
		return r, err
	}
	var before *CheckReport
	for try := 1; ; try++ {
		pinned, release := t.Pinned()
		r, storeProblems, err := pinned.checkWith((*Target).checkDir)
		switch release(); {
		case err != nil:
			return nil, err
		case r.Good() || !r.InUse:
			return r, nil
		case len(r.Problems) == storeProblems || try == checkTries || before != nil && slices.Equal(before.Problems, r.Problems):
			r.note("a server is changing this directory: stop it before you act on these results")
			return r, nil
		}
		before = r
	}
}

// checkWith runs check, and verifies the audit file. The problems of the store come first in the report.
func (t *Target) checkWith(check func(t *Target) *CheckReport) (r *CheckReport, storeProblems int, err error) {
	t, watch := t.watched()
	if t.Path == "" {
		r = check(t)
	} else {
		r = t.withLittleMemory(check)
	}
	storeProblems = len(r.Problems)
	if err = t.checkAudit(r); watch.err() != nil && (err != nil || !r.Good()) {
		return nil, 0, fmt.Errorf("the check could not read everything: %w", watch.err())
	}
	return r, storeProblems, err
}

// withLittleMemory lets check follow only the keys that records change. If a rule is broken, it checks again with all
// keys, so that the report can name them.
func (t *Target) withLittleMemory(check func(t *Target) *CheckReport) *CheckReport {
	lean := *t
	lean.changed = t.ChangedKeys()
	r := check(&lean)
	if lean.changed != nil && r.breaksRule() {
		return check(t)
	}
	return r
}

// checkFile checks a single snapshot file.
func (t *Target) checkFile() *CheckReport {
	r := &CheckReport{Path: t.Path}
	if info, err := t.openSnapshot(t.Path); err == nil && info.Checkpoint {
		r.problem(t.Path, -1, errCheckpoint.Error(), "to check a checkpoint, name its data directory")
		return r
	}
	s := t.checkSnapshot(r, t.Path, "check that this is the right file. If it is, use another backup")
	r.Snapshots = []SnapshotReport{s}
	if s.Good {
		r.Idem, r.Dedup = s.proof.finish()
	}
	return r
}

// checkDir verifies, in this order: the manifest, the snapshots that it names, and the log
// after the oldest good snapshot. While it reads, it also checks the rules of IDEM and
// DEDUP, and that snapshots and log contain the same records.
func (t *Target) checkDir() (r *CheckReport) {
	r = &CheckReport{Path: t.Path, InUse: t.inUse()}
	m, err := datadir.ReadManifest(t.FS, t.Path)
	t.node = t.isNode(m)
	if err != nil {
		t.manifestProblem(r, err)
		return r
	}
	r.Manifest = m
	if m == nil && !t.withoutManifest(r) {
		return r
	}
	if m != nil {
		t.checkSnapshots(r)
	}
	t.checkLog(r)
	t.nameLost(r)
	t.findLeftovers(r)
	if ofCluster(m) {
		t.checkHalted(r)
	}
	return r
}

// checkHalted reports a node that refuses to start. It goes first, because other advice says to start it.
func (t *Target) checkHalted(r *CheckReport) {
	if err := t.surveyed().Halted; err != nil {
		p := Problem{File: datadir.HaltedName, Offset: -1, What: "the node refuses to start", Do: err.Error()}
		r.Problems = slices.Insert(r.Problems, 0, p)
	}
}

// adviceForNode says what to do about damage in the directory of a node.
const adviceForNode = "start the node: it fetches the data from the other nodes, and keeps the damaged files"

// isNode reports whether the directory is that of a node of a cluster. m is nil if it has no intact manifest.
func (t *Target) isNode(m *datadir.Manifest) bool {
	return ofCluster(m) || m == nil && t.surveyed().OfNode
}

// advised returns err. For a damaged log or manifest of a node, it replaces the advice for a server alone:
// with an older copy of a file, a node would forget what it has promised.
func (t *Target) advised(m *datadir.Manifest, err error) error {
	var log *wal.DamageError
	var manifest *datadir.ManifestError
	var what string
	switch {
	case errors.As(err, &log) && log.Kind != wal.DamageVersion && log.Kind != wal.DamagePrepared:
		what = path.Join(log.Dir, log.Where()) + ": " + log.Reason
	case errors.As(err, &manifest) && !manifest.Newer:
		what = manifest.File + ": " + manifest.Reason
	}
	if what == "" || !t.isNode(m) {
		return err
	}
	return fmt.Errorf("%s. To go on, %s", what, adviceForNode)
}

// adviceToRepair says what to do if no undamaged copy of the file exists.
func (t *Target) adviceToRepair() string {
	if t.node {
		return adviceForNode
	}
	return "restore a backup, or run hapax-server repair " + t.Path + " to see what can be kept"
}

// manifestProblem reports a manifest that cannot be used.
func (t *Target) manifestProblem(r *CheckReport, err error) {
	p := Problem{File: datadir.ManifestName, Offset: -1, What: err.Error(), Do: "make the file readable"}
	if errors.Is(err, datadir.ErrUnfinishedRestore) {
		p.What, p.Do = datadir.ErrUnfinishedRestore.Error(), "run hapax-server restore again"
	}
	if refused := (*datadir.ManifestError)(nil); errors.As(err, &refused) {
		p.Line, p.What, p.Do = refused.Line, refused.Reason, t.adviceToRepair()
		if refused.Newer {
			p.Do = "start the newer Hapax that wrote it"
		}
	}
	r.Problems = append(r.Problems, p)
}

// withoutManifest reports whether there is a log that is complete without a manifest.
func (t *Target) withoutManifest(r *CheckReport) bool {
	segments, err := list(t.FS, t.walDir())
	if err != nil {
		r.problem(datadir.WALDir, -1, err.Error(), "make the directory readable")
		return false
	}
	if t.node { // an older manifest would let it forget what it has promised
		r.problem(datadir.ManifestName, -1, "the manifest is missing", adviceForNode)
		return false
	}
	if published := t.published(); len(published) > 0 {
		r.problem(datadir.ManifestName, -1, "the manifest is missing, but "+datadir.SnapshotDir+" has "+published[0],
			"put the manifest back, or "+t.adviceToRepair())
		return false
	}
	if !slices.ContainsFunc(segments, isSegment) {
		r.problem("", -1, "there is no MANIFEST, no snapshot and no log", "check that this is the data directory of the server (dir)")
		return false
	}
	r.note("there is no manifest yet, so the log must be complete from its first record on")
	return true
}

func isSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".seg")
}

// published returns the names in the snapshot directory that look like snapshots.
func (t *Target) published() []string {
	names, err := list(t.FS, t.snapshotDir())
	if err != nil {
		return nil // whoever needs a snapshot reports the error
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, ok := snapshotNamed(name)
		return !ok
	})
}

func (t *Target) checkSnapshots(r *CheckReport) {
	for _, ref := range r.Manifest.Snapshots {
		s := t.checkSnapshot(r, snapshotFile(ref), "")
		if s.Good && (s.Info.ID != ref.ID || s.Info.LastLSN != ref.LastLSN || s.Info.SizeBytes != ref.SizeBytes) {
			r.problem(s.File, -1, fmt.Sprintf("it is not the snapshot that the manifest names: number %d, record %d, %d bytes instead of number %d, record %d, %d bytes",
				s.Info.ID, s.Info.LastLSN, s.Info.SizeBytes, ref.ID, ref.LastLSN, ref.SizeBytes), "put the right file back")
			s.Good = false
		}
		r.Snapshots = append(r.Snapshots, s)
	}
	if len(r.Problems) == 0 {
		return
	}
	for i := range r.Snapshots {
		r.Snapshots[i].compared = r.incomplete // each lost record would be a difference from the log
	}
	do := t.adviceToRepair()
	if i := slices.IndexFunc(r.Snapshots, func(s SnapshotReport) bool { return s.Good }); i >= 0 {
		do = "the next start uses " + r.Snapshots[i].File + " and the log after it"
		if !t.node {
			do += "; hapax-server repair " + t.Path + " does this now"
		}
	}
	for i := range r.Problems {
		if r.Problems[i].Do == "" {
			r.Problems[i].Do = do
		}
	}
}

// checkSnapshot reads a whole snapshot and collects its records of IDEM and DEDUP.
func (t *Target) checkSnapshot(r *CheckReport, file, do string) SnapshotReport {
	s := SnapshotReport{File: file}
	full := file
	if file != t.Path {
		full = path.Join(t.Path, file)
	}
	info, resolved, err := t.readRecords(full, func(i *snapshot.Info) snapshot.Sink {
		s.proof = t.newSnapshotProof(file, i)
		return s.proof
	})
	s.Info, s.Good = info, err == nil
	r.resultProblems(resolved)
	if r.incomplete = r.incomplete || len(resolved.failed) > 0; s.Good && r.lost == nil {
		r.lost, r.lostLSN = resolved.lost, info.LastLSN
		if p := s.proof; p.placeholders > 0 {
			r.note("%s has %s in place of records that SAVE could not read, such as that of key %.64q. These keys answer BADRECORD",
				file, counted(p.placeholders, "placeholder"), p.firstPlaceholder)
		}
	}
	var damage *snapshot.DamageError
	switch {
	case errors.As(err, &damage):
		if damage.Newer {
			do = "start the newer Hapax that wrote it"
		}
		r.problem(file, damage.Offset, damage.Reason, do)
	case errors.Is(err, fs.ErrNotExist):
		r.problem(file, -1, "the snapshot is missing", do)
	case err != nil:
		r.problem(file, -1, err.Error(), do)
	}
	return s
}

// RecordError is the error for a log record whose content Hapax does not know.
type RecordError struct {
	Segment string
	Offset  int64
	LSN     journal.LSN
	Err     error
}

// Error implements error.
func (e *RecordError) Error() string {
	return fmt.Sprintf("record %d in the frame at offset %d of %s: %v", e.LSN, e.Offset, e.Segment, e.Err)
}

// Unwrap returns the reason.
func (e *RecordError) Unwrap() error { return e.Err }

// eachRecord decodes every record of the store in a log and calls f with it. It makes the same
// checks as a start, and changes nothing.
func (t *Target) eachRecord(part *logPart, f func(at *wal.Found, o *op.Op) error) (wal.Report, error) {
	var record op.Op
	visit := func(at *wal.Found) error {
		if err := op.Decode(at.Payload, &record); err != nil {
			return &RecordError{Segment: at.Segment, Offset: at.Offset, LSN: at.LSN, Err: err}
		}
		return f(at, &record)
	}
	each := visit
	if part.after != nil {
		part.node = replica.NewReader(*part.after, visit)
		each = part.node.Add
	}
	report, err := wal.Inspect(part.Options, each, t.progress(datadir.WALDir))
	if part.node != nil && err == nil {
		err = part.node.End()
		report.LastLSN = part.node.Last().LSN
	}
	return report, err
}

// findLeftovers reports files that no start reads.
func (t *Target) findLeftovers(r *CheckReport) {
	named := map[string]bool{}
	if r.Manifest != nil {
		for _, ref := range r.Manifest.Snapshots {
			named[ref.Name()] = true
		}
	}
	var left []string
	for _, dir := range []string{datadir.SnapshotDir, datadir.WALDir} {
		names, err := list(t.FS, path.Join(t.Path, dir))
		if err != nil {
			continue
		}
		for _, name := range names {
			if !named[name] && !isSegment(name) && !(r.InUse && strings.HasSuffix(name, vfs.TempSuffix)) {
				left = append(left, path.Join(dir, name))
			}
		}
	}
	const most = 5
	switch {
	case len(left) > most:
		r.note("not part of the store: %s and %s", strings.Join(left[:most], ", "), counted(len(left)-most, "other file"))
	case len(left) > 0:
		r.note("not part of the store: %s", strings.Join(left, ", "))
	}
}

func (t *Target) surveyed() *datadir.Version {
	v, _ := datadir.Survey(t.FS, t.Path)
	return v
}
