package httpidem

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// sqlStore names the database as the source of an error.
type sqlStore struct {
	operation.Store
	err error // of the arguments of NewSQL
}

func (s sqlStore) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return s.read(ctx, operation.Store.Claim, q, a)
}

func (s sqlStore) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return s.read(ctx, operation.Store.Look, q, a)
}

func (s sqlStore) read(ctx context.Context, do operation.Read, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	if s.err != nil {
		return operation.Record{}, errors.Join(operation.ErrBroken, s.err)
	}
	got, err := do(s.Store, ctx, q, a)
	return got, inSQL(err)
}
