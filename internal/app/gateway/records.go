package gateway

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/spans"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// records is the store of a route's operations. It traces each call, and limits the memory of replies on their way.
type records struct {
	operation.Store
	g  *Gateway
	rt *route
}

// read makes a call whose reply may have a stored response. Its size is known only when it is in memory, so the
// call counts as much as the largest response of the route. A new route assumes max-response.
func (s records) read(ctx context.Context, name, key string, call func(context.Context) (operation.Record, error)) (got operation.Record, err error) {
	const readsToLearn, copies = 48, 2
	ctx, span := s.g.tracer.BeginStoreCall(ctx, name)
	defer func() {
		if span.IsRecording() && err == nil {
			span.SetAttributes(attribute.String("hapax.record.state", string(got.Kind)))
		}
		spans.EndStoreCall(span, err)
	}()
	bytes := s.rt.largestResult.Bytes()
	if s.rt.reads.Load() < readsToLearn {
		bytes = max(bytes, s.rt.MaxResponseBytes)
	}
	if bytes > memory.SmallBytes {
		share := &memory.Share{Budget: &s.g.budgets.Replies, Owner: &s.rt.owner}
		if x, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
			share.Owner = &x.shares.Owner
		}
		grow := func(patience time.Duration) bool { return share.GrowTo(ctx, memory.New, bytes*copies, patience) }
		if !grow(0) && !s.isNew(ctx, key) && !grow(memory.Patience) {
			return got, operation.Marked{Mark: operation.ErrRefused, Err: attempt.ErrManyReplies}
		}
		defer share.ShrinkTo(0)
	}
	if got, err = call(ctx); err == nil {
		s.rt.largestResult.Note(len(got.Result))
		s.rt.reads.Add(1)
	}
	// The attempt's outcome does not show this if a reconciler resolves the operation at once.
	if x, ok := ctx.Value(exchangeKey{}).(*exchange); ok && got.Kind == operation.Unknown {
		x.pointing.metUnknown.Store(true)
	}
	return got, err
}

// isNew reports whether a server has no record with this key. The reply is then short, so a new request need not wait
// behind long replays (E6). A wrong answer costs only memory.
func (s records) isNew(ctx context.Context, key string) bool {
	checker, ok := store.As[store.KeyChecker](s.g.store)
	if !ok {
		return false
	}
	found, err := checker.HasKey(ctx, key)
	return err == nil && !found
}

// Claim implements operation.Store.
func (s records) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return s.read(ctx, "claim", q.Key, func(ctx context.Context) (operation.Record, error) { return s.Store.Claim(ctx, q, a) })
}

// Look implements operation.Store.
func (s records) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return s.read(ctx, "look", q.Key, func(ctx context.Context) (operation.Record, error) { return s.Store.Look(ctx, q, a) })
}

// Renew implements operation.Store.
func (s records) Renew(ctx context.Context, q *operation.Request, own operation.Record, lease time.Duration) error {
	ctx, span := s.g.tracer.BeginStoreCall(ctx, "renew")
	return spans.EndStoreCall(span, s.Store.Renew(ctx, q, own, lease))
}

// Complete implements operation.Store.
func (s records) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	s.rt.largestResult.Note(len(result))
	ctx, span := s.g.tracer.BeginStoreCall(ctx, "complete")
	return spans.EndStoreCall(span, s.Store.Complete(ctx, q, own, result))
}

// Release implements operation.Store.
func (s records) Release(ctx context.Context, q *operation.Request, own operation.Record) error {
	ctx, span := s.g.tracer.BeginStoreCall(ctx, "release")
	return spans.EndStoreCall(span, s.Store.Release(ctx, q, own))
}

// Resolve implements operation.Store.
func (s records) Resolve(ctx context.Context, q *operation.Request, seen operation.Record, v operation.Verdict) error {
	ctx, span := s.g.tracer.BeginStoreCall(ctx, "resolve")
	return spans.EndStoreCall(span, s.Store.Resolve(ctx, q, seen, v))
}
