package tool

import (
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Replayed says how far Replay came.
type Replayed struct {
	LastLSN journal.LSN
	LastT   int64
	InUse   bool // a server uses the directory, and may have written more
	Node    bool // the directory is that of a node, which may lack what the others have
}

// Replay reads what a start would load. It passes a snapshot to the result of sink, and then the later records to apply. If
// a snapshot turns out to be damaged, it calls undo, and goes on as a start does. The target may also be a snapshot file.
func Replay(t *Target, sink func(*snapshot.Info) snapshot.Sink, undo func(), apply func(journal.LSN, *op.Op) error) (r Replayed, err error) {
	dir, err := t.isStoreDir()
	if err != nil {
		return r, err
	}
	if !dir {
		info, err := t.readSnapshot(t.Path, sink)
		return Replayed{LastLSN: info.LastLSN, LastT: info.LastT}, err
	}
	if t, err = t.surveyed(); err != nil {
		return r, t.advised(err)
	}
	r.InUse, r.Node = t.inUse(), t.version.OfNode
	base, err := t.load(sink, undo)
	if err != nil {
		return r, t.advised(err)
	}
	r.LastLSN, r.LastT = base.Info.LastLSN, base.Info.LastT
	_, err = t.eachRecord(t.version.LogFrom(base.Ref), func(at *wal.Found, o *op.Op) error {
		o.TMilli, r.LastLSN, r.LastT = at.TMilli, at.LSN, max(r.LastT, at.TMilli)
		return apply(at.LSN, o)
	})
	return r, t.advised(datadir.ExplainLog(err, base.Newer))
}
