package idempotency

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// settleArgs are the arguments of DEDUP ACCEPT and ABANDON.
type settleArgs struct {
	claim.Settlement
	result    []byte
	hasResult bool
}

// parse reads the token and the options. Only ACCEPT takes a result, and only ABANDON takes FORGET.
func (a *settleArgs) parse(c *command.Ctx, takesResult bool) (err error) {
	var retain []byte
	hasRetain, options := false, c.Args[4:]
	for known := true; known && len(options) > 0; {
		switch hasValue := len(options) > 1; {
		case command.Is(options[0], "reconciled") && !a.OnlyUnknown:
			a.OnlyUnknown, options = true, options[1:]
		case command.Is(options[0], "forget") && !takesResult && !a.Forget:
			a.Forget, options = true, options[1:]
		case command.Is(options[0], "retain") && hasValue && !hasRetain:
			retain, hasRetain, options = options[1], true, options[2:]
		case command.Is(options[0], "result") && hasValue && takesResult && !a.hasResult:
			a.result, a.hasResult, options = options[1], true, options[2:]
		default:
			known = false
		}
	}
	// Releases that knew only RESULT answer other words with these two errors, and so do we.
	misspelled := len(options) > 0
	switch a.Token = c.Args[3]; {
	case misspelled && (!takesResult || len(c.Args) != 6):
		return command.WrongArity(c.Cmd)
	case !claim.TokenOK(a.Token):
		return errDedupToken
	case misspelled:
		return command.ErrSyntax
	case len(a.result) > claim.MaxResultBytes:
		return errDedupResult
	case hasRetain:
		a.RetainMilli, err = command.RangeArg(retain, claim.MinRetainMilli, claim.MaxRetainMilli, errDedupRetain)
	}
	return err
}

// read fills s with the value of the key.
func (a *settleArgs) read(c *command.Ctx, s *claim.Stored) error {
	if a.OnlyUnknown {
		noticeOutage(c)
	}
	return dedupStored(c, s)
}

// note is noteTransition, and names the reconciler if the caller is one.
func (a *settleArgs) note(c *command.Ctx, action op.Action, refused error) error {
	if a.OnlyUnknown {
		return noteTransitionOf(c, op.ReconcilerPeer+c.Sess.Addr, action, refused)
	}
	return noteTransition(c, action, refused)
}

func dedupAccept(c *command.Ctx) error {
	var a settleArgs
	if err := a.parse(c, true); err != nil {
		return err
	}
	var stored claim.Stored
	if err := a.read(c, &stored); err != nil {
		return err
	}
	var r claim.Record
	if err := outcomeError(claim.Accept(&stored, &a.Settlement, &r)); err != nil {
		return err
	}
	// A claim that has the newer format already must be able to store its result.
	if a.hasResult && len(stored.Bytes) == claim.RecordBytes {
		if err := c.NewerFormats(); err != nil {
			return err
		}
	}
	if r.Result, r.HasResult = a.result, a.hasResult; int64(r.Size()) > c.MaxBulk() {
		return errDedupSize
	}
	if err := a.note(c, op.DedupAccepted, refusedOutcome(c, r.Size())); err != nil {
		return err
	}
	c.Out.Int(1)
	return writeDedup(c, &r, &c.Count[command.DedupAccepted])
}

func dedupAbandon(c *command.Ctx) error {
	var a settleArgs
	if err := a.parse(c, false); err != nil {
		return err
	}
	var stored claim.Stored
	if err := a.read(c, &stored); err != nil {
		return err
	}
	var r claim.Record
	if err := outcomeError(claim.Abandon(&stored, &a.Settlement, &r)); err != nil {
		return err
	}
	if err := a.note(c, op.DedupAbandoned, refusedOutcome(c, r.Size())); err != nil {
		return err
	}
	c.Out.Int(1)
	if r.State == claim.Released {
		return writeDedup(c, &r, &c.Count[command.DedupAbandoned])
	}
	c.Tx.Delete(&c.Keys[0])
	c.Count[command.DedupAbandoned]++
	return nil
}
