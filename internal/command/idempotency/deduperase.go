package idempotency

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
)

var errDedupOpen error = command.Error("UNSETTLED The claim is still open. Erase it after it is accepted or abandoned")

func dedupErase(c *command.Ctx) error {
	if acceptedMilli, deadlineMilli, damaged := c.Tx.DamagedDedup(&c.Keys[0]); damaged {
		r := claim.Salvaged(acceptedMilli, deadlineMilli)
		c.Tokens.Next(&r.Token)
		return writeErased(c, &r, deadlineMilli)
	}
	var stored claim.Stored
	if err := dedupStored(c, &stored); err != nil {
		return err
	}
	var r claim.Record
	switch outcome, err := claim.Erase(&stored, &r); {
	case err != nil:
		return errDedupRecord
	case outcome == claim.EraseOpen:
		return errDedupOpen
	case outcome == claim.EraseWrite:
		return writeErased(c, &r, stored.DeadlineMilli)
	case outcome == claim.EraseDone:
		c.Out.Int(1)
	default:
		c.Out.Int(0)
	}
	return nil
}

// writeErased logs r as SET would. The log has no action for ERASE, and check would take a second DedupPut for a
// second ACCEPT. This way all nodes write the same audit line (I13).
func writeErased(c *command.Ctx, r *claim.Record, deadlineMilli int64) error {
	if err := refusedOutcome(c, r.Size()); err != nil {
		return err
	}
	if c.Audited {
		if c.Unaudited != nil {
			return c.Unaudited
		}
		c.Tx.SetWitness(&shard.Witness{Command: "dedup.erase", User: c.Sess.User.Name, Peer: c.Sess.Addr})
		defer c.Tx.SetWitness(nil)
	}
	c.Out.Int(1)
	b := claim.Append(c.Scratch[:0], r)
	err := c.Tx.Put(&c.Keys[0], shard.Value{Bytes: b, DeadlineMilli: deadlineMilli})
	c.KeepScratch(b)
	if err == nil {
		c.Count[command.DedupErased]++
	}
	return err
}
