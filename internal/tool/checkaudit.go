package tool

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// AuditReport describes an audit file and the full files before it. Anything wrong with
// them is among the problems and notes of the CheckReport.
type AuditReport struct {
	Files       []string    `json:"files"`
	Transitions int64       `json:"transitions"`
	FirstLSN    journal.LSN `json:"first_lsn"`
	LastLSN     journal.LSN `json:"last_lsn"`
	LastChain   string      `json:"last_chain"`
	// Compared is how many lines were compared with records that are still in the log.
	Compared int64 `json:"compared"`
	// Waiting is how many transitions in the log are not exported to the audit file yet.
	Waiting int64 `json:"not_exported"`
}

// mostAuditProblems is how many differences to the log are listed.
const mostAuditProblems = 100

// auditCheck reads the audit lines and the log in parallel, in the order of records.
type auditCheck struct {
	t        *Target
	r        *CheckReport
	out      AuditReport
	position *auditfile.Position // nil if there is none

	started  bool        // a line about the present log was seen
	from     journal.LSN // first record that is compared
	exported journal.LSN // every transition up to this record must have a line
	begins   bool        // the last line is the first line of a file
	log      string      // ID of the log that the last line is about

	// A node of an older release writes no lines for what other commands do to records, even
	// if its leader has noted that. So in a cluster these lines are required from the first one on.
	tellsChanges bool
	untold       int64 // changes before that line

	next   func() (auditfile.Transition, error, bool)
	stop   func()
	record auditfile.Transition // the current transition of the log
	more   bool                 // record is valid
	found  []Problem
}

// checkAudit verifies the chain of lines, and compares the lines with the log if the log is
// good. It reads the position before the lines, so that a server may keep writing.
func (t *Target) checkAudit(r *CheckReport) error {
	if t.Audit == "" {
		return nil
	}
	c := &auditCheck{t: t, r: r, stop: func() {}}
	defer func() { c.stop() }()
	if t.Path != "" {
		var err error
		if c.position, err = auditfile.ReadPosition(t.FS, t.Path); err != nil {
			r.problem(datadir.AuditName, -1, err.Error(), "")
		}
	}
	files, err := auditfile.Files(t.FS, t.Audit)
	if err == nil && len(files) == 0 {
		err = &fs.PathError{Op: "open", Path: t.Audit, Err: fs.ErrNotExist}
	}
	if err != nil {
		return err
	}
	lines, err := auditfile.Verify(t.FS, files, c.visit)
	switch {
	case err != nil && r.InUse && errors.Is(err, fs.ErrNotExist): // the server has just renamed it
		r.problem(t.Audit, -1, err.Error(), "")
		return nil
	case err != nil:
		return err
	}
	c.finish(lines)
	for _, p := range lines.Problems {
		r.Problems = append(r.Problems, Problem{File: p.File, Line: int(p.Line), Offset: -1, What: p.What})
	}
	r.Problems = append(r.Problems, c.found...)
	r.Notes = append(r.Notes, lines.Notes...)
	if c.untold > 0 {
		r.note("the audit file has no lines for %s of records by other commands, such as DEL. Releases before v0.3 do not write them", counted(c.untold, "change"))
	}
	r.Audit = &c.out
	return nil
}

// differs reports a difference between lines and log.
func (c *auditCheck) differs(file string, line int64, format string, args ...any) {
	if len(c.found) < mostAuditProblems {
		c.found = append(c.found, Problem{File: file, Line: int(line), Offset: -1, What: fmt.Sprintf(format, args...)})
	}
}

// ofThisLog reports whether the line v is about the present log, and the log can be read.
func (c *auditCheck) ofThisLog(v *auditfile.Visited) bool {
	log := c.r.Log
	return log != nil && log.good && v.Log == log.id && !v.GoneBack
}

// visit processes one line.
func (c *auditCheck) visit(v *auditfile.Visited) {
	c.begins, c.log = v.Begins, v.Log
	if !c.ofThisLog(v) {
		return
	}
	if !c.started {
		c.started, c.from = true, max(c.r.Log.oldest, v.LSN+1)
		c.next, c.stop = iter.Pull2(auditfile.Transitions(c.records))
		c.advance()
	}
	c.exported = max(c.exported, v.LSN)
	switch {
	case v.Begins || v.LSN < c.from:
	case v.LSN <= c.r.Log.LastLSN:
		c.compare(v)
	case !c.r.InUse: // a running server may have written it after the log was read
		c.differs(v.File, int64(v.Line), "the line is about record %d, but the log ends with record %d", v.LSN, c.r.Log.LastLSN)
	}
	c.tellsChanges = c.tellsChanges || v.ByOtherCommand()
}

// records passes the records to f that lines are compared with.
func (c *auditCheck) records(f journal.Visit) error {
	log := c.r.Log
	if log.Node == nil {
		return wal.ReadRange(c.t.FS, c.t.walDir(), c.from, log.LastLSN, f)
	}
	_, err := c.t.eachRecord(c.r.Log.from, func(at *wal.Found, _ *op.Op) error {
		if at.LSN < c.from || at.LSN > log.LastLSN {
			return nil
		}
		return f(at.LSN, at.TMilli, at.Payload)
	})
	return err
}

// compare compares a line with its record, which must be in the log.
func (c *auditCheck) compare(v *auditfile.Visited) {
	c.lacking(v.LSN - 1)
	if !c.more || c.record.LSN != v.LSN {
		c.differs(v.File, v.Line, "the line is about record %d, which is not a transition in the log", v.LSN)
		return
	}
	if what := c.record.Difference(&v.Transition); what != "" {
		c.differs(v.File, v.Line, "the line does not match record %d of the log: %s differs", v.LSN, what)
	}
	c.out.Compared++
	c.advance()
}

// advance moves to the next transition in the log.
func (c *auditCheck) advance() {
	var err error
	if c.record, err, c.more = c.next(); err != nil {
		c.differs(datadir.WALDir, 0, "the log could not be read a second time: %v", err)
		c.more = false
	}
}

// lacking reports the transitions up to record lsn that have no line.
func (c *auditCheck) lacking(lsn journal.LSN) {
	for ; c.more && c.record.LSN <= lsn; c.advance() {
		if c.r.Log.Node != nil && !c.tellsChanges && c.record.ByOtherCommand() {
			c.untold++
			continue
		}
		what := cmp.Or(c.record.Change, fmt.Sprintf("%s of key %q", c.record.Action, c.record.Key))
		c.differs(c.t.Audit, 0, "the line for record %d is missing: %s at %s", c.record.LSN, what, c.record.T)
	}
}

// finish compares the last line with the known position of the export.
func (c *auditCheck) finish(lines *auditfile.Report) {
	c.out.Files, c.out.Transitions, c.out.LastChain = lines.Files, lines.Transitions, lines.Last
	c.out.FirstLSN, c.out.LastLSN = lines.FirstLSN, lines.LastLSN
	if !c.started {
		c.notCompared()
		return
	}
	if p := c.position; p != nil && p.Log == c.r.Log.id {
		c.exported = max(c.exported, p.LSN)
		switch {
		case c.log != p.Log: // another store has written to the file since
		case lines.EndLSN < p.LineLSN:
			c.differs(c.t.Audit, 0, "the file ends with record %d, but a line for record %d was written to it", lines.EndLSN, p.LineLSN)
		case lines.EndLSN == p.LineLSN && lines.Last != p.Chain && !c.begins:
			c.differs(c.t.Audit, 0, "the last line is not the one that the server wrote")
		}
	}
	c.lacking(c.exported)
	for ; c.more; c.advance() {
		c.out.Waiting++
	}
}

// notCompared returns the reason if no line was compared with the log.
func (c *auditCheck) notCompared() {
	log := c.r.Log
	switch {
	case log == nil:
	case !log.good:
		c.r.note("the log is damaged, so the audit file was not compared with it")
	case c.position != nil && c.position.Log == log.id:
		c.differs(c.t.Audit, 0, "no line belongs to the log in %s, but that log has an audit file", c.t.Path)
	default:
		c.r.note("no line of the audit file belongs to the log in %s", c.t.Path)
	}
}

func (l *lines) addAudit(a *AuditReport) {
	text := counted(len(a.Files), "file") + ", " + counted(a.Transitions, "transition")
	if a.Transitions > 0 {
		text += fmt.Sprintf(", LSN %d to %d", a.FirstLSN, a.LastLSN)
	}
	if a.Compared+a.Waiting > 0 {
		text += fmt.Sprintf(", %d compared with the log, %d not exported yet", a.Compared, a.Waiting)
	}
	l.add("audit: %s, chain %s", text, a.LastChain)
}
