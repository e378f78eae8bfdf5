// Package migrate joins the two stores of --old-store. New operations and events go to the new store, and those in the
// old store end there. It copies nothing.
//
// So the new-keys quotas begin anew, and delivered events can be replayed only while the old store is there. The order of
// order-by holds once all gateways have both stores. Deliveries can briefly exceed concurrency and rate.
package migrate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// migration is the new store of a migration. Quotas and locks are only there. Operations and events can be in either store.
type migration struct {
	store.Store
	old   store.Store
	inbox inbox.Store
}

// New returns one store of two. The inbox of old must be an OldInbox. Closing the result closes both.
func New(old, to store.Store) store.Store {
	return migration{to, old, Inbox(old.Inbox().(OldInbox), to.Inbox())}
}

// Unwrap lets store.As find the optional interfaces of the new store.
func (m migration) Unwrap() store.Store { return m.Store }

func inOld(err error) error {
	if err != nil {
		return fmt.Errorf("the old store: %w", err)
	}
	return nil
}

func (m migration) Records(mode operation.Mode) operation.Store {
	old := operation.Side{Store: m.old.Records(mode), Mode: mode, AnyRetention: true}
	return operation.Moving(old, operation.Side{Store: m.Store.Records(mode), Mode: mode})
}

func (m migration) Operations() ops.Store {
	return operations{m.old.Operations(), m.Store.Operations()}
}

func (m migration) Inbox() inbox.Store { return m.inbox }

func (m migration) Unknown(ctx context.Context, prefixes ...string) iter.Seq2[store.Unknown, error] {
	return func(yield func(store.Unknown, error) bool) {
		for _, s := range []store.Store{m.old, m.Store} {
			for u, err := range s.Unknown(ctx, prefixes...) {
				if !yield(u, err) || err != nil {
					return
				}
			}
		}
	}
}

func (m migration) Ping(ctx context.Context) error {
	if err := m.old.Ping(ctx); err != nil {
		return inOld(err)
	}
	return m.Store.Ping(ctx)
}

func (m migration) Probe(ctx context.Context, prefix string) error {
	err, oldErr := m.Store.Probe(ctx, prefix), inOld(m.old.Probe(ctx, prefix))
	if oldErr != nil && errors.Is(err, store.ErrPartly) { // no group works without the old store
		return oldErr
	}
	return errors.Join(err, oldErr)
}

// Status is that of the new store, but counts the unknown outcomes of both.
func (m migration) Status(ctx context.Context) (store.Status, error) {
	status, err := m.Store.Status(ctx)
	if err != nil {
		return status, err
	}
	old, err := m.old.Status(ctx)
	status.Open.Add(store.OpenOperations{Unknown: old.Open.Unknown, UnknownTTLMilli: old.Open.UnknownTTLMilli})
	return status, inOld(err)
}

func (m migration) Maintain(ctx context.Context, log *slog.Logger) {
	var both sync.WaitGroup
	both.Go(func() { m.old.Maintain(ctx, log.With("store", "old")) })
	m.Store.Maintain(ctx, log)
	both.Wait()
}

func (m migration) Close() error { return errors.Join(m.Store.Close(), m.old.Close()) }

type values struct {
	store.Values
	old store.Values
}

func (m migration) Values() store.Values { return values{m.Store.Values(), m.old.Values()} }

func (m values) Old() store.Values { return m.old }

func (m migration) HasRecords(ctx context.Context, prefix string) (bool, error) {
	found, err := m.old.HasRecords(ctx, prefix)
	if found || err != nil {
		return found, inOld(err)
	}
	return m.Store.HasRecords(ctx, prefix)
}
