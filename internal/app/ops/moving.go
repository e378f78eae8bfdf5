package ops

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// moving has the operations of two stores during a move. It finds an operation where operation.Moving does.
type moving struct{ from, to Store }

// Moving returns the operations of the old store and of the new one.
func Moving(from, to Store) Store { return moving{from, to} }

// find returns the operation, and the store that is responsible for it.
func (m moving) find(ctx context.Context, key string) (Store, Operation, error) {
	old, err := m.from.look(ctx, key)
	marked := err == nil && string(old.Result) == stored.MovedMark
	if !marked && !errors.Is(err, ErrNotFound) {
		return m.from, old, err
	}
	o, err := m.to.look(ctx, key)
	return m.to, o, err
}

func (m moving) look(ctx context.Context, key string) (Operation, error) {
	_, o, err := m.find(ctx, key)
	return o, err
}

func (m moving) lacks(ctx context.Context, key string, err error) bool {
	return m.to.lacks(ctx, key, err)
}

func (m moving) scan(ctx context.Context, s *search) {
	m.from.scan(ctx, s)
	m.to.scan(ctx, s)
}

func (m moving) resolve(ctx context.Context, key, version string, d Decision) error {
	in, _, err := m.find(ctx, key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	return in.resolve(ctx, key, version, d)
}

// erase erases in both stores, because the mark in the old one has the label too.
func (m moving) erase(ctx context.Context, o Operation) error {
	if err := m.from.erase(ctx, o); err != nil {
		return err
	}
	return m.to.erase(ctx, o)
}

func (m moving) confirmErased(ctx context.Context, keys []string) error {
	return m.to.confirmErased(ctx, keys) // the old store is a table
}
