package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// After a lease has ended, an operator or another attempt may have the key, so the service must not begin (E10). Any
// wait can outlast a lease, even that of a goroutine for its processor. So the checks do not follow each wait, but stand
// where the bytes leave: in wire.Write for the head, and in heldBody.Read for a body that follows later.

// Permit is the right to send a request.
type Permit interface {
	// Connecting is called before each new connection, which can take seconds.
	Connecting()
	// Connected is called before each try. After an error, Send closes the connection and returns that error.
	Connected() (Lease, error)
	// Yield is called if the lease has lapsed before the head was sent. Send returns its error, or tries again.
	Yield() error
}

// Lease limits a permit in time. Its methods are called from the connection's goroutines, also after Send has returned.
type Lease interface {
	// Lapsed reports whether the key may have had another owner since the grant.
	Lapsed() bool
	// AwaitLease returns nil as soon as the lease is live.
	AwaitLease(context.Context) error
}

var errLapsed = errors.New("the lease has ended")

// shortBodyBytes fit into a socket's buffer and a window of HTTP/2, so that no write waits for the service to read.
const shortBodyBytes = 16 << 10

// heldBody is a request's body that is sent only while the lease is live. The head is out by then, and a server such as
// gunicorn has called the handler. So only a renewal can save the request: a new claim could run it twice.
type heldBody struct {
	unsent     *bytes.Reader
	lease      Lease
	connection *connection
	open       context.Context // ends with the request, or with Close
	stop       context.CancelFunc
	refused    atomic.Bool
}

func holdBody(ctx context.Context, unsent *bytes.Reader, lease Lease, c *connection) *heldBody {
	open, stop := context.WithCancel(ctx)
	return &heldBody{unsent: unsent, lease: lease, connection: c, open: open, stop: stop}
}

// Read implements io.Reader.
func (b *heldBody) Read(p []byte) (int, error) {
	leftBytes := b.unsent.Len()
	if leftBytes == 0 {
		return b.unsent.Read(p)
	}
	if err := b.lease.AwaitLease(b.open); err != nil {
		b.refused.Store(true)
		if !b.connection.http2 { // which resets the stream by itself
			b.connection.wire.abort()
		}
		return 0, fmt.Errorf("%w, so the request's body was held back: %w", errLapsed, err)
	}
	if b.unsent.Size() > shortBodyBytes && leftBytes > 1 { // this write may wait, so keep a byte for a check after it
		p = p[:min(len(p), leftBytes-1)]
	}
	return b.unsent.Read(p)
}

// Close ends a Read that waits.
func (b *heldBody) Close() error {
	b.stop()
	return nil
}
