package session

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session/tally"
	"github.com/hapaxkv/hapax/internal/shard"
)

// outcome says whether transact ran a request. If it did not, nothing has changed.
type outcome uint8

const (
	ran      outcome = iota
	barred           // a suspended script has the shards
	unserved         // its slot is frozen, or has just moved
	notBrief         // the script may take long, so a loop must run it in its coroutine
)

var errHalfDone error = command.Error("OOM the system gave no memory. What the command or script has written so far stays.")

// transact locks the shards of a request (I6), calls its handler, appends its records and notes the LSN
// that the reply depends on (I5). A command that waits for keys enters and leaves their queues before their
// shards are unlocked.
func (ex *Executor) transact(s *Session, r *request) outcome {
	ex.ctx.Block = nil
	if tx := ex.tx; tx == nil {
		ex.callHandler(s, r) // loading: the commands allowed now use no transaction
	} else {
		tx.Begin(ex.ctx.NowMilli, s.state.DB)
		if !ex.lock(s, r) {
			return barred
		}
		if o := ex.instance.Engine.Store.Ownership(); o != nil && !ex.servesLocked(s, r, o) {
			tx.End()
			return unserved
		}
		if r.cmd.Lock == command.LockScript && ex.path == ByLoop && !ex.instance.scripts.HasBrief(r.cmd, r.args[1]) {
			tx.End()
			return notBrief
		}
		ex.ctx.NowMilli = tx.NowMilli()
		writes, mark := tx.Writes, len(ex.out.Buf)
		if s.fetch == nil {
			ex.callHandler(s, r)
		} else {
			tx.Fetched = s.fetched()
			ex.callHandler(s, r)
			tx.Fetched = nil
		}
		if tx.Barred || ex.ctx.Since != 0 { // it runs several times, and counts once
			ex.tally.Forget(r.cmd)
		}
		if tx.Barred { // it locks by itself, and only reads
			ex.out.Truncate(mark)
			tx.End()
			return barred
		}
		switch b := ex.ctx.Block; {
		case s.keyWait != nil && (b == nil || b.Keys == nil):
			s.stopWaitingForKeys()
		case s.keyWait == nil && b != nil && b.Keys != nil:
			ex.waitForKeys(s, r, b)
		}
		tx.End()
		ex.finished()
		ex.observe(s)
		if tx.Writes != writes {
			s.state.LastWrite = tx.Observed()
		}
	}
	if len(ex.published) > 0 {
		ex.publish(s)
	}
	if ex.slicing.sinceNano != 0 || ex.slicing.gated {
		ex.endSlices()
	}
	return ran
}

// lock locks the shards that r needs. It returns false if a suspended script has them.
func (ex *Executor) lock(s *Session, r *request) bool {
	switch {
	case s.execQueue(r) != nil:
		return ex.lockQueue(s.state.Multi)
	case r.cmd.Lock == command.LockScript && ex.instance.Cluster == nil: // the gate does not hold back a leader's records
		return ex.tx.LockForScript(r.keys)
	case r.cmd.Lock == command.LockEvery, r.cmd.Lock == command.LockScript:
		return ex.tx.LockAll()
	case r.cmd.Lock == command.LockByKeys && len(r.keys) > 0:
		return ex.tx.LockKeys(r.keys)
	}
	return true
}

// callHandler runs one command in the open transaction, which holds the locks of its keys. It
// appends the reply, or the error if the command fails, and counts the call.
func (ex *Executor) callHandler(s *Session, r *request) {
	cmd := r.cmd
	mark := len(ex.out.Buf)
	started := ex.tally.Begin(cmd, len(r.args))
	if ex.tx != nil {
		ex.tx.NoTouch(s.state.NoTouch)
	}
	c := &ex.ctx
	c.Cmd, c.Args, c.Keys, c.Near = cmd, r.args, r.keys, r.near
	monitored := ex.instance.monitors.count.Load() > 0
	if monitored {
		ex.showScript(s, r)
	}
	err := c.CheckRecords()
	switch {
	case err != nil:
	case ex.instance.Engine.Store.UsesDisk():
		err = runOrUnreadable(c)
	default:
		err = cmd.Run(c)
	}
	if err != nil {
		ex.out.Truncate(mark)
		if errors.Is(err, shard.ErrNoMemory) && (c.Copies || ex.tx.CommandWrote()) {
			err = errHalfDone
		}
		ex.fail(cmd, err)
	}
	if s.state.Cache != nil {
		c.Remember()
	}
	if monitored {
		ex.showCall(s, r)
	}
	s.lastCmd = cmd
	if cmd.Group != command.Grouped || cmd.AtOnce {
		s.metaChanged = true
		s.proto.Store(int32(s.state.Proto))
		s.user.Store(s.state.User)
		s.subscribed.Store(s.state.Subscriptions.Any())
	}
	if started != tally.Untimed {
		ex.noteDuration(s, r, started)
	}
	if ex.slicing.firstNano != 0 && !c.Copies {
		ex.noteTicks(s, r, started != tally.Untimed)
	}
}
