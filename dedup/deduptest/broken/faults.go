package broken

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/dedup"
)

// fault is a row of the table of faults.
type fault struct {
	name   string
	fails  string // the checks that find it, in their order
	what   string // what the store does wrong
	op     op     // the call that goes wrong; "" means every call with a context
	decide func(s *store, c *call)
}

// faults has, for each check, at least one fault that only this check finds.
var faults = []fault{
	{"claims a new key in two steps", "claim-race", "looks whether a new key is there and writes it later", claim,
		twoSteps(func(s *store, r *row) bool { return r.fence == 0 })},
	{"repeats tokens", "tokens-fresh", "seeds its random generator anew every 250 claims", claim, func(s *store, c *call) {
		c.token = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, s.claims%250)))
		s.right(c)
	}},
	{"counts tokens", "tokens-unguessable", "counts its tokens", claim, func(s *store, c *call) {
		c.token = fmt.Sprintf("%032d", s.claims)
		s.right(c)
	}},
	{"short tokens", "tokens-unguessable", "has short tokens", claim, func(s *store, c *call) {
		c.token = c.token[:12]
		s.right(c)
	}},
	{"gives the holder's token away", "losers-hold-nothing", "answers inflight with the holder's token", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.InFlight {
			c.answer.Token = c.row.token
		}
	}},
	{"gives the accepted token away", "losers-hold-nothing", "answers duplicate with the token that accepted", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.Duplicate {
			c.answer.Token = c.row.token
		}
	}},

	{"early takeover", "in-flight", "lets others take over after nine sixteenths of a lease that was not renewed", claim, func(s *store, c *call) {
		if c.row.state == dedup.Claimed && c.row.renewals == 0 && s.leaseOver(c.row, -lease*7/16) {
			c.row.end = s.now
		}
		s.right(c)
	}},
	{"tells the whole lease", "remaining", "says that a whole lease remains, however much of it is over", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.InFlight {
			c.answer.Remaining = lease
		}
	}},
	{"tells another unit", "remaining", "tells the remaining time in another unit", claim, func(s *store, c *call) {
		s.right(c)
		c.answer.Remaining /= 1000
	}},
	{"tells a longer lease", "lease", "says that its leases are ten times as long as they are", length, func(_ *store, c *call) {
		c.answer.Remaining = 10 * lease
	}},
	{"late takeover", "takeover", "lets nobody take over before a quarter more than the lease is over", claim, func(s *store, c *call) {
		if s.leaseOver(c.row, 0) && !s.leaseOver(c.row, lease/4) {
			c.answer.State = dedup.InFlight
			return
		}
		s.right(c)
	}},
	{"no takeover", "takeover takeover-race late-accept stale-accept stale-abandon accept-takeover-race abandon-takeover-race renew stale-renew fence",
		"lets nobody take over", claim, func(s *store, c *call) {
			if s.leaseOver(c.row, 0) {
				c.answer.State = dedup.InFlight
				return
			}
			s.right(c)
		}},
	{"prolongs what is asked for", "takeover", "begins the lease anew when others ask for the key", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.InFlight {
			c.row.end = s.now.Add(lease)
		}
	}},
	{"takes over in two steps", "takeover-race", "looks whether the lease is over and takes over later", claim, func(s *store, c *call) {
		if was := *c.row; s.leaseOver(c.row, 0) {
			if s.letOthersIn(); c.row.fence != was.fence {
				*c.row = was
			}
		}
		s.right(c)
	}},

	{"one duplicate", "accept", "forgets an accepted key when it has answered duplicate", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.Duplicate {
			c.row.state = 0
		}
	}},
	{"accepts for a lease", "accept late-accept retention", "forgets an accepted key one lease after the accept", accept, retaining(lease)},
	{"renews what is accepted", "accept-is-final", "makes an accepted key claimed again by a renewal", renew, func(s *store, c *call) {
		if s.right(c); c.err == dedup.ErrSettled {
			c.row.state = dedup.Claimed
		}
	}},
	{"accepts again", "accept-is-final accept-abandon-race", "accepts a second time", accept, func(s *store, c *call) {
		if s.right(c); c.err == dedup.ErrSettled {
			c.err = nil
		}
	}},
	{"abandons what is accepted", "accept-is-final accept-abandon-race", "abandons what is accepted", abandon, func(s *store, c *call) {
		if s.right(c); c.err == dedup.ErrSettled {
			c.row.state, c.err = 0, nil
		}
	}},
	{"abandons late", "abandon", "keeps an abandoned key in flight until its lease is over", claim, func(s *store, c *call) {
		if c.row.state == 0 && s.now.Before(c.row.end) {
			c.answer.State = dedup.InFlight
			return
		}
		s.right(c)
	}},
	{"abandons never", "abandon abandon-is-final accept-abandon-race durable-abandon", "confirms an abandon and changes nothing", abandon, unchanged},
	{"takes an abandoned token for the next one's", "abandon-is-final", "lets an abandoned token accept the next claim", accept, func(s *store, c *call) {
		if c.row.abandoned != "" && c.token == c.row.abandoned && c.row.state == dedup.Claimed {
			c.token = c.row.token
		}
		s.right(c)
	}},
	{"claims an abandoned key in two steps", "abandon-race", "looks whether the key was abandoned and claims it later", claim,
		twoSteps(func(s *store, r *row) bool { return r.state == 0 && r.fence > 0 })},
	{"renews what is abandoned", "abandon-is-final", "renews what is abandoned", renew, func(s *store, c *call) {
		if s.right(c); c.row.state == 0 && c.row.fence > 0 {
			c.err = nil
		}
	}},
	{"abandons again", "abandon-is-final accept-abandon-race", "abandons a second time", abandon, func(s *store, c *call) {
		if s.right(c); c.row.state == 0 && c.row.fence > 0 {
			c.err = nil
		}
	}},
	{"accepts in two steps", "accept-abandon-race", "looks who holds the key and accepts later", accept,
		twoSteps(func(s *store, r *row) bool { return r.state == dedup.Claimed && !s.leaseOver(r, 0) })},
	{"accepts the unknown", "unknown-key", "accepts an unknown key", accept, func(s *store, c *call) {
		if s.right(c); !s.down && c.row.fence == 0 {
			c.row.state, c.row.end, c.err = dedup.Duplicate, s.now.Add(retention), nil
		}
	}},
	{"abandons the unknown", "unknown-key", "abandons an unknown key, as a DELETE does whose count nobody reads", abandon, func(s *store, c *call) {
		if s.right(c); !s.down && c.row.fence == 0 {
			c.err = nil
		}
	}},
	{"renews the unknown", "unknown-key", "renews an unknown key", renew, func(s *store, c *call) {
		if s.right(c); !s.down && c.row.fence == 0 {
			c.err = nil
		}
	}},
	{"cuts tokens", "wrong-token", "ignores the end of a token that is too long", "", matching(strings.HasPrefix)},
	{"compares half the token", "wrong-token", "compares half the token", "", matching(func(token, holder string) bool {
		return strings.HasPrefix(token, holder[:len(holder)/2])
	})},
	{"takes the empty token", "wrong-token", "takes an empty token for the right one", "", matching(func(token, _ string) bool { return token == "" })},
	{"compares by pattern", "wrong-token", "compares tokens with LIKE", "", matching(func(token, _ string) bool { return token == "%" })},

	{"refuses a late accept", "late-accept", "refuses an accept after the lease", accept, refuseLate},
	{"refuses a late abandon", "late-abandon", "refuses an abandon after the lease", abandon, refuseLate},
	{"refuses a late renewal", "late-renew", "refuses a renewal after the lease", renew, refuseLate},
	{"forgets who took over", "late-accept", "keeps a claim that took over only until its lease ends", accept, func(s *store, c *call) {
		if c.row.former != "" {
			refuseLate(s, c)
			return
		}
		s.right(c)
	}},
	{"lets a former holder accept", "stale-accept accept-takeover-race", "lets a former holder accept", accept, asHolder},
	{"lets a former holder abandon", "stale-abandon abandon-takeover-race", "lets a former holder abandon", abandon, asHolder},
	{"lets a former holder renew", "stale-renew renew-takeover-race", "lets a former holder renew", renew, asHolder},
	{"lets a former holder accept what is accepted", "stale-accept", "lets a former holder accept what is accepted", accept, obeyFormer},
	{"lets a former holder abandon what is accepted", "stale-abandon", "lets a former holder abandon what is accepted", abandon, obeyFormer},
	{"lets a former holder renew what is accepted", "stale-renew", "lets a former holder renew what is accepted", renew, obeyFormer},
	{"accepts over a takeover", "accept-takeover-race", "looks who holds the key after the lease and accepts later", accept, lateTwoSteps},
	{"abandons over a takeover", "abandon-takeover-race", "looks who holds the key after the lease and abandons later", abandon, lateTwoSteps},
	{"renews over a takeover", "renew-takeover-race", "looks who holds the key after the lease and renews later", renew, lateTwoSteps},
	{"renews once", "renew", "renews a lease once", renew, func(s *store, c *call) {
		end := c.row.end
		if s.right(c); c.row.renewals > 1 {
			c.row.end = end
		}
	}},
	{"renews never", "renew late-renew renew-takeover-race durable-renew", "confirms a renewal and changes nothing", renew, unchanged},
	{"adds renewals up", "renew", "adds a lease to the end of the last one", renew, func(s *store, c *call) {
		end := c.row.end
		if s.right(c); c.err == nil && s.now.Before(end) {
			c.row.end = end.Add(lease)
		}
	}},

	{"long retention", "retention", "remembers an accepted key a quarter longer than the retention", accept, retaining(retention * 5 / 4)},
	{"short retention", "late-accept retention", "forgets an accepted key after five eighths of the retention", accept, retaining(retention * 5 / 8)},
	{"endless retention", "retention retention-race fence-after-retention", "never forgets an accepted key", accept, retaining(1000 * retention)},
	{"retains from the claim", "late-accept", "counts the retention from the claim", accept, func(s *store, c *call) {
		if s.right(c); c.err == nil {
			c.row.end = c.row.begun.Add(retention)
		}
	}},
	{"claims a forgotten key in two steps", "retention-race", "deletes a key whose retention is over and claims it later", claim,
		twoSteps(func(s *store, r *row) bool { return r.state == dedup.Duplicate && !s.now.Before(r.end) })},
	{"cuts keys", "keys-independent", "keeps the first 48 bytes of a key", "", keyed(func(key string) string { return key[:48] })},
	{"skips the first digit", "keys-independent", "takes the first digit of a key for a prefix", "", keyed(func(key string) string { return key[1:] })},
	{"adds up keys", "keys-independent", "takes keys of the same digits in another order for the same", "", keyed(func(key string) string {
		digits := []byte(key)
		slices.Sort(digits)
		return string(digits)
	})},
	{"one place for all tokens", "keys-parallel", "keeps a claim where the claim of another key is put", claim, func(s *store, c *call) {
		if s.right(c); c.answer.State == dedup.Claimed {
			s.shared = c.answer
			s.letOthersIn()
			c.answer = s.shared
		}
	}},

	{"keeps the fence in a takeover", "fence", "gives a takeover the fence of the claim that it ends", claim, func(s *store, c *call) {
		if s.leaseOver(c.row, 0) {
			c.row.fence--
		}
		s.right(c)
	}},
	{"loses the fence with an abandon", "fence durable-fence", "loses the fence when the key is abandoned", claim, func(s *store, c *call) {
		if c.row.state == 0 {
			c.row.fence = 0
		}
		s.right(c)
	}},
	{"loses the fence with the retention", "fence-after-retention", "loses the fence when the retention is over", claim, func(s *store, c *call) {
		if c.row.state == dedup.Duplicate {
			c.row.fence = 0
		}
		s.right(c)
	}},

	{"loses claims", "durable-claim durable-renew", "keeps claims in memory", reopen, func(_ *store, c *call) {
		if c.row.state == dedup.Claimed {
			c.row.state = 0
		}
	}},
	{"loses tokens", "durable-claim", "keeps tokens in memory", reopen, func(_ *store, c *call) { c.row.token = "" }},
	{"loses accepts", "durable-accept", "keeps accepted keys in memory", reopen, func(_ *store, c *call) {
		if c.row.state == dedup.Duplicate {
			c.row.state = 0
		}
	}},
	{"loses abandons", "durable-abandon", "keeps in memory that a key was abandoned", reopen, func(_ *store, c *call) {
		if c.row.state == 0 {
			c.row.state = dedup.Claimed
		}
	}},
	{"loses renewals", "durable-renew", "keeps renewals in memory", reopen, func(_ *store, c *call) {
		if c.row.state == dedup.Claimed {
			c.row.end = c.row.begun.Add(lease)
		}
	}},
	{"counts fences in memory", "durable-fence", "keeps fences in memory", reopen, func(_ *store, c *call) { c.row.fence = 0 }},

	{"fails open", "failure-claim", "grants every claim while its backend can't be reached", claim, func(s *store, c *call) {
		s.down = false
		s.right(c)
	}},
	{"fails as a duplicate", "failure-claim", "answers duplicate while its backend can't be reached", claim, func(s *store, c *call) {
		if s.right(c); s.down {
			c.answer.State, c.err = dedup.Duplicate, nil
		}
	}},
	{"fails with a claim", "failure-claim", "returns a claim beside the error", claim, func(s *store, c *call) {
		if s.right(c); s.down {
			c.answer = dedup.Claim{State: dedup.Claimed, Token: c.token}
		}
	}},
	{"swallows failures", "failure-after-claim", "accepts while its backend can't be reached", accept, func(s *store, c *call) {
		if s.right(c); s.down {
			c.err = nil
		}
	}},
	{"fails as stale", "failure-after-claim", "says stale while its backend can't be reached", abandon, func(s *store, c *call) {
		if s.right(c); s.down {
			c.err = dedup.ErrStale
		}
	}},
	{"ignores contexts", "cancelled", "works on when the caller has gone", "", func(s *store, c *call) {
		c.ctx = context.WithoutCancel(c.ctx)
		s.right(c)
	}},
	{"breaks when cancelled", "cancelled", "answers nothing any more after a call that was cancelled", "", func(s *store, c *call) {
		s.down = s.down || c.ctx.Err() != nil
		s.right(c)
	}},
}

// leaseOver reports whether the key is claimed and its lease ended more than d ago.
func (s *store) leaseOver(r *row, d time.Duration) bool {
	return r.state == dedup.Claimed && !s.now.Before(r.end.Add(d))
}

// twoSteps reads the row, lets other calls run, and then decides by the old row. It does this
// only if when returns true.
func twoSteps(when func(*store, *row) bool) func(*store, *call) {
	return func(s *store, c *call) {
		if was := *c.row; when(s, c.row) {
			s.letOthersIn()
			*c.row = was
		}
		s.right(c)
	}
}

var lateTwoSteps = twoSteps(func(s *store, r *row) bool { return s.leaseOver(r, 0) })

// matching accepts a token if equal says that it matches the holder's.
func matching(equal func(token, holder string) bool) func(*store, *call) {
	return func(s *store, c *call) {
		if c.op != claim && c.row.token != "" && equal(c.token, c.row.token) {
			c.token = c.row.token
		}
		s.right(c)
	}
}

// keyed stores a key under another name.
func keyed(as func(key string) string) func(*store, *call) {
	return func(s *store, c *call) {
		c.row = s.row(as(c.key))
		s.right(c)
	}
}

func refuseLate(s *store, c *call) {
	if s.leaseOver(c.row, 0) {
		c.err = dedup.ErrStale
		return
	}
	s.right(c)
}

// obeyFormer lets calls of the former holder succeed after the new holder has accepted.
func obeyFormer(s *store, c *call) {
	if s.right(c); c.row.state == dedup.Duplicate && c.token == c.row.former {
		c.err = nil
	}
}

// asHolder takes calls of the former holder for calls of the present one.
func asHolder(s *store, c *call) {
	if c.token != "" && c.token == c.row.former {
		c.token = c.row.token
	}
	s.right(c)
}

// unchanged gives the right answer, but leaves the row as it was.
func unchanged(s *store, c *call) {
	was := *c.row
	s.right(c)
	*c.row = was
}

// retaining remembers an accepted key for d.
func retaining(d time.Duration) func(*store, *call) {
	return func(s *store, c *call) {
		if s.right(c); c.err == nil {
			c.row.end = s.now.Add(d)
		}
	}
}
