package leader

import (
	"context"
	"errors"
	"time"
)

// ErrOutageEnded means that a request was not sent, and that a retry would now reach the store.
var ErrOutageEnded = errors.New("the store was out of reach a moment ago")

type beganKey struct{}

// UntilOutage returns a context whose requests fail with ErrOutageEnded instead of outlasting an outage. A claim needs
// that: its caller must first give the owners time to renew their leases.
func UntilOutage(ctx context.Context) context.Context {
	return context.WithValue(ctx, beganKey{}, time.Now())
}

// Interrupts reports whether a dial that has failed at this time ends the requests of ctx.
func Interrupts(ctx context.Context, failedAt time.Time) bool {
	began, ok := ctx.Value(beganKey{}).(time.Time)
	return ok && !failedAt.Before(began)
}
