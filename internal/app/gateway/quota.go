package gateway

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// quota limits the new keys of each caller of a route, for all gateways together.
//
// A LIMIT for each key would add a third sync to every operation. So a gateway takes up to a hundredth of the quota at
// a time. What it has taken but not used is lost when it stops.
//
// A caller's first request would still need a LIMIT, and most customers of a shop pay only once. So if the quota says
// "about", a new caller gets a thousandth of it as credit. The store never counts that credit: a later charge could
// fall into another window, and refuse a caller who is within the quota.
type quota struct {
	rt    *route
	store store.Store
	*allowances
}

// allowances is the table of a route's callers. It survives a reload that does not change the quota.
type allowances struct {
	mu         sync.Mutex
	callers    map[string]*allowance // by the key of the LIMIT
	creditFrom time.Time             // new callers get no credit before this time
}

// allowance is the part of a caller's quota that this gateway has taken, or has given as credit.
type allowance struct {
	key       string
	left      atomic.Int64
	refilling chan struct{} // has an item during a refill
}

// maxAllowances bounds the memory, because with some scopes anybody can invent callers.
const maxAllowances = 50_000

// creditsPerWindow limits how often forgotten callers get credit again. Otherwise a flood of other callers would
// renew a caller's credit every few seconds, and a quota for a day would mean nothing.
const creditsPerWindow = 10

func newQuota(rt *route, s store.Store) *quota {
	return &quota{rt, s, &allowances{callers: map[string]*allowance{}, creditFrom: time.Now()}}
}

func (q *quota) of(caller string) *allowance {
	id := digest.Of("hapax-gateway-quota-v1", q.rt.name, caller)
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.callers) >= maxAllowances {
		q.forgetCallers()
	}
	a := q.callers[id]
	if a == nil {
		a = &allowance{key: q.rt.Prefix + "quota:" + id, refilling: make(chan struct{}, 1)}
		if q.rt.NewKeys.About && caller != "" && !time.Now().Before(q.creditFrom) { // with a shared scope, credit would save only one LIMIT
			a.left.Store(int64(q.rt.NewKeys.Keys / 1000))
		}
		q.callers[id] = a
	}
	return a
}

// forgetCallers empties the table of callers. If they may have had credit, the next credit has to wait. q.mu is held.
func (q *quota) forgetCallers() {
	clear(q.callers)
	if since := time.Since(q.creditFrom); since >= 0 {
		q.creditFrom = q.creditFrom.Add(max(since, q.rt.NewKeys.Window/creditsPerWindow))
	}
}

func (a *allowance) take() bool {
	for left := a.left.Load(); left > 0; left = a.left.Load() {
		if a.left.CompareAndSwap(left, left-1) {
			return true
		}
	}
	return false
}

// prepayment is the new key that a request has taken from an allowance, and has not used yet. The zero value has none.
type prepayment struct{ from *allowance }

// refund gives back the key of a request that did not run.
func (p prepayment) refund() {
	if p.from != nil {
		p.from.left.Add(1)
	}
}

// charge counts a request against its caller's quota. If the allowance has a key left, it takes it at once, before it
// is known whether the request is new. Otherwise the claim charges the request, and only if it is new.
func (q *quota) charge(c *httpop.Claim, caller string, paid *prepayment) {
	if a := q.of(caller); a.take() {
		paid.from = a
	} else {
		c.Admit = func() error { return q.admit(c.Request.Context(), a, paid) }
	}
}

func (q *quota) admit(ctx context.Context, a *allowance, paid *prepayment) error {
	ctx, cancel := context.WithTimeout(ctx, q.rt.service.Timeout)
	defer cancel()
	select {
	case a.refilling <- struct{}{}:
		defer func() { <-a.refilling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !a.take() {
		if err := q.refill(ctx, a); err != nil {
			return err
		}
	}
	paid.from = a
	return nil
}

// refill takes keys from the store: one for this request, and the others for the allowance.
func (q *quota) refill(ctx context.Context, a *allowance) error {
	limit, window := int64(q.rt.NewKeys.Keys), q.rt.NewKeys.Window
	key, keys := a.key, max(limit/100, 1)
	got, err := q.store.Limit(ctx, key, limit, window, keys)
	if err == nil && got.RetryAfter > window { // the caller has used up an earlier quota with a longer window, which no longer counts
		key += ":" + window.String()
		got, err = q.store.Limit(ctx, key, limit, window, keys)
	}
	if err == nil && !got.Allowed && keys > 1 {
		keys = max(min(got.Remaining, keys), 1)
		got, err = q.store.Limit(ctx, key, limit, window, keys)
	}
	switch {
	case err != nil:
		return err
	case !got.Allowed:
		p := failure.Quota
		p.RetryAfter = got.RetryAfter
		return failure.Refusal(p, nil)
	}
	a.left.Add(keys - 1)
	return nil
}
