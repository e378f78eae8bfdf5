package migrate

import (
	"context"
	"errors"
	"time"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// operations has the operations of two stores during a migration. It looks for an operation where a gateway does.
type operations struct{ from, to ops.Store }

// find returns the operation, and the store that is responsible for it.
func (m operations) find(ctx context.Context, key string) (ops.Store, ops.Operation, error) {
	old, err := m.from.Look(ctx, key)
	marked := err == nil && string(old.Result) == stored.MovedMark
	if !marked && !errors.Is(err, ops.ErrNotFound) {
		return m.from, old, err
	}
	o, err := m.to.Look(ctx, key)
	return m.to, o, err
}

func (m operations) Look(ctx context.Context, key string) (ops.Operation, error) {
	_, o, err := m.find(ctx, key)
	return o, err
}

func (m operations) Lacks(ctx context.Context, key string, err error) bool {
	return m.to.Lacks(ctx, key, err)
}

func (m operations) Scan(ctx context.Context, s *ops.Search) {
	m.from.Scan(ctx, s)
	m.to.Scan(ctx, s)
}

func (m operations) Resolve(ctx context.Context, r *ops.Resolution) error {
	in, _, err := m.find(ctx, r.Key)
	if err != nil && !errors.Is(err, ops.ErrNotFound) {
		return err
	}
	return in.Resolve(ctx, r)
}

// CanCreate asks the new store, because a gateway goes there with an operation that the old store lacks.
func (m operations) CanCreate() bool {
	creator, ok := m.to.(ops.Creator)
	return ok && creator.CanCreate()
}

// Lag asks the new store, because the old one is a table.
func (m operations) Lag(ctx context.Context, ended bool) time.Duration {
	if lagger, ok := m.to.(ops.Lagger); ok {
		return lagger.Lag(ctx, ended)
	}
	return 0
}

// Erase erases in both stores, because the mark in the old one has the label too.
func (m operations) Erase(ctx context.Context, o ops.Operation) error {
	if err := m.from.Erase(ctx, o); err != nil {
		return err
	}
	return m.to.Erase(ctx, o)
}

func (m operations) ConfirmErased(ctx context.Context, keys []string) error {
	return m.to.ConfirmErased(ctx, keys) // the old store is a table
}

func (m operations) IsTransient(err error) bool {
	return m.from.IsTransient(err) && m.to.IsTransient(err)
}
