package respond

import (
	"errors"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// AllowJoin lets retries join the stream of this attempt. It also lets the attempt join a running stream itself, if
// the gateway has a place for it, and its client can tell half a stream from a whole one.
func (w *Responder) AllowJoin(a *attempt.Attempt) {
	l := &w.stream
	l.name = &live.Name{Prefix: w.Route.Prefix, ID: a.Claim.ID, Fingerprint: a.Claim.Fingerprint}
	if l.place != nil && w.Request.ProtoAtLeast(1, 1) {
		a.Lobby, a.StreamName = w.Host.Lobby, l.name
	}
}

// BeginJoined sends the head of a stream that another request runs.
func (w *Responder) BeginJoined(status int, header http.Header, profile httpop.Profile) {
	w.setReplayHeader(header, profile)
	w.writeStreamHeader(status)
}

// SendJoined sends the rest of that stream, and ends it only if the store has it.
func (w *Responder) SendJoined(joined *live.Reader) {
	defer w.paceReader()()
	stored, err := joined.Follow(w.Request.Context(), w)
	if errors.Is(err, live.ErrNotStored) {
		w.BreakOff(err)
	} else if err != nil { // the client has left, or has stalled
		w.BreakOff(nil)
	}
	w.copyHeader(stored) // only the trailers among them are still sent
}

// TellFollowers lets the retries that have joined end. They do not wait for the first client.
func (w *Responder) TellFollowers(o attempt.Outcome) {
	switch l := &w.stream; {
	case l.withdraw == nil:
	case o.IsReplayable():
		l.feed.End(replayedHeader(o.Response))
	default:
		l.feed.End(nil)
	}
}
