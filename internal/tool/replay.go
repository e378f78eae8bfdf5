package tool

import (
	"fmt"
	"path"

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

// Replay reads what a start would load. It passes the newest snapshot to the result of sink, and then
// the later records to apply. The target may also be a snapshot file. Any damage is an error.
func Replay(t *Target, sink func(*snapshot.Info) snapshot.Sink, apply func(journal.LSN, *op.Op) error) (r Replayed, err error) {
	dir, err := t.isStoreDir()
	if err != nil {
		return r, err
	}
	if !dir {
		info, err := t.readSnapshot(t.Path, sink)
		return Replayed{LastLSN: info.LastLSN, LastT: info.LastT}, err
	}
	m, err := datadir.ReadManifest(t.FS, t.Path)
	if err != nil {
		return r, t.advised(nil, err)
	}
	t.node = t.isNode(m)
	if found := new(CheckReport); m == nil && !t.withoutManifest(found) {
		return r, fmt.Errorf("%s: %s. To go on, %s", t.Path, found.Problems[0].What, found.Problems[0].Do)
	}
	r.InUse, r.Node = t.inUse(), t.node
	if m != nil && len(m.Snapshots) > 0 {
		ref := m.Snapshots[0]
		file := path.Join(t.Path, snapshotFile(ref))
		info, err := t.readSnapshot(file, sink)
		if err != nil {
			return r, err
		}
		if info.ID != ref.ID || info.LastLSN != ref.LastLSN {
			return r, fmt.Errorf("%s is not the snapshot that the manifest names. Run hapax-server check %s", file, t.Path)
		}
		r.LastLSN, r.LastT = info.LastLSN, info.LastT
	}
	_, err = t.eachRecord(t.logAfter(m, r.LastLSN), func(at *wal.Found, o *op.Op) error {
		o.TMilli, r.LastLSN, r.LastT = at.TMilli, at.LSN, max(r.LastT, at.TMilli)
		return apply(at.LSN, o)
	})
	return r, t.advised(m, err)
}
