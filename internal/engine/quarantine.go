package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hapaxkv/hapax/internal/datadir"
)

// settleQuarantine puts a store into quarantine at its first start after a restore, or after a repair that has lost
// records. It runs at the end of each recovery of a standalone store, also of one that is about to found a cluster. The
// other nodes get the quarantine with the data.
func settleQuarantine(e *Engine) error {
	if err := settleRestore(e); err != nil {
		return err
	}
	return settleRepair(e)
}

// settleRestore acts on the note of a restore.
//
// The note is written before the record, and names it. So a start that does not find the record writes it again, whether
// a crash has lost it, or the server keeps no log.
func settleRestore(e *Engine) error {
	note, err := datadir.LoadRestored(e.opts.FS, e.opts.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("cannot tell whether this restored store must wait for its operator, or is a drill: %w. "+
			"Restore it again, or remove that file if it is no drill and its operations may begin", err)
	case note.UpToMilli == 0: // it comes from Redis
		return nil
	case note.QuarantineLSN > e.Last():
		return setQuarantined(e, true)
	case note.QuarantineLSN != 0 && e.Store.Quarantined():
		return nil
	case note.QuarantineLSN != 0: // the operator has ended the quarantine
		note.QuarantineLSN = 0
		return note.Write(e.opts.FS, e.opts.Dir)
	case note.Drill, note.StartedMilli != 0: // a marker comes from the backup of a drill, or v0.14 has served in spite of it
		return setQuarantined(e, false)
	case note.Resume && !e.Store.Quarantined(): // --resume does not vouch for what an earlier restore has lost
		return nil
	}
	note.StartedMilli = e.Clock.NowMilli()
	return beginNotedQuarantine(e, note)
}

// settleRepair removes the marker file of a repair only after the log has the quarantine, so a crash cannot lose both.
// Without a log, the quarantine lasts as any other write does: beyond a restart only with a snapshot.
func settleRepair(e *Engine) error {
	marked, err := datadir.IsMarkedRepaired(e.opts.FS, e.opts.Dir)
	if err != nil {
		return fmt.Errorf("cannot tell whether a repair has lost operations: %w", err)
	}
	if !marked {
		return nil
	}
	// The note of an earlier restore must name this quarantine too, or settleRestore would end it at the next start.
	if note := datadir.ReadRestored(e.opts.FS, e.opts.Dir); note.UpToMilli != 0 {
		note.StartedMilli = cmp.Or(note.StartedMilli, e.Clock.NowMilli())
		err = beginNotedQuarantine(e, note)
	} else {
		err = setQuarantined(e, true)
	}
	if err != nil {
		return err
	}
	return datadir.UnmarkRepaired(e.opts.FS, e.opts.Dir)
}

func beginNotedQuarantine(e *Engine, note datadir.Restored) error {
	note.Resume, note.QuarantineLSN = false, e.Last()
	if !e.Store.Quarantined() {
		note.QuarantineLSN++
	}
	if err := note.Write(e.opts.FS, e.opts.Dir); err != nil {
		return err
	}
	return setQuarantined(e, true)
}

func setQuarantined(e *Engine, on bool) error {
	if e.Store.Quarantined() == on {
		return nil
	}
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	tx.LockAll()
	tx.SetQuarantined(on)
	tx.End()
	if log := e.journal.Log(); log != nil {
		return log.Commit(tx.Observed())
	}
	return nil
}
