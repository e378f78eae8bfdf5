package broken

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/dedup"
)

// The clock of these stores advances only when the kit waits. The times are so long that the
// duration of the test makes no difference.
const (
	lease     = time.Hour
	retention = 4 * time.Hour
)

// store is a correct store in its simplest form: one lock, and one row for each key. A fault
// changes how it answers calls.
type store struct {
	fault  fault
	mu     sync.Mutex
	waited *atomic.Int64 // the clock: for how long the kit has waited
	now    time.Time     // of the present call
	rows   map[string]*row
	down   bool        // its backend cannot be reached
	claims int         // number of Claim calls so far
	shared dedup.Claim // used by the fault that confuses keys
}

// row is the state of a key.
type row struct {
	state     dedup.State // Claimed, Duplicate after Accept, or 0 if the key is free
	token     string
	former    string // token of the holder that the present one took over from
	abandoned string // token of the last claim that was abandoned
	fence     int64
	begun     time.Time // when the lease began; renewals do not change it
	end       time.Time // end of the lease, or of the retention
	renewals  int
}

// op is a method of a store. Two have no context: length asks for the duration of a lease, and
// reopen is called for each row when the store is opened again.
type op string

const (
	claim   op = "claim"
	accept  op = "accept"
	abandon op = "abandon"
	renew   op = "renew"
	length  op = "length"
	reopen  op = "reopen"
)

// call is one call with its answer.
type call struct {
	ctx    context.Context // nil if the call has none
	op     op
	key    string
	token  string // the caller's token; for a claim, the token that it gets if it succeeds
	row    *row
	answer dedup.Claim
	err    error
}

var errDown = errors.New("the backend can't be reached")

// right answers a call as a correct store does.
func (s *store) right(c *call) {
	r := c.row
	if r.state == dedup.Duplicate && !s.now.Before(r.end) {
		r.state = 0
	}
	switch {
	case c.op == length:
		c.answer.Remaining = lease
	case c.op == reopen:
	case s.down:
		c.err = errDown
	case c.ctx.Err() != nil:
		c.err = c.ctx.Err()
	case c.op == claim && r.state == dedup.Duplicate:
		c.answer.State = dedup.Duplicate
	case c.op == claim && r.state == dedup.Claimed && s.now.Before(r.end):
		c.answer = dedup.Claim{State: dedup.InFlight, Remaining: r.end.Sub(s.now)}
	case c.op == claim:
		next := row{state: dedup.Claimed, token: c.token, fence: r.fence + 1, begun: s.now, end: s.now.Add(lease), abandoned: r.abandoned}
		if r.state == dedup.Claimed {
			next.former = r.token
		}
		*r = next
		c.answer = dedup.Claim{State: dedup.Claimed, Token: r.token, Fence: r.fence}
	case r.state == 0 || r.token != c.token:
		c.err = dedup.ErrStale
	case r.state == dedup.Duplicate:
		c.err = dedup.ErrSettled
	case c.op == accept:
		r.state, r.end = dedup.Duplicate, s.now.Add(retention)
	case c.op == abandon:
		r.state, r.abandoned = 0, r.token
	case c.op == renew:
		r.end = s.now.Add(lease)
		r.renewals++
	}
}

func (s *store) row(key string) *row {
	if s.rows[key] == nil {
		s.rows[key] = new(row)
	}
	return s.rows[key]
}

// decide answers a call as the fault says. The caller holds s.mu.
func (s *store) decide(c *call) {
	s.now = time.Unix(0, s.waited.Load())
	c.row = s.row(c.key)
	if f := s.fault; f.decide != nil && (f.op == c.op || f.op == "" && c.ctx != nil) {
		f.decide(s, c)
	} else {
		s.right(c)
	}
}

// letOthersIn lets other goroutines run between two steps that should be one.
func (s *store) letOthersIn() {
	s.mu.Unlock()
	time.Sleep(time.Millisecond)
	s.mu.Lock()
}

func (s *store) Lease() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := call{op: length}
	s.decide(&c)
	return c.answer.Remaining
}

func (s *store) Claim(ctx context.Context, key string) (dedup.Claim, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims++
	c := call{ctx: ctx, op: claim, key: key, token: rand.Text()}
	s.decide(&c)
	return c.answer, c.err
}

func (s *store) endClaim(ctx context.Context, op op, key, token string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := call{ctx: ctx, op: op, key: key, token: token}
	s.decide(&c)
	return c.err
}

func (s *store) Accept(ctx context.Context, key, token string) error {
	return s.endClaim(ctx, accept, key, token)
}

func (s *store) Abandon(ctx context.Context, key, token string) error {
	return s.endClaim(ctx, abandon, key, token)
}

func (s *store) Renew(ctx context.Context, key, token string) error {
	return s.endClaim(ctx, renew, key, token)
}
