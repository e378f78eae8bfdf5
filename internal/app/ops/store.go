package ops

import "context"

// Store is what a backend implements for this package. Tools call the functions of this package, not these methods.
type Store interface {
	// Look returns the operation with its result, or ErrNotFound.
	Look(ctx context.Context, key string) (Operation, error)
	// Lacks reports whether this error of Look may be taken to mean that there is no such key.
	Lacks(ctx context.Context, key string, err error) bool
	// Scan passes to s.Add each operation that s may want, and to s.Fail each error.
	Scan(ctx context.Context, s *Search)
	// Resolve keeps the promises of the function Resolve.
	Resolve(ctx context.Context, r *Resolution) error
	// Erase removes the result and the label of an operation that has ended. It is safe to retry.
	Erase(ctx context.Context, o Operation) error
	// ConfirmErased returns nil if no part of the store has a copy from before the erasure of these keys.
	ConfirmErased(ctx context.Context, keys []string) error
	// IsTransient reports whether a retry may succeed. It is true for errors that the store does not know.
	IsTransient(err error) bool
}
