package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// ownLog is the log of this node, which has the entries as records.
type ownLog struct {
	Dir string
	*wal.Log
}

// diskReader reads entries that are not in memory any more. A node that was away for a while needs
// them in order, so it continues where the last read ended.
type diskReader struct {
	log  journal.Follower // nil if it is nowhere
	next place            // the entry that log is at, or before
}

var errEnough = errors.New("enough entries")

// read is storage.read for entries that are only on disk. s is locked.
func (d *diskReader) read(s *storage, lo, hi, maxBytes uint64) ([]stored, error) {
	if d.log == nil || d.next.index != lo {
		d.close()
		d.next = s.runs[s.runOf(lo)]
		d.log = s.own.Follow(d.next.position)
	}
	var out []stored
	size := uint64(0)
	err := d.log.Read(s.own.Synced(), func(position journal.LSN, _ int64, payload []byte) error {
		var r op.Raft
		if err := op.DecodeRaft(payload, &r); err != nil {
			return err
		}
		if r.Code != op.RaftEntry || r.Index != d.next.index || d.next.index < hi && r.Term != s.termAt(r.Index) {
			return nil // a state, or an entry that was replaced
		}
		size += uint64(len(r.Data))
		if r.Index >= hi || len(out) > 0 && size > maxBytes {
			return errEnough
		}
		r.Data = slices.Clone(r.Data)
		e := stored{place{r.Index, r.Term, position, d.next.before}, entryOf(&r)}
		upTo, err := e.upTo()
		if err != nil {
			return err
		}
		d.next.index, d.next.before = r.Index+1, upTo
		if r.Index >= lo {
			out = append(out, e)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		d.close()
		return nil, fmt.Errorf("entry %d of the shared log: %w", lo, err)
	}
	if len(out) == 0 {
		d.close()
		return nil, fmt.Errorf("entry %d of the shared log is not in %s", lo, s.own.Dir)
	}
	return out, nil
}

func (d *diskReader) close() {
	if d.log != nil {
		d.log.Close()
		d.log = nil
	}
}
