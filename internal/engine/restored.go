package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// markRestored copies the note of a restore into the map of slots, before a standalone store founds a consensus.
// Only this node has the note, but any node may lead later and must know that the data is restored, or is a drill.
func markRestored(e *Engine, consensus slotmap.ID, clusterEnabled bool) error {
	note, err := datadir.LoadRestored(e.opts.FS, e.opts.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether this store is a drill: %w. Restore it again, or remove that file if it is no drill", err)
	}
	var s *slotmap.State
	if o := e.Store.Ownership(); o != nil {
		s = o.State
	}
	needsMap := s == nil && clusterEnabled
	if !needsMap && !note.Drill {
		return nil // a map shows a restore by itself, because another consensus has written it
	}
	if s == nil {
		s = slotmap.Sole(slotmap.Group{ID: cmp.Or(slotmap.ID(note.Consensus), consensus), Nodes: slotmap.NoNodes()})
		s.Consensus, s.Restored = consensus, clusterEnabled
	}
	if note.Drill {
		s = s.ForDrill()
	}
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	tx.LockAll()
	tx.PutSlots(s, 0, "")
	tx.End()
	return e.journal.Log().Commit(tx.Observed())
}
