package server

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// deliveries has the DEDUP keys for which all clients compete, and what the clients were told.
// For half of the keys the lease is longer than the test, so only its holder can end a claim.
// For the other half the lease ends often, so other clients take over.
type deliveries struct {
	mu     sync.Mutex
	top    int // first delivery of this cycle
	all    []*delivery
	tokens map[string]bool // every token that a client got
	taken  atomic.Int64    // claims that took over after the end of a lease
}

func newDeliveries() *deliveries { return &deliveries{tokens: map[string]bool{}} }

func (h *deliveries) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.top = len(h.all)
}

const (
	longLease  = 6 * time.Hour
	shortLease = 400 * time.Millisecond
	// leaseSlack allows for the difference between the server's clock and ours.
	leaseSlack = 100 * time.Millisecond
)

// delivery is one key.
type delivery struct {
	mu       sync.Mutex
	home     *deliveries
	key      string
	lease    time.Duration
	options  []any        // of CLAIM
	claims   []*heldClaim // claims that a client was told of
	accepted bool         // a client was told that the message is accepted
}

// heldClaim is a claim that a client was told of.
type heldClaim struct {
	worker            int
	token             string
	fence             int64
	leased            time.Time // a time before the lease began or was renewed
	accepting, ending bool      // ACCEPT was sent; ABANDON was sent
}

// pick returns a recent delivery, sometimes a new or an old one.
func (h *deliveries) pick(w *killWorker) *delivery {
	h.mu.Lock()
	defer h.mu.Unlock()
	recent := len(h.all) - h.top
	if recent == 0 || w.rnd.IntN(8) == 0 {
		d := &delivery{home: h, key: fmt.Sprintf("dedup:%d", len(h.all)), lease: longLease}
		if len(h.all)%2 == 1 {
			d.lease = shortLease
		}
		if n := len(h.all); n%8 > 1 { // contests have the even ones
			d.key, d.options = testkeys.Nth(2*n+1), []any{"RETAIN", testkeys.RetentionMilli(n)}
		}
		h.all = append(h.all, d)
		return d
	}
	if w.rnd.IntN(10) == 0 {
		return h.all[w.rnd.IntN(len(h.all))]
	}
	return h.all[len(h.all)-1-w.rnd.IntN(min(recent, 12))]
}

// fresh records a token. It returns false if a client got the same token before.
func (h *deliveries) fresh(token string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	told := h.tokens[token]
	h.tokens[token] = true
	return !told
}

func (h *deliveries) next(w *killWorker) request { return h.pick(w).step(w) }

// step sends an ACCEPT, ABANDON or RENEW for the claim of this client, or a new CLAIM.
func (d *delivery) step(w *killWorker) request {
	d.mu.Lock()
	defer d.mu.Unlock()
	var mine *heldClaim
	for _, c := range d.claims {
		if c.worker == w.id {
			mine = c
		}
	}
	if mine == nil || w.rnd.IntN(3) == 0 {
		return d.claim(w)
	}
	switch w.rnd.IntN(4) {
	case 0:
		return d.renew(mine, w.beforeRound)
	case 1:
		mine.ending = true
		return d.settle(mine, "ABANDON")
	}
	mine.accepting = true
	return d.settle(mine, "ACCEPT")
}

func (d *delivery) claim(w *killWorker) request {
	sent, accepted := w.beforeRound, d.accepted
	args := append([]any{d.key, "CLAIM", d.lease.Milliseconds()}, d.options...)
	return request{name: "DEDUP", args: args, reply: func(got any, err error) error {
		now := time.Now()
		reply, err := redis.Values(got, err)
		if err != nil || len(reply) == 0 {
			return fmt.Errorf("got %v, %v", got, err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		switch word, _ := redis.String(reply[0], nil); {
		case word == "duplicate" && len(reply) == 1:
			return d.duplicate()
		case accepted:
			return fmt.Errorf("got %q, but a client was told that it is accepted", reply)
		case word == "inflight" && len(reply) == 2:
			if left, err := redis.Int64(reply[1], nil); err != nil || left < 1 || left > (d.lease+leaseSlack+now.Sub(sent)).Milliseconds() {
				return fmt.Errorf("a lease of %d ms is left, %v", left, err)
			}
			return nil
		case word == "claimed" && len(reply) == 3:
			c := &heldClaim{worker: w.id, leased: sent}
			c.token, _ = redis.String(reply[1], nil)
			c.fence, _ = redis.Int64(reply[2], nil)
			return d.claimed(c, now)
		}
		return fmt.Errorf("got %q", reply)
	}}
}

// duplicate checks the reply "duplicate". It is correct only if a client has sent ACCEPT.
func (d *delivery) duplicate() error {
	d.accepted = true
	for _, c := range d.claims {
		if c.accepting {
			return nil
		}
	}
	return errors.New("duplicate, but no client has sent ACCEPT")
}

// claimed compares a new claim with all others. The fences give their order. A later claim is
// correct only if the earlier one had ended.
func (d *delivery) claimed(c *heldClaim, now time.Time) error {
	if len(c.token) != 32 || strings.Trim(c.token, "0123456789abcdef") != "" || c.fence < 1 || c.fence >= 1<<53 {
		return fmt.Errorf("token %q, fence %d", c.token, c.fence)
	}
	if !d.home.fresh(c.token) {
		return fmt.Errorf("the token %s was given out before", c.token)
	}
	took := false
	for _, o := range d.claims {
		switch {
		case o.fence == c.fence:
			return fmt.Errorf("the fence %d was given out twice", c.fence)
		case o.fence > c.fence || o.ending:
		case now.Sub(o.leased) < d.lease-leaseSlack:
			return fmt.Errorf("claimed with fence %d within %v of the claim with fence %d", c.fence, now.Sub(o.leased), o.fence)
		default:
			took = true
		}
	}
	if took {
		d.home.taken.Add(1)
	}
	d.claims = append(d.claims, c)
	return nil
}

func (d *delivery) renew(c *heldClaim, sent time.Time) request {
	return request{name: "DEDUP", args: []any{d.key, "RENEW", c.token, d.lease.Milliseconds()}, reply: func(got any, err error) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if err == nil {
			c.leased = sent
		}
		return d.settled(c, "RENEW", got, err)
	}}
}

func (d *delivery) settle(c *heldClaim, action string) request {
	return request{name: "DEDUP", args: []any{d.key, action, c.token}, reply: func(got any, err error) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.settled(c, action, got, err)
	}}
}

// settled checks the reply to ACCEPT, ABANDON or RENEW.
func (d *delivery) settled(c *heldClaim, action string, got any, err error) error {
	switch {
	case err == nil:
		if n, err := redis.Int64(got, nil); err != nil || n != 1 {
			return fmt.Errorf("got %v, %v", got, err)
		}
		for _, o := range d.claims {
			if o.fence > c.fence && !o.ending && !c.ending {
				return fmt.Errorf("a call with the token of fence %d succeeded, but fence %d has taken over", c.fence, o.fence)
			}
		}
		if action == "ACCEPT" {
			d.accepted = true
		}
		return nil
	case strings.HasPrefix(err.Error(), "SETTLED "):
		if !c.accepting {
			return fmt.Errorf("%w, but it never sent ACCEPT", err)
		}
		d.accepted = true
		return nil
	case strings.HasPrefix(err.Error(), "STALE "):
		if d.lease == longLease && !c.ending && !(c.accepting && action == "RENEW") {
			return fmt.Errorf("%w, but it holds the claim", err)
		}
		return nil
	}
	return err
}

// check compares a restarted server with everything that clients were told.
func (h *deliveries) check(c redis.Conn) []error {
	var broken []error
	for _, d := range h.all {
		if err := d.check(c); err != nil {
			broken = append(broken, fmt.Errorf("%s: %w", d.key, err))
		}
	}
	return broken[:min(len(broken), 20)]
}

// newest returns the claim with the greatest fence that a client was told of.
func (d *delivery) newest() *heldClaim {
	var newest *heldClaim
	for _, c := range d.claims {
		if newest == nil || c.fence > newest.fence {
			newest = c
		}
	}
	return newest
}

func (d *delivery) check(conn redis.Conn) error {
	info, err := redis.Values(conn.Do("DEDUP", d.key, "INFO"))
	newest := d.newest()
	switch {
	case err == redis.ErrNil:
		if d.accepted || newest != nil && !newest.ending {
			return fmt.Errorf("the record is gone; accepted %t, %d claims", d.accepted, len(d.claims))
		}
		return d.claimAgain(conn, newest)
	case err != nil || len(info) != 14:
		return fmt.Errorf("INFO: %v, %v", info, err)
	}
	state, _ := redis.String(info[1], nil)
	fence, err := redis.Int64(info[3], nil)
	if err != nil {
		return err
	}
	var holder *heldClaim // nil if no client was told of it
	for _, c := range d.claims {
		if c.fence == fence {
			holder = c
		}
	}
	switch {
	case newest != nil && fence < newest.fence && !newest.ending:
		return fmt.Errorf("%s by fence %d; a client was told of %d", state, fence, newest.fence)
	case state == "accepted" && (holder == nil || !holder.accepting):
		return fmt.Errorf("accepted by fence %d, which never sent ACCEPT", fence)
	case state == "claimed" && d.accepted:
		return errors.New("claimed, but a client was told that it is accepted")
	}
	d.accepted = state == "accepted"
	// The server has now decided which unanswered commands took effect. This must not change
	// any more.
	if holder != nil {
		holder.accepting, holder.ending = d.accepted, false
	}
	if d.accepted {
		_, err := conn.Do("DEDUP", d.key, "ACCEPT", holder.token)
		if err == nil || !strings.HasPrefix(err.Error(), "SETTLED ") {
			return fmt.Errorf("a second ACCEPT returned %v, want SETTLED", err)
		}
	}
	return nil
}

// claimAgain claims a missing key and abandons it. The new fence must be greater than all
// earlier ones, even if the key was deleted.
func (d *delivery) claimAgain(conn redis.Conn, newest *heldClaim) error {
	reply, err := redis.Values(conn.Do("DEDUP", d.key, "CLAIM", longLease.Milliseconds()))
	if err != nil || len(reply) != 3 {
		return fmt.Errorf("CLAIM: %q, %v", reply, err)
	}
	token, _ := redis.String(reply[1], nil)
	fence, _ := redis.Int64(reply[2], nil)
	if newest != nil && fence <= newest.fence {
		return fmt.Errorf("the fence is %d; a client was told of %d", fence, newest.fence)
	}
	if !d.home.fresh(token) {
		return fmt.Errorf("the token %s was given out before", token)
	}
	d.claims = append(d.claims, &heldClaim{worker: -1, token: token, fence: fence, ending: true})
	_, err = conn.Do("DEDUP", d.key, "ABANDON", token)
	return err
}
