package tool

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// dedupStep says what a record of DEDUP did.
type dedupStep uint8

const (
	stepClaimed dedupStep = iota
	stepTakenOver
	stepRenewed
	stepAccepted
	stepReleased
)

// stepOf returns what DEDUP did when it wrote next over c. c is nil if the key had no
// record. A record that has expired at tMilli may still be the one that next continues,
// because T of a log record is at least the T at which its command ran.
func (c *knownRecord) stepOf(next *knownRecord, tMilli int64) dedupStep {
	switch {
	case next.dedup.state == claim.Accepted:
		return stepAccepted
	case next.dedup.state == claim.Released:
		return stepReleased
	case c == nil || c.dedup == nil || c.edited:
		return stepClaimed
	case c.owner == next.owner:
		return stepRenewed
	case c.dedup.state == claim.Claimed && c.live(tMilli):
		return stepTakenOver
	}
	return stepClaimed
}

// brokenDedupRule returns the rule that was broken when DEDUP wrote next over c at T, or "".
// greatest is the greatest fence that the key's slot had given out before.
func (c *knownRecord) brokenDedupRule(step dedupStep, next *knownRecord, greatest, tMilli int64) string {
	switch {
	case c != nil && c.edited:
		return ""
	case c != nil && c.deadlineMilli == 0:
		return "DEDUP overwrote a record without a deadline"
	case c != nil && c.dedup == nil && c.live(tMilli):
		return "DEDUP overwrote an IDEM record"
	case c != nil && c.dedup == nil:
		c = nil
	}
	switch step {
	case stepClaimed, stepTakenOver:
		return c.brokenClaimRule(next, greatest, tMilli)
	case stepRenewed:
		return c.brokenRenewRule(next)
	case stepReleased:
		return c.brokenEndRule("abandoned", next, tMilli)
	}
	return c.brokenEndRule("accepted", next, tMilli)
}

func (c *knownRecord) brokenClaimRule(next *knownRecord, greatest, tMilli int64) string {
	if c != nil && c.live(tMilli) { // otherwise DEDUP did not see c, and the fence of c may have been written by hand
		if rule := c.brokenSuccessionRule(next, tMilli); rule != "" {
			return rule
		}
		greatest = max(greatest, c.dedup.fence)
	}
	if next.dedup.fence <= greatest {
		return fmt.Sprintf("the fence %d is not greater than the earlier fence %d", next.dedup.fence, greatest)
	}
	return ""
}

// brokenSuccessionRule checks a new claim that replaces the live record c.
func (c *knownRecord) brokenSuccessionRule(next *knownRecord, tMilli int64) string {
	switch claimed := c.dedup.state == claim.Claimed; {
	case c.dedup.state == claim.Accepted:
		return "an accepted key was claimed again before its retention ended"
	case claimed && c.dedup.hold:
		return "a held claim was taken over"
	case claimed && tMilli < c.dedup.momentMilli:
		return fmt.Sprintf("taken over before its lease ended at %s (%d)", milliTime(c.dedup.momentMilli), c.dedup.momentMilli)
	case c.fingerprint != 0 && c.fingerprint != next.fingerprint:
		return "claimed with another fingerprint"
	case c.dedup.attempt != 0 && c.dedup.attempt == next.dedup.attempt:
		return "one attempt got two claims"
	}
	return ""
}

// brokenRenewRule checks a claimed record that has the same token as the one before it.
func (c *knownRecord) brokenRenewRule(next *knownRecord) string {
	switch {
	case c.dedup.state == claim.Accepted:
		return "an accepted key went back to claimed"
	case c.dedup.state == claim.Released:
		return "an abandoned claim went back to claimed"
	case c.dedup.attempt != next.dedup.attempt:
		return "its attempt changed"
	case c.dedup.retainMilli != next.dedup.retainMilli: // only ACCEPT and ABANDON can change it
		return fmt.Sprintf("its retention changed from %d to %d ms", c.dedup.retainMilli, next.dedup.retainMilli)
	}
	return c.changedField(next)
}

// brokenEndRule checks a record that ends a claim. ended is "accepted" or "abandoned".
func (c *knownRecord) brokenEndRule(ended string, next *knownRecord, tMilli int64) string {
	switch {
	case next.dedup.momentMilli > tMilli:
		return fmt.Sprintf("%s at %s (%d), which was in the future", ended, milliTime(next.dedup.momentMilli), next.dedup.momentMilli)
	case c == nil && next.deadlineMilli <= tMilli:
		return "" // ended when T of the log was already later, so the record has already expired
	case c == nil:
		return ended + " without a claim"
	case c.owner != next.owner:
		return ended + " with another token"
	case c.dedup.state == next.dedup.state:
		return ended + " twice"
	case c.dedup.state != claim.Claimed:
		return ended + " after its claim had ended"
	}
	return c.changedField(next)
}

// changedField returns which field changed that must stay the same during one claim.
func (c *knownRecord) changedField(next *knownRecord) string {
	forgotten := next.dedup.state == claim.Released && next.fingerprint == 0 // ABANDON with FORGET
	switch {
	case c.dedup.fence != next.dedup.fence:
		return fmt.Sprintf("its fence changed from %d to %d", c.dedup.fence, next.dedup.fence)
	case c.fingerprint != next.fingerprint && !forgotten:
		return "its fingerprint changed"
	case c.dedup.hold != next.dedup.hold:
		return "its HOLD changed"
	}
	return ""
}

// contradiction returns a contradiction within a record of DEDUP, or "".
func contradiction(o *op.Op, r *claim.Record, tMilli int64) string {
	switch {
	case o.Fence != r.Fence:
		return fmt.Sprintf("the fence is %d in the log, but %d in the record", o.Fence, r.Fence)
	case o.DeadlineMilli != r.DeadlineMilli():
		return fmt.Sprintf("its deadline %s (%d) does not match its times, which give %s (%d)",
			milliTime(o.DeadlineMilli), o.DeadlineMilli, milliTime(r.DeadlineMilli()), r.DeadlineMilli())
	case r.State == claim.Claimed && r.MomentMilli > tMilli+claim.MaxLeaseMilli:
		return fmt.Sprintf("its lease ends at %s (%d), later than the longest lease", milliTime(r.MomentMilli), r.MomentMilli)
	}
	return ""
}
