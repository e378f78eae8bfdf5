package idempotency

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// noteTransition is called directly before a transition of IDEM, ONCE or DEDUP writes. It
// returns an error if the transition must be refused: refused, or the error of the audit.
// Otherwise it adds a note to the log that says who makes the transition. The audit file is
// written from this note and the record that follows it, so it always agrees with the log
// (I13).
func noteTransition(c *command.Ctx, a op.Action, refused error) error {
	return noteTransitionOf(c, c.Sess.Addr, a, refused)
}

func noteTransitionOf(c *command.Ctx, peer string, a op.Action, refused error) error {
	switch {
	case refused != nil:
		return refused
	case !c.Audited:
		return nil
	case c.Unaudited != nil:
		return c.Unaudited
	}
	c.Tx.Annotate(a, c.Sess.User.Name, peer)
	return nil
}

// refusedRenewal returns the error if a claim cannot renew its lease. That needs no more memory.
func refusedRenewal(c *command.Ctx) error {
	if c.Refused == command.ErrOOM {
		return nil
	}
	return c.Refused
}

// refusedOutcome returns the error if an operation cannot store its outcome in a record of this size. Full memory or a
// full disk is no reason: the result would be lost and the work repeated.
func refusedOutcome(c *command.Ctx, recordBytes int) error {
	if refusedRenewal(c) == nil {
		return nil
	}
	return c.Room.ToFinish(len(c.Keys[0].Bytes) + recordBytes)
}
