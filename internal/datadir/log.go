package datadir

import (
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Log is the log of a version from some record on.
type Log struct {
	// Options say what the log must have (I9). In a cluster, they count the positions of the node's own log.
	wal.Options
	// Node is nil for a standalone server, and before Replay.
	Node *replica.Reader

	after *replica.Point // in a cluster, the records are inside entries, which come after this one
}

// LogFrom returns the log that a start reads after one of Bases.
func (v *Version) LogFrom(base *SnapshotRef) *Log {
	m := v.Assumed()
	l := &Log{
		FS: v.FS, Dir: path.Join(v.Dir, WALDir), FirstLSN: 1, FirstSegment: m.FirstSegment, LogID: m.LogID,
		ReachLSN:  m.ReachLSN,
		MustExist: m.LogID != 0,
	}
	switch {
	case base != nil && base.Entry != nil:
		l.FirstLSN, l.after = base.Entry.Position, &base.Entry.Point
	case base != nil:
		l.FirstLSN = base.LastLSN + 1
	case m.OfNode():
		l.after = &replica.Point{}
	}
	return l
}

// LogAfter returns the log after any record. That of a node can only be read from a snapshot on, so it may begin earlier, or
// at the oldest snapshot.
func (v *Version) LogAfter(lsn journal.LSN) *Log {
	m := v.Assumed()
	if !m.OfNode() {
		return v.LogFrom(&SnapshotRef{LastLSN: lsn})
	}
	var base *SnapshotRef
	for i, s := range slices.Backward(m.Snapshots) {
		if base == nil || s.LastLSN <= lsn {
			base = &m.Snapshots[i]
		}
	}
	return v.LogFrom(base)
}

// Replay passes the records of the store to visit, with the checks of a start. It changes nothing. The last records of a
// node are among them even if its log does not call them committed yet, because they may have been acknowledged. progress may
// be nil.
func (l *Log) Replay(visit func(*wal.Found) error, progress func(done, total int64)) (wal.Report, error) {
	if l.after == nil {
		return wal.Inspect(l.Options, visit, progress)
	}
	l.Node = replica.NewReader(*l.after, visit)
	report, err := wal.Inspect(l.Options, l.Node.Add, progress)
	if err == nil {
		err = l.Node.End()
		report.LastLSN = l.Node.Last().LSN
	}
	return report, err
}

// Verify makes the checks of Replay.
func (l *Log) Verify() error {
	_, err := l.Replay(func(*wal.Found) error { return nil }, nil)
	return err
}
