package tool

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// base is a record from which the log can be read.
type base struct {
	ref   *datadir.SnapshotRef // nil for the empty store
	lsn   journal.LSN
	proof *proof // the records of IDEM and DEDUP at lsn
	// guess: the log reaches back to this record only if none of its segments was removed
	// yet.
	guess bool
}

// bases returns the records from which the log may be read, the oldest first, so that as much of it as possible is checked.
// With two snapshots, the log before them is needed only if both are damaged.
func (t *Target) bases(r *CheckReport) (out []base) {
	var whole []base
	for i, ref := range t.version.Bases() {
		if ref == nil {
			whole = []base{{proof: newProof()}}
		} else if s := &r.Snapshots[i]; s.Good {
			out = []base{{ref: ref, lsn: ref.LastLSN, proof: s.proof.proof}}
		}
	}
	if len(whole) > 0 && len(out) > 0 {
		if whole[0].guess = true; len(r.Snapshots) > 1 {
			return out
		}
	}
	return append(whole, out...)
}

// checkLog reads the log from the first base that is still in it, and returns what is wrong with it.
func (t *Target) checkLog(r *CheckReport) error {
	for _, b := range t.bases(r) {
		log, err := t.followLog(r, &b)
		if b.guess && !r.reaches(&log, err) {
			continue
		}
		r.Log, r.Group = &log, b.proof.slots.Group()
		r.Idem, r.Dedup = b.proof.finish()
		if err != nil {
			return err
		}
		log.good = true
		if log.TornTail > 0 {
			r.note("the last %s of the log are an unfinished write; the next start cuts them off and keeps a copy", sizeText(log.TornTail))
		}
		return nil
	}
	return nil
}

// reaches reports whether a log that was read from record 1 on leads to the only snapshot.
// A log that begins after the snapshot belongs to a store that was restored, or that had no
// log before.
func (r *CheckReport) reaches(log *LogReport, err error) bool {
	if err == nil {
		return log.LastLSN >= r.Manifest.Snapshots[0].LastLSN
	}
	var damage *wal.DamageError
	begins := !errors.As(err, &damage) || damage.Kind != wal.DamageMissing && damage.Kind != wal.DamageChain
	return begins || log.Records > 0
}

// followLog applies the log to b's proof, and compares the proof with each good snapshot
// when it reaches its LSN.
func (t *Target) followLog(r *CheckReport, b *base) (LogReport, error) {
	out := LogReport{BaseLSN: b.lsn}
	pass := func(next journal.LSN) { // called with ascending LSNs: all records below next were read
		for i := len(r.Snapshots) - 1; i >= 0; i-- {
			s := &r.Snapshots[i]
			if s.Good && s.proof.proof != b.proof && !s.compared && s.Info.LastLSN >= b.lsn && s.Info.LastLSN < next {
				s.compared = true
				b.proof.compare(s.proof, s.Info.LastT)
				s.proof.dbs, s.proof.quiet = nil, nil // free the memory
			}
		}
	}
	part := t.version.LogFrom(b.ref)
	report, err := t.eachRecord(part, func(at *wal.Found, o *op.Op) error {
		if pass(at.LSN); at.LSN > r.lostLSN {
			r.lost.follow(o)
			r.missing.follow(o)
			r.lostLSN = at.LSN // the log may be read again from another base
		}
		if err := b.proof.followSlots(o); err != nil {
			return &RecordError{Segment: at.Segment, Offset: at.Offset, LSN: at.LSN, Err: err}
		}
		b.proof.record(Place{
			File: path.Join(datadir.WALDir, at.Segment), Offset: at.Offset, LSN: at.LSN, TMilli: at.TMilli,
		}, o)
		out.Records++
		if out.FirstLSN == 0 {
			out.FirstLSN = at.LSN
		}
		out.LastLSN = at.LSN
		return nil
	})
	if err == nil {
		pass(max(report.LastLSN, b.lsn) + 1)
		out.LastLSN = max(report.LastLSN, b.lsn) // the log may not exist yet
	}
	out.from, out.Node = part, newNodeReport(r.Manifest, part)
	out.id, out.oldest = fmt.Sprintf("%016x", report.LogID), out.LastLSN+1
	for _, s := range slices.Backward(report.Files) {
		if s.FirstLSN > 0 {
			out.oldest = s.FirstLSN
		}
	}
	if out.Node != nil {
		out.oldest = b.lsn + 1 // the files of a node count positions
	}
	out.Segments, out.Frames, out.LastT, out.TornTail = report.Segments, report.Frames, report.LastT, report.CutBytes
	return out, err
}

// logProblem reports what is wrong with the log, and whether it would stop a start.
func (t *Target) logProblem(r *CheckReport, start *forecast, err error) {
	var damage *wal.DamageError
	do := t.adviceToRepair()
	switch {
	case !errors.As(err, &damage):
		if t.version.OfNode { // a start heals only damage
			do = "if the node does not start, start it with an empty directory: the other nodes have its data"
		}
	case damage.Kind == wal.DamageVersion || damage.Kind == wal.DamagePrepared:
		do = damage.Advice()
	case !t.version.OfNode:
		do = damage.Advice() + ", or " + do
	}
	if start.refusal == nil && start.Ref != nil {
		do = "a start does not need this part: it continues after " + start.Ref.File() +
			". But the older snapshot can no longer be used, so take a new one soon"
	}
	var record *RecordError
	switch {
	case damage != nil:
		r.problem(path.Join(datadir.WALDir, damage.Segment), damage.Offset, damage.Reason, do)
	case errors.As(err, &record):
		r.problem(path.Join(datadir.WALDir, record.Segment), record.Offset, record.Error(), do)
	default:
		r.problem(datadir.WALDir, -1, err.Error(), do)
	}
}

// skip ignores records, if only the checks of the log matter.
func skip(*wal.Found) error { return nil }
