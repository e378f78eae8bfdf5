package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/spans"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing"
)

// storeEvent stores a verified event and answers its sender.
func (x *exchange) storeEvent() error {
	rt := x.route
	x.shares.WriteTurn.AwaitTurn(x.g.stopping, len(x.shares.Body), rt.Timeout)
	defer x.shares.WriteTurn.ShrinkTo(0)
	ctx, cancel := context.WithTimeout(x.g.aborted, storeTimeFor(len(x.shares.Body), rt.service.Timeout))
	defer cancel()
	defer rt.inbox.Wake() // after an error too: the store may have the event
	e := x.eventToStore()
	x.g.noteLookups(rt, e.Order, e.Type)
	x.g.tracer.AddToEvent(x.request, e)
	rt.inbox.NoteSize(len(e.Body))
	_, span := x.g.tracer.BeginStoreCall(x.request.Context(), "add")
	known, err := x.add(ctx, e)
	if spans.EndStoreCall(span, err) == nil && known != "" {
		spans.LinkToFirstEvent(x.request, func() (inbox.Entry, *inbox.Event, error) { return x.g.inboxes.Get(ctx, rt.InboxName(), e.ID) })
		err = x.takeDuplicate(ctx, e, known)
	}
	switch {
	case errors.Is(err, &failure.Endpoint):
		return failure.New(failure.Endpoint, "conflict", err)
	case err != nil:
		return failure.New(failure.NoStore, "unavailable", err)
	case known != "":
		x.outcome = "duplicate"
		x.response.AcknowledgeAgain(x.event.Ack, x.claim.Profile)
		return nil
	}
	x.outcome = "stored"
	x.response.Acknowledge(x.event.Ack)
	return nil
}

// storeTimeFor returns how long the store may take for an event. With only the usual time, a busy store would refuse a
// long event in each of its sender's retries.
func storeTimeFor(bodyBytes int, usual time.Duration) time.Duration {
	const slowestBytesPerSecond = 2 << 20
	return usual + time.Duration(bodyBytes/slowestBytesPerSecond)*time.Second
}

// add stores e, unless the inbox already has it. If v0.7 has stored the event under another ID, e gets that ID. The
// older key cannot find such an event, because an event has no operation record while it waits in the inbox.
func (x *exchange) add(ctx context.Context, e *inbox.Event) (known inbox.State, err error) {
	store, name := x.g.inboxes, x.route.inbox.Name()
	if x.event.KeyOfV07 != "" && x.claim.Older.ID != "" {
		switch _, _, err := store.Get(ctx, name, x.claim.Older.ID); {
		case err == nil:
			e.ID, e.Key, e.OlderKey = x.claim.Older.ID, x.event.KeyOfV07, ""
		case !errors.Is(err, inbox.ErrNotFound) && !errors.Is(err, inbox.ErrMalformed):
			return "", err
		}
	}
	return store.Add(ctx, name, e)
}

func (x *exchange) eventToStore() *inbox.Event {
	rt := x.route
	r := x.request
	e := &inbox.Event{
		ID: x.claim.ID, Type: x.event.Type, SenderID: x.event.ID, Method: r.Method, Host: r.Host, URI: r.RequestURI, Body: x.shares.Body,
		Key: x.event.Key, OlderKey: rt.attempts.OlderKeyOf(r, &x.event), Target: x.event.Target,
		Secret: x.event.Signer, Header: rt.inbox.HeaderToStore(r, x.event.Signer),
	}
	e.URI = rt.Webhook.RemoveToken(e.Header, e.URI)
	if rt.Inbox.OrderBy != nil {
		e.Order = inbox.OrderOf(rt.Webhook.Value(r, x.shares.Body, x.event, rt.Inbox.OrderBy))
	}
	return e
}

// takeDuplicate handles an event that the inbox already has, and returns nil if it may be acknowledged. A duplicate of
// a dead letter queues it again, because without an inbox the sender's retry would run too.
func (x *exchange) takeDuplicate(ctx context.Context, e *inbox.Event, known inbox.State) error {
	store, name := x.g.inboxes, x.route.inbox.Name()
	if x.route.IDScope == routing.PerRoute { // see answerDuplicate
		switch _, first, err := store.Get(ctx, name, e.ID); {
		case err != nil:
			return err
		case first != nil && (first.Target != e.Target || routing.SiteOf(first.Host) != routing.SiteOf(x.request.Host)):
			return &failure.Endpoint
		}
	}
	if known != inbox.Dead {
		return nil
	}
	err := store.Apply(ctx, name, inbox.Retry, known, e.ID)[0]
	if errors.Is(err, inbox.ErrRunning) || errors.Is(err, inbox.ErrChanged) || errors.Is(err, inbox.ErrMoved) { // another copy was quicker, or an operator
		return nil
	}
	return err
}
