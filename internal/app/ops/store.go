package ops

import (
	"context"

	"github.com/hapaxkv/hapax"
)

// Store is where the operations are. The functions of this package take it.
type Store interface {
	// look returns the operation with its result, or ErrNotFound.
	look(ctx context.Context, key string) (Operation, error)
	// lacks reports whether this error of look may be taken to mean that there is no such key.
	lacks(ctx context.Context, key string, err error) bool
	// scan passes to s.add each operation that s may want, and to s.fail each error.
	scan(ctx context.Context, s *search)
	// resolve keeps the promises of Resolve.
	resolve(ctx context.Context, key, version string, d Decision) error
	// erase removes the result and the label of an operation that has ended. It is safe to repeat.
	erase(ctx context.Context, o Operation) error
	// confirmErased returns an error unless it is known that no part of the store has a copy from before the erasure of these keys.
	confirmErased(ctx context.Context, keys []string) error
}

// server has records of IDEM and DEDUP.
type server struct{ *hapax.Client }

// OnServer returns the operations of a Hapax server.
func OnServer(c *hapax.Client) Store { return server{c} }
