package upstream

import (
	"context"
	"net/http"
	"time"
)

// connection carries one request at a time.
type connection struct {
	*http.ClientConn
	wire       *wire
	expiry     *time.Timer // runs while the connection is idle
	receipts   bool        // its server is expected to send 100 before it calls a handler
	single     bool        // it carries only one request
	announces  bool        // its server is Node
	afterProbe bool        // its next request follows a probe
}

// Close also closes the socket, which net/http cannot do.
func (c *connection) Close() error {
	_ = c.ClientConn.Close()
	return c.wire.release()
}

type wireKey struct{}

// dial returns a new connection that is reserved for one request.
func (o *Once) dial(ctx context.Context) (_ *connection, err error) {
	c := &connection{wire: &wire{held: true, firstRead: make(chan error, 1)}}
	c.ClientConn, err = o.transport.NewClientConn(context.WithValue(untraced{ctx}, wireKey{}, c.wire), o.service.Scheme(), o.service.hostPort())
	if err != nil {
		_ = c.wire.release()
		return nil, err
	}
	if err := c.Reserve(); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// Reuse takes an idle connection if there is one, and reports whether it has. It never waits.
func (c *Call) Reuse() bool {
	allowed := c.failures == 0 && c.Request.Context().Err() == nil
	if c.Once.note(func(f *findings) { allowed = allowed && !f.needsUnusedConnection(len(c.Body) > 0) }); !allowed {
		return false
	}
	for conn := c.Once.takeIdle(); conn != nil; conn = c.Once.takeIdle() {
		if conn.expiry.Stop() && conn.wire.quiet() && conn.Reserve() == nil {
			c.connection, c.Verdict = conn, Connected
			return true
		}
		_ = conn.Close()
	}
	return false
}

func (o *Once) takeIdle() *connection {
	o.mu.Lock()
	defer o.mu.Unlock()
	last := len(o.idle) - 1
	if last < 0 {
		return nil
	}
	c := o.idle[last]
	o.idle[last], o.idle = nil, o.idle[:last]
	return c
}

// keep puts c into the pool. The pool never has more connections than requests have run at the same time.
func (o *Once) keep(c *connection) {
	if c.expiry == nil {
		c.expiry = time.AfterFunc(idleTime, func() { _ = c.Close() })
	} else {
		c.expiry.Reset(idleTime)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.idle = append(o.idle, c)
}
