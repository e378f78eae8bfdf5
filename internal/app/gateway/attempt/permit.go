package attempt

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// A connection to a silent host takes 10 s to fail, and a request waits up to 5 s for a service that restarts. With a claim,
// a crash in this time would leave an unknown outcome although nothing was sent. So an attempt does not wait with a claim:
// it releases the claim, and claims again when it has a connection. A delivery connects before its first claim. A request
// cannot do that, because a replay must not wait for the service. Lease mode needs neither, because it runs again after a crash.
// In strict mode, the store can refuse to free a key, for example with idem-protect. The attempt then waits with its claim.

// ConnectPatience is the usual value of Route.ConnectPatience. It is enough for a handshake and a probe in most networks.
const ConnectPatience = 250 * time.Millisecond

var errNotGranted = errors.New("the store has not granted the operation")

// permit is the claim of an attempt during one call to the service. It implements upstream.Permit.
type permit struct {
	*Attempt
	out     *http.Request
	endSpan func(*http.Response) // nil until the first grant
	denied  Outcome              // after errNotGranted

	slow     *time.Timer // runs while the attempt connects
	released chan struct{}
}

// use lets the request name the operation that the store has granted, and renews its lease.
func (p *permit) use() {
	rt, cancel := p.Route, p.cancel
	p.op.Keep(func(stale error) {
		// Until another attempt has taken over, the answer is worth storing. To hang up at the end of the lease
		// would not stop most services, and would make a second run certain.
		if stale != nil && rt.Mode == settings.Lease {
			cancel(operation.ErrOwnershipLost)
		}
	})
	p.out.Header[OperationHeader], p.out.Header[FenceHeader] = []string{p.Claim.ID}, []string{strconv.FormatInt(p.op.Fence, 10)}
	if p.endSpan == nil {
		p.endSpan = rt.Trace(p.out, rt.Upstream)
	}
}

// Connecting implements upstream.Permit.
func (p *permit) Connecting() {
	if p.slow != nil || p.op == nil || p.Route.Mode == settings.Lease {
		return
	}
	a, released := p.Attempt, make(chan struct{})
	p.released, p.slow = released, time.AfterFunc(p.Route.ConnectPatience, func() {
		defer close(released)
		if a.op.Yield() {
			a.op = nil
		}
	})
}

// stopTimer returns when the attempt either keeps its claim, or has released it.
func (p *permit) stopTimer() {
	if p.slow != nil && !p.slow.Stop() {
		<-p.released
	}
	p.slow = nil
}

// alreadyEnded keeps a claim from waiting for an owner.
func alreadyEnded(*http.Request) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// Connected implements upstream.Permit. Its claim waits for no other attempt or owner, and asks no reconciler: a service
// with one thread could answer none of them while this connection is open.
func (p *permit) Connected() (upstream.Lease, error) {
	if p.stopTimer(); p.op != nil {
		return p.op, nil
	}
	c, quick := p.Claim, *p.Claim.Service
	quick.Wait, quick.Reconcile, quick.Stopping = 0, nil, alreadyEnded
	defer func(usual *httpop.Service, r *http.Request) { c.Service, c.Request = usual, r }(c.Service, c.Request)
	c.Service, c.Request = &quick, c.Request.WithContext(context.WithoutCancel(c.Request.Context())) // its client may have left
	p.denied = p.claim()
	if p.op == nil {
		return nil, errNotGranted
	}
	p.out.Header = maps.Clone(p.out.Header) // the connection of an earlier try may still read it
	p.use()
	return p.op, nil
}

// Yield implements upstream.Permit. Connected then claims again, so the store decides whether the request still runs.
func (p *permit) Yield() error {
	op := p.op
	p.op = nil
	if state, err := op.End(operation.NeverBegan, nil); state == operation.NotRecorded { // the runner goes on trying
		p.denied = Outcome{Kind: Denied, State: operation.Unavailable, Err: err}
		return errNotGranted
	}
	return nil
}
