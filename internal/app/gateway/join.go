package gateway

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/live"
)

// runOrJoin makes the attempt, unless the same request is being streamed at this gateway, or its head arrives while the
// claim waits. Then it returns a reader of that stream.
func (x *exchange) runOrJoin() (o attempt.Outcome, joined *live.Reader) {
	w := &x.response
	if !x.route.StreamJoin {
		return x.runCounted(), nil
	}
	w.stream.name = &live.Name{Prefix: x.route.Prefix, ID: x.claim.ID, Fingerprint: x.claim.Fingerprint}
	if w.stream.place == nil || !x.request.ProtoAtLeast(1, 1) {
		return x.runCounted(), nil
	}
	for {
		joined, woken := x.g.lobby.JoinOr(x.request.Context(), *w.stream.name, func(waiting context.Context) {
			defer func() { x.claim.Request = x.request }()
			x.claim.Request = x.request.WithContext(waiting)
			o = x.runCounted()
		})
		if !woken || o.Kind != attempt.Denied || !w.is(stateWaiting) {
			return o, joined
		}
		x.attempt.Close()
	}
}

// follow answers a retry with a stream that another request runs. From its head on, the retry holds only a stream's place.
func (x *exchange) follow(joined *live.Reader) error {
	defer joined.Close()
	w := &x.response
	x.outcome = "joined"
	linkToFirstRequest(&x.claim)
	status, header := joined.Head()
	x.setReplayHeader(header)
	w.writeStreamHeader(status)
	x.cleanUp()
	x.prepaid = prepayment{} // it is refunded
	defer w.paceReader()()
	stored, err := joined.Follow(x.request.Context(), w)
	if errors.Is(err, live.ErrNotStored) {
		w.breakOff(err)
	} else if err != nil { // the client has left, or has stalled
		w.breakOff(nil)
	}
	w.copyHeader(stored) // only the trailers among them are still sent
	return errAnswered
}
