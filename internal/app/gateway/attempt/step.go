package attempt

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// step is one turn of Run. The usual order is claim, connect, offer, settle.
type step int

const (
	stepClaim     step = iota // may join a stream, wait for another attempt, and ask the reconciler
	stepClaimNow              // does none of that: a service with one thread can answer nobody while our connection is open
	stepConnect               // may release the claim if it takes long
	stepOffer                 // sends the request once
	stepRelease               // gives the claim back, and keeps the call
	stepStartOver             // drops the claim and the call, with its connection
	stepSettle                // tells the store how the call has ended
	stepReturn                // ends the attempt without a claim
)

// obstacle is why the last step has left an attempt without a claim.
type obstacle int

const (
	noObstacle  obstacle = iota
	keyIsBusy            // a wait or the reconciler may change the answer
	streamBegan          // it has woken the claim
	finalAnswer          // such as a replay, or an error of the store
)

// position is all that decides the next step.
type position struct {
	obstacle  obstacle
	calling   bool // the call to the service has begun. Only then do verdict and takenOver count
	verdict   upstream.Verdict
	claimed   bool
	takenOver bool // the call was cancelled, because another attempt has the key
}

// next sends a request only with a claim, and releases or drops a claim only with proof that nothing has begun (E1).
func (p position) next() step {
	connected := p.calling && p.verdict == upstream.Connected
	switch {
	case p.obstacle == streamBegan, p.obstacle == keyIsBusy && connected:
		return stepStartOver
	case p.obstacle != noObstacle:
		return stepReturn
	case !p.calling:
		return stepClaim
	case connected && p.claimed:
		return stepOffer
	case connected:
		return stepClaimNow
	case p.verdict == upstream.Lapsed && p.claimed: // the store must decide anew whether the request runs
		return stepRelease
	case p.verdict == upstream.Unconnected, p.verdict == upstream.Lapsed:
		return stepConnect
	case p.takenOver && (p.verdict == upstream.NotSent || p.verdict == upstream.NotBegun):
		return stepStartOver
	}
	return stepSettle
}

// position takes the result of the last claim or release, which is empty if that has succeeded.
func (a *Attempt) position(denial *Outcome) position {
	c := &a.call
	p := position{calling: c.Request != nil, verdict: c.Verdict, claimed: a.op != nil}
	p.takenOver = p.calling && errors.Is(context.Cause(c.Request.Context()), operation.ErrOwnershipLost)
	switch {
	case denial.woken:
		p.obstacle = streamBegan
	case denial.State == operation.InProgress, denial.State == operation.OutcomeUnknown:
		p.obstacle = keyIsBusy
	case denial.Kind != 0:
		p.obstacle = finalAnswer
	}
	return p
}
