package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

// idleTimeout is longer than that of common load balancers, so that they close a connection first.
const idleTimeout = 15 * time.Minute

// Serve listens until ctx ends. Then it waits for the running requests, at most for stop-timeout.
func (g *Gateway) Serve(ctx context.Context) error {
	port, err := net.Listen("tcp", g.current.Load().config.Listen)
	if err != nil {
		return fmt.Errorf("%w. Choose another address with --listen", err)
	}
	return g.ServeOn(ctx, port)
}

// ServeOn is Serve on a port that is open already. It closes the port.
func (g *Gateway) ServeOn(ctx context.Context, port net.Listener) error {
	return g.current.Load().serveOn(ctx, port)
}

func (g *generation) serveOn(ctx context.Context, port net.Listener) (err error) {
	l := clientListener{port, g.config.ClientTimeout}
	defer l.Close()
	if err := g.openInboxes(); err != nil {
		return err
	}
	if g.config.Admin != "" {
		closeAdmin, err := g.serveAdmin()
		if err != nil {
			return err
		}
		defer closeAdmin()
	}
	srv, failed, scheme := g.newServer(), make(chan error, 1), "http"
	if g.config.TLS != nil {
		scheme = "https"
		go func() { failed <- srv.ServeTLS(l, "", "") }()
	} else {
		go func() { failed <- srv.Serve(l) }()
	}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { g.reconcileInBackground(g.retired) })
	background.Go(g.watchInboxes)
	background.Go(func() { g.store.Maintain(g.stopping, g.log) })
	g.log.Info("Ready", "url", scheme+"://"+l.Addr().String())
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	return errors.Join(err, g.shutDown(srv))
}

func (g *generation) newServer() *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: g, Protocols: &protocols, TLSConfig: g.config.TLS, ConnState: g.countConnection, ConnContext: withConn,
		MaxHeaderBytes: g.config.MaxHeaderBytes, ReadHeaderTimeout: g.config.ClientTimeout, IdleTimeout: idleTimeout,
		HTTP2:       &http.HTTP2Config{MaxReadFrameSize: 16 << 10},
		BaseContext: func(net.Listener) context.Context { return g.aborted },
		ErrorLog:    LibraryLog(g.log),
	}
}

const tooManyConnections = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 38\r\n\r\n" +
	"The gateway has too many connections.\n"

func (g *generation) countConnection(c net.Conn, state http.ConnState) {
	switch {
	case state == http.StateClosed, state == http.StateHijacked: // a WebSocket goes on counting as a request
		g.connections.free()
	case state == http.StateNew && !g.connections.take():
		g.metrics.refusedConnections.Inc()
		if g.config.TLS == nil { // a handshake would delay the loop that accepts
			_, _ = c.Write([]byte(tooManyConnections))
		}
		_ = c.Close()
	}
}

func (g *Gateway) shutDown(srv *http.Server) error {
	g.log.Info("Stopping", "requests", g.requests.taken.Load())
	g.stop()
	defer g.abort()
	if g.drain(srv, g.current.Load().config.StopTimeout) {
		return nil
	}
	g.log.Warn("Cancelling the running requests, because stop-timeout has passed. Find unknown outcomes with hapax ops list",
		"operations", g.operations.taken.Load())
	g.abort()
	const recordTime = 6 * time.Second // a little more than the runner waits for the store
	g.drain(srv, recordTime)
	return srv.Close()
}

// drain reports whether all requests, operations and deliveries have ended in time.
func (g *Gateway) drain(srv *http.Server, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if srv.Shutdown(ctx) != nil {
		return false
	}
	for g.operations.taken.Load()+g.deliverers.Load() > 0 && ctx.Err() == nil { // they can outlive their connections
		time.Sleep(5 * time.Millisecond)
	}
	return ctx.Err() == nil && g.runner.Drain(ctx) == nil // a response that is not stored would become an unknown outcome
}
