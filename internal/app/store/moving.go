package store

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strconv"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// MoveFrom makes t the new store of a move, and old the store that gateways have used until now.
func (t *Target) MoveFrom(old *Target) error {
	switch {
	case old.postgres == nil:
		return errors.New("the old store must be PostgreSQL")
	case old.String() == t.String():
		return errors.New("the old store and the new store are the same")
	}
	t.old = old
	return nil
}

// moving is the new store of a move. Quotas and locks are only there. Operations and events can be in either store.
type moving struct {
	Store
	old   *postgres
	inbox inbox.Store
}

func newMoving(old *postgres, to Store) moving {
	if next, ok := to.(*postgres); ok {
		old.successor = next.tables
	}
	return moving{to, old, old.inbox.DrainInto(to.Inbox())}
}

func inOld(err error) error {
	if err != nil {
		return fmt.Errorf("the old store: %w", err)
	}
	return nil
}

func (m moving) Records(h compat.HTTP, mode operation.Mode) operation.Store {
	old := operation.Side{Store: m.old.Records(h, mode), Mode: mode, AnyRetention: true}
	return operation.Moving(old, operation.Side{Store: m.Store.Records(h, mode), Mode: mode})
}

func (m moving) Operations() ops.Store { return ops.Moving(m.old.Operations(), m.Store.Operations()) }

func (m moving) Inbox() inbox.Store { return m.inbox }

func (m moving) Unknown(ctx context.Context) iter.Seq2[Unknown, error] {
	return func(yield func(Unknown, error) bool) {
		for _, s := range []Store{m.old, m.Store} {
			for u, err := range s.Unknown(ctx) {
				if !yield(u, err) || err != nil {
					return
				}
			}
		}
	}
}

func (m moving) Ping(ctx context.Context) error {
	if err := m.old.Ping(ctx); err != nil {
		return inOld(err)
	}
	return m.Store.Ping(ctx)
}

func (m moving) Probe(ctx context.Context, prefix string) error {
	err, oldErr := m.Store.Probe(ctx, prefix), inOld(m.old.Probe(ctx, prefix))
	if oldErr != nil && errors.Is(err, ErrPartly) { // no group works without the old store
		return oldErr
	}
	return errors.Join(err, oldErr)
}

// Info is that of the new store, but counts the unknown outcomes of both.
func (m moving) Info(ctx context.Context) (map[string]string, error) {
	info, err := m.Store.Info(ctx)
	if err != nil {
		return info, err
	}
	old, err := m.old.requests.Stats(ctx)
	if err != nil || old.Unknown == 0 {
		return info, inOld(err)
	}
	unknown, _ := strconv.ParseInt(info["dedup_unknown_claims"], 10, 64)
	info["dedup_unknown_claims"] = strconv.FormatInt(unknown+old.Unknown, 10)
	if ttlMilli, _ := strconv.ParseInt(info["dedup_unknown_min_ttl_msec"], 10, 64); unknown == 0 || old.UnknownTTLMilli < ttlMilli {
		info["dedup_unknown_min_ttl_msec"] = strconv.FormatInt(old.UnknownTTLMilli, 10)
	}
	return info, nil
}

func (m moving) Maintain(ctx context.Context, log *slog.Logger) {
	var both sync.WaitGroup
	both.Go(func() { m.old.Maintain(ctx, log.With("store", "old")) })
	m.Store.Maintain(ctx, log)
	both.Wait()
}

func (m moving) Close() error { return errors.Join(m.Store.Close(), m.old.Close()) }
