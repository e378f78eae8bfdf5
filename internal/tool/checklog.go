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
	lsn   journal.LSN
	proof *proof // the records of IDEM and DEDUP at lsn
	// guess: the log reaches back to this record only if none of its segments was removed
	// yet.
	guess bool
}

// bases returns the records from which the log may be read, best first. The first record is
// a candidate if no snapshot came before the only one. The other one is the oldest good
// snapshot.
func (r *CheckReport) bases() []base {
	var out []base
	if r.Manifest == nil || len(r.Manifest.Snapshots) == 0 {
		return []base{{proof: newProof()}}
	}
	if len(r.Manifest.Snapshots) == 1 && r.Manifest.FirstSegment <= 1 && !ofCluster(r.Manifest) {
		out = append(out, base{proof: newProof(), guess: true})
	}
	good := slices.DeleteFunc(slices.Clone(r.Snapshots), func(s SnapshotReport) bool { return !s.Good })
	if len(good) == 0 {
		return out
	}
	s := good[len(good)-1]
	if r.Manifest.LogID == 0 {
		s = good[0] // the log does not lead from an older one to it
	}
	return append(out, base{lsn: s.Info.LastLSN, proof: s.proof.proof})
}

// checkLog reads the log from the first base that is still in it.
func (t *Target) checkLog(r *CheckReport) {
	for _, b := range r.bases() {
		log, err := t.followLog(r, &b)
		if b.guess && !r.reaches(&log, err) {
			continue
		}
		r.Log = &log
		r.Idem, r.Dedup = b.proof.finish()
		if err != nil {
			t.logProblem(r, &b, err)
			return
		}
		log.good = true
		if log.TornTail > 0 {
			r.note("the last %s of the log are an unfinished write; the next start cuts them off and keeps a copy", sizeText(log.TornTail))
		}
		return
	}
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
	part := t.logAfter(r.Manifest, b.lsn)
	report, err := t.eachRecord(part, func(at *wal.Found, o *op.Op) error {
		if pass(at.LSN); at.LSN > r.lostLSN {
			r.lost.follow(o)
			r.lostLSN = at.LSN // the log may be read again from another base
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
	out.Node = newNodeReport(r.Manifest, part)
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
func (t *Target) logProblem(r *CheckReport, b *base, err error) {
	var damage *wal.DamageError
	do := t.adviceToRepair()
	switch {
	case !errors.As(err, &damage):
		if t.node { // a start heals only damage
			do = "if the node does not start, start it with an empty directory: the other nodes have its data"
		}
	case damage.Kind == wal.DamageVersion || damage.Kind == wal.DamagePrepared:
		do = damage.Advice()
	case !t.node:
		do = damage.Advice() + ", or " + do
	}
	if len(r.Snapshots) > 0 && r.Snapshots[0].Good && r.Snapshots[0].Info.LastLSN > b.lsn {
		if _, err := wal.Inspect(t.logAfter(r.Manifest, r.Snapshots[0].Info.LastLSN).Options, skip, nil); err == nil {
			do = "a start does not need this part: it continues after " + r.Snapshots[0].File +
				". But the older snapshot can no longer be used, so take a new one soon"
		}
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
