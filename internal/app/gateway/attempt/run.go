package attempt

import (
	"context"
	"errors"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Run makes the attempt with this body. It may be called again after Replayed.
//
// Its loop is the only owner of the claim. Each turn takes one step, which follows from the verdict of the call to the
// service. The usual order is claim, connect, offer, settle. No key is released without proof that nothing has begun (E1).
func (a *Attempt) Run(body []byte) Outcome {
	defer a.endCall(nil) // a stopped timer can refer to a for seconds
	c := &a.call
	c.Body, a.bodyBytes = body, len(body)
	if a.Client == nil && a.Route.Mode != settings.Lease { // see connect
		a.beginCall()
	}
	for {
		connected, v := c.Verdict == upstream.Connected, c.Verdict
		switch {
		case c.Request == nil, connected && a.op == nil:
			switch o := a.claim(connected); {
			case a.op != nil:
				a.useClaim()
			case connected && (o.State == operation.InProgress || o.State == operation.OutcomeUnknown):
				a.Close() // without the connection, the claim may wait and ask the reconciler
			default:
				return o
			}
		case connected:
			c.Offer(a.op)
		case v == upstream.Lapsed && a.op != nil: // the store must decide anew whether the request runs
			if err := a.release(); err != nil {
				return Outcome{Kind: Denied, State: operation.Unavailable, Err: err}
			}
		case v == upstream.Unconnected, v == upstream.Lapsed:
			if !c.Reuse() {
				a.connect()
			}
		case (v == upstream.NotSent || v == upstream.NotBegun) && errors.Is(context.Cause(c.Request.Context()), operation.ErrOwnershipLost):
			_ = a.release() // another attempt has taken over, and a stale token needs no call
			a.Close()
		default:
			return a.settle(a.outcomeOfCall())
		}
	}
}

// release gives back a claim with which nothing has begun. After an error, the runner goes on trying.
func (a *Attempt) release() error {
	if op := a.op; op != nil {
		a.op = nil
		if state, err := op.End(operation.NeverBegan, nil); state == operation.NotRecorded {
			return err
		}
	}
	return nil
}

// claim sets a.op, or returns why not. With a connection, it waits for no other attempt or owner, and asks no
// reconciler: a service with one thread could answer none of them while this connection is open.
func (a *Attempt) claim(connected bool) Outcome {
	begin := a.Claim.Begin
	if connected {
		begin = a.Claim.BeginNow
	}
	op, refused := begin()
	switch {
	case refused != nil:
		return Outcome{Kind: Refused, Err: refused}
	case op.Outcome == operation.Replay:
		s, err := httpop.Replay(op.Result)
		if err != nil {
			return Outcome{Kind: Denied, State: operation.Unavailable, Err: err}
		}
		return Outcome{Kind: Replayed, State: op.Outcome, Stored: s, StoredBytes: len(op.Result)}
	case op.Outcome != operation.Run:
		return Outcome{Kind: Denied, State: op.Outcome, Err: op.Err}
	}
	a.op = op
	if a.Confirm != nil {
		op.Keep(func(error) {}) // otherwise a slow Confirm would use up each lease
		if err := a.Confirm(); err != nil {
			_ = a.release()
			return Outcome{Kind: Refused, Err: err}
		}
	}
	return Outcome{}
}

// ConnectPatience is the usual value of Route.ConnectPatience. It is enough for a handshake and a probe in most networks.
const ConnectPatience = 250 * time.Millisecond

// connect opens a connection, or gives up.
//
// A connection to a silent host takes 10 s to fail, and a request waits up to 5 s for a service that restarts. With a claim,
// a crash in this time would leave an unknown outcome although nothing was sent. So an attempt does not wait with a claim:
// it releases the claim, and claims again when it has a connection. A delivery connects before its first claim. A request
// cannot do that, because a replay must not wait for the service. Lease mode needs neither, because it runs again after a crash.
// In strict mode, the store can refuse to free a key, for example with idem-protect. The attempt then waits with its claim.
func (a *Attempt) connect() {
	if a.op != nil && a.Route.Mode != settings.Lease {
		defer after(a.Route.ConnectPatience, func() { // the loop stands still meanwhile, and waits for this function
			if a.op.Yield() {
				a.op = nil
			}
		})()
	}
	a.call.Connect()
}

// after is time.AfterFunc, but f never runs after stop has returned. Call stop once.
func after(d time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(done)
		f()
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}
