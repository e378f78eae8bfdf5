package tool

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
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
	Group     *GroupReport      `json:"group,omitempty"` // nil without a map of slots
	Idem      *IdemReport       `json:"idem"`
	Dedup     *DedupReport      `json:"dedup,omitempty"` // nil if DEDUP was never used
	Audit     *AuditReport      `json:"audit,omitempty"` // nil if no audit file was given
	Problems  []Problem         `json:"problems,omitempty"`
	Lost      []LostRecord      `json:"unreadable_records,omitempty"`
	Missing   []MissingResult   `json:"missing_results,omitempty"`
	Notes     []string          `json:"notes,omitempty"` // remarks that are no problems

	lost       lostKeys    // from the snapshot that a start would load
	missing    missingKeys // from the same snapshot
	lostLSN    journal.LSN // the last record that lost and missing have followed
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
	lost     lostKeys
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

	from   *datadir.Log // what was read
	good   bool         // the log was read to its end
	id     string       // the log's ID
	oldest journal.LSN  // oldest record in the log, or the next one if it is empty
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

// newNodeReport returns nil for a standalone server, and if the log was not read.
func newNodeReport(m *datadir.Manifest, log *datadir.Log) *NodeReport {
	if log.Node == nil {
		return nil
	}
	last := log.Node.Last()
	return &NodeReport{
		Cluster: fmt.Sprintf("%016x", m.Identity.Cluster), Node: fmt.Sprintf("%016x", m.Identity.Node),
		Term: last.Term, Entry: last.Index, Committed: log.Node.Committed(),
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
	storeProblems, r.Missing = len(r.Problems), r.missing.sorted()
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
	var isCheckpoint bool
	_ = t.withSnapshot(t.Path, func(s *snapshot.Reader) error { isCheckpoint = s.Info().Checkpoint; return nil }) // it is read again
	if isCheckpoint {
		r.problem(t.Path, -1, errCheckpoint.Error(), "to check a checkpoint, name its data directory")
		return r
	}
	s, _ := t.checkSnapshot(r, t.Path, "check that this is the right file. If it is, use another backup")
	r.Snapshots = []SnapshotReport{s}
	if s.Good {
		r.followLost(&s)
		r.Idem, r.Dedup = s.proof.finish()
		r.Group = s.proof.slots.Group()
	}
	return r
}

// checkDir verifies, in this order: the manifest, the snapshots that it names, and the log
// after the oldest good snapshot. While it reads, it also checks the rules of IDEM and
// DEDUP, and that snapshots and log contain the same records.
func (t *Target) checkDir() (r *CheckReport) {
	r = &CheckReport{Path: t.Path, InUse: t.inUse(), missing: missingKeys{}}
	t, err := t.surveyed()
	if err != nil {
		t.manifestProblem(r, err)
		r.note(cannotLoad)
		return r
	}
	if r.Manifest = t.version.Manifest; r.Manifest == nil {
		r.note("there is no manifest yet, so the log must be complete from its first record on")
	}
	start := t.checkSnapshots(r)
	logErr := t.checkLog(r)
	if len(r.Problems) > 0 || logErr != nil || start.refusal != nil {
		t.finishForecast(&start)
		t.advise(r, &start, logErr)
	}
	t.nameLost(r)
	t.findLeftovers(r)
	return r
}

const cannotLoad = "a start cannot load this directory"

// advise completes the problems when it is known what a start would do.
func (t *Target) advise(r *CheckReport, start *forecast, logErr error) {
	do := t.adviceToRepair()
	if start.refusal != nil {
		r.note(cannotLoad)
	} else {
		r.note("a start loads %s", start.loads())
		if do = "the next start uses " + sourceText(start.Ref); !t.version.OfNode {
			do += "; " + progname.Server() + " repair " + t.Path + " does this now"
		}
	}
	for i := range r.Problems {
		r.Problems[i].Do = cmp.Or(r.Problems[i].Do, do)
	}
	if logErr != nil {
		t.logProblem(r, start, logErr)
	}
	switch halted := t.version.Halted; {
	case halted != nil: // it goes first, because other advice says to start the node
		p := Problem{File: datadir.HaltedName, Offset: -1, What: "the node refuses to start", Do: halted.Error()}
		r.Problems = slices.Insert(r.Problems, 0, p)
	case len(r.Problems) == 0 && start.refusal != nil:
		r.problem("", -1, start.refusal.Error(), "")
	}
}

// adviceForNode says what to do about damage in the directory of a node.
const adviceForNode = "start the node: it fetches the data from the other nodes, and keeps the damaged files"

// advised returns err. For damaged files of a node, it replaces the advice for a standalone server:
// with an older copy of a file, a node would forget what it has promised.
func (t *Target) advised(err error) error {
	var log *wal.DamageError
	var manifest *datadir.ManifestError
	var what string
	switch {
	case errors.As(err, &log) && log.Kind != wal.DamageVersion && log.Kind != wal.DamagePrepared:
		what = path.Join(log.Dir, log.Where()) + ": " + log.Reason
	case errors.Is(err, datadir.ErrNoSnapshot):
		what = err.Error()
	case errors.As(err, &manifest) && !manifest.Newer:
		what = manifest.File + ": " + manifest.Reason
	}
	if what == "" || !t.version.OfNode {
		return err
	}
	return fmt.Errorf("%s. To go on, %s", what, adviceForNode)
}

// adviceToRepair says what to do if no undamaged copy of the file exists.
func (t *Target) adviceToRepair() string {
	if t.version.OfNode {
		return adviceForNode
	}
	return "restore a backup, or run " + progname.Server() + " repair " + t.Path + " to see what can be kept"
}

// manifestProblem reports the error of a survey.
func (t *Target) manifestProblem(r *CheckReport, err error) {
	p := Problem{File: datadir.ManifestName, Offset: -1, What: err.Error(), Do: "make the file readable"}
	if errors.Is(err, datadir.ErrUnfinishedRestore) {
		p.What, p.Do = datadir.ErrUnfinishedRestore.Error(), "run "+progname.Server()+" restore again"
	}
	if errors.Is(err, datadir.ErrUnfinishedAside) || t.version.Kind == datadir.Stray {
		p.File, p.Do = "", "" // the error says it
	}
	if refused := (*datadir.ManifestError)(nil); errors.As(err, &refused) {
		p.Line, p.What, p.Do = refused.Line, refused.Reason, t.adviceToRepair()
		if refused.Newer {
			p.Do = "start the newer Hapax that wrote it"
		} else if refused.Missing && !t.version.OfNode { // with an older manifest, a node would forget what it has promised
			p.Do = "put the manifest back, or " + p.Do
		}
	}
	r.Problems = append(r.Problems, p)
}

func isSegment(name string) bool {
	return strings.HasPrefix(name, "wal-") && strings.HasSuffix(name, ".seg")
}

// checkSnapshots reads the snapshots of the manifest, and returns which of them a start would load.
func (t *Target) checkSnapshots(r *CheckReport) forecast {
	read := map[uint64]reading{}
	for _, ref := range t.version.Assumed().Snapshots {
		s, err := t.checkSnapshot(r, ref.File(), "")
		if s.Good && ref.Check(s.File, s.Info) != nil {
			r.problem(s.File, -1, fmt.Sprintf("it is not the snapshot that the manifest names: number %d, record %d, %d bytes instead of number %d, record %d, %d bytes",
				s.Info.ID, s.Info.LastLSN, s.Info.SizeBytes, ref.ID, ref.LastLSN, ref.SizeBytes), "put the right file back")
			s.Good = false
		}
		r.Snapshots, read[ref.ID] = append(r.Snapshots, s), reading{s.Info, err}
	}
	start := t.chooseBase(read)
	for i := range r.Snapshots {
		s := &r.Snapshots[i]
		s.compared = r.incomplete // each lost record would be a difference from the log
		if s.Good && start.Ref != nil && s.Info.ID == start.Ref.ID {
			r.followLost(s)
		}
	}
	return start
}

// followLost begins with the keys that are unreadable after a start from s.
func (r *CheckReport) followLost(s *SnapshotReport) {
	r.lost, r.missing, r.lostLSN = s.lost, s.proof.missing, s.Info.LastLSN
	if p := s.proof; p.placeholders > 0 {
		r.note("%s has %s in place of records that SAVE could not read, such as that of key %.64q. These keys answer BADRECORD",
			s.File, counted(p.placeholders, "placeholder"), p.firstPlaceholder)
	}
}

// checkSnapshot reads a whole snapshot and collects its records of IDEM and DEDUP.
func (t *Target) checkSnapshot(r *CheckReport, file, do string) (SnapshotReport, error) {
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
	s.lost, r.incomplete = resolved.lost, r.incomplete || len(resolved.failed) > 0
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
	return s, err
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
func (t *Target) eachRecord(log *datadir.Log, f func(at *wal.Found, o *op.Op) error) (wal.Report, error) {
	var record op.Op
	return log.Replay(func(at *wal.Found) error {
		if err := op.Decode(at.Payload, &record); err != nil {
			return &RecordError{Segment: at.Segment, Offset: at.Offset, LSN: at.LSN, Err: err}
		}
		return f(at, &record)
	}, t.progress(datadir.WALDir))
}

// findLeftovers reports files that no start reads.
func (t *Target) findLeftovers(r *CheckReport) {
	m := t.version.Assumed()
	var left []string
	for _, dir := range []string{datadir.SnapshotDir, datadir.WALDir} {
		names, err := datadir.List(t.FS, path.Join(t.Path, dir))
		if err != nil {
			continue
		}
		for _, name := range names {
			if !m.NamesFile(name) && !isSegment(name) && !(r.InUse && strings.HasSuffix(name, vfs.TempSuffix)) {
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
