package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/base/profiling"
)

// idleTimeout is longer than that of common load balancers, so that they close a connection first.
const idleTimeout = 15 * time.Minute

// Host is what the process around the gateway provides. Each field may be zero.
type Host struct {
	Ports  []net.Listener // in place of the setting listen
	Admin  net.Listener   // in place of the setting admin
	Queued func() bool    // whether connections wait at a port that outlives this process

	Hangups    <-chan os.Signal           // each reloads the configuration
	Reloads    net.Listener               // from ListenForReloads. Each request does the same, and learns the outcome
	Interrupts <-chan os.Signal           // one ends stop-delay, because a person is waiting
	Notify     func(message string) error // tells systemd

	// Connect is set if the store has not answered yet. It tries once.
	Connect func(context.Context) error

	// The gateway's own store has these. StopStore may be called more than once.
	ResizeStore  func(maxBytes int) error
	StopStore    func()
	StoreDirGone func() bool
}

// server is a gateway on its ports.
type server struct {
	*Gateway
	host       Host
	http       *http.Server
	accepting  sync.WaitGroup
	closed     time.Time // when the ports were closed
	closeAdmin func()

	stopProfiles func()
}

// ServeOn is Run on a port that is open already.
func (g *Gateway) ServeOn(ctx context.Context, port net.Listener) error {
	return g.Run(ctx, Host{Ports: []net.Listener{port}})
}

// Run serves until ctx ends, and then stops as stop-delay and stop-timeout say. It closes the ports.
func (g *Gateway) Run(ctx context.Context, host Host) (err error) {
	g.ownDirGone = host.StoreDirGone
	s := &server{Gateway: g, host: host, closeAdmin: func() {}}
	defer func() { s.closeAdmin() }()
	if err := s.open(ctx); err != nil {
		s.closePorts()
		return err
	}
	failed := make(chan error, len(s.host.Ports)+1)
	joined := !s.current.Load().unplaced.Load()
	if joined {
		s.useStore()
	}
	s.accept(failed)
	s.notify("READY=1") // also without the store: systemd would otherwise end the gateway, and start it again
	ctx, cancel := context.WithCancel(ctx)
	go (&reloader{server: s}).run(ctx)
	if !joined {
		g.inBackground(func() { s.awaitStore(ctx, failed) })
	}
	var delay time.Duration
	select {
	case err = <-failed:
	case <-ctx.Done():
		delay = g.current.Load().config.StopDelay
	}
	cancel()
	s.stopProfiles() // the next gateway may need that port before this one has ended
	s.leave(delay)
	return errors.Join(err, s.shutDown())
}

// open does the steps of a start that can fail.
func (s *server) open(ctx context.Context) error {
	first := s.current.Load()
	if len(s.host.Ports) == 0 {
		port, err := s.listen(ctx, first.config.Listen)
		if err != nil {
			return fmt.Errorf("%w. Choose another address with --listen", err)
		}
		s.host.Ports = []net.Listener{port}
	}
	first.unplaced.Store(true)
	if s.host.Connect == nil {
		if err := s.join(s.stopping); isFatal(err) {
			return err
		}
	}
	admin := s.host.Admin
	if admin == nil && first.config.Admin != "" {
		var err error
		if admin, err = s.listen(ctx, first.config.Admin); err != nil {
			return fmt.Errorf("%w. Choose another address with --admin", err)
		}
	}
	if admin != nil {
		s.closeAdmin = s.serveAdmin(admin)
	}
	var err error
	s.stopProfiles, err = profiling.Serve(first.config.ProfilePort, func(message string) { s.log.Info(message) })
	return err
}

// listen opens a port. If the port is in use and the gateway has an inbox, it waits, because such a gateway's
// predecessor keeps the port while it stops.
func (s *server) listen(ctx context.Context, address string) (port net.Listener, err error) {
	free := func() bool {
		port, err = net.Listen("tcp", address)
		return !errors.Is(err, syscall.EADDRINUSE)
	}
	if c := s.current.Load().config; !free() && HasInbox(c) {
		limit := LongestStop(c.StopDelay, c.StopTimeout)
		s.log.Warn("Waiting for the port, which is in use. Unless a gateway is stopping there, choose another address", "address", address, "limit", limit.String())
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		await(ctx, free)
	}
	return port, err
}

func (s *server) accept(failed chan<- error) {
	c := s.current.Load().config
	s.http = s.newServer()
	for _, port := range s.host.Ports {
		l, scheme := clientListener{port, c.ClientTimeout}, "http"
		if c.TLS != nil {
			scheme = "https"
			s.accepting.Go(func() { failed <- s.http.ServeTLS(l, "", "") })
		} else {
			s.accepting.Go(func() { failed <- s.http.Serve(l) })
		}
		s.log.Info(map[bool]string{true: "Ready", false: "Listening"}[!s.current.Load().unplaced.Load()], "url", scheme+"://"+l.Addr().String())
	}
}

// closePorts closes the ports, and returns when each accepted connection is counted.
func (s *server) closePorts() {
	for _, port := range s.host.Ports {
		_ = port.Close()
	}
	s.accepting.Wait()
	s.closed = time.Now()
}

// awaitStore finishes a start at which the store was down. Most requests need none of this: see storeFault.
func (s *server) awaitStore(ctx context.Context, failed chan<- error) {
	const pause, logPause = time.Second, 10 * time.Second
	for logged := (time.Time{}); ; {
		var err error
		if s.host.Connect != nil {
			err = s.host.Connect(ctx)
		}
		if err == nil {
			err = s.joinLate(ctx)
		}
		switch {
		case err == nil:
			s.log.Info("Ready, because the store answers")
			return
		case isFatal(err):
			failed <- err
			return
		case time.Since(logged) >= logPause && ctx.Err() == nil:
			logged = time.Now()
			if s.member.registry.KnowsStore() {
				s.log.Error("Requests with a key are served. Webhooks get 503, and deliveries and reconcilers wait, until the rest of the store answers", "reason", err)
			} else {
				s.log.Error("Still not ready, and protected requests get 503. Start the store, or check its URL", "reason", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// joinLate joins the store once it answers. It blocks reloads meanwhile, which would otherwise start the same
// background work.
func (s *server) joinLate(ctx context.Context) error {
	s.member.Lock()
	defer s.member.Unlock()
	err := s.join(ctx)
	if err == nil {
		s.useStore()
	}
	return err
}

// useStore starts all work that must not touch the wrong store, or the wrong inbox.
func (s *server) useStore() {
	s.current.Load().startBackground()
	s.inBackground(s.current.Load().checkPermissions)
	s.inBackground(s.stayRegistered)
	s.inBackground(func() { s.sweeper.Run(s.stopping) })
	s.inBackground(func() { s.store.Maintain(s.stopping, s.log) })
}

func (s *server) notify(message string) {
	if s.host.Notify == nil {
		return
	}
	if err := s.host.Notify(message); err != nil {
		s.log.Warn("Cannot notify systemd", "reason", err)
	}
}

func (g *Gateway) newServer() *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	c := g.current.Load().config
	srv := &http.Server{
		Handler: g, Protocols: &protocols, ConnState: g.countConnection, ConnContext: withConn,
		MaxHeaderBytes: c.MaxHeaderBytes, ReadHeaderTimeout: c.ClientTimeout, IdleTimeout: idleTimeout,
		HTTP2:       &http.HTTP2Config{MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: upstream.StreamWindowBytes},
		BaseContext: func(net.Listener) context.Context { return g.aborted },
		ErrorLog:    LibraryLog(g.log),
	}
	if c.TLS != nil {
		srv.TLSConfig = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return g.current.Load().config.TLS.GetCertificate(hello)
		}}
	}
	return srv
}

const tooManyConnections = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 38\r\n\r\n" +
	"The gateway has too many connections.\n"

func (g *Gateway) countConnection(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		g.freshConnections.Add(1)
		if !g.connections.take() {
			g.refuse(c)
		}
	case http.StateIdle:
		g.noteUse(clientConnOf(c))
	case http.StateClosed, http.StateHijacked: // a WebSocket goes on counting as a request
		g.noteUse(clientConnOf(c))
		g.connections.free()
	}
}

// noteUse notes that a connection no longer waits for its first request.
func (g *Gateway) noteUse(c *clientConn) {
	if !c.used.Swap(true) {
		g.freshConnections.Add(-1)
	}
}

func (g *Gateway) refuse(c net.Conn) {
	g.metrics.refusedConnections.Inc()
	if _, secure := c.(*tls.Conn); !secure { // a handshake would delay the loop that accepts
		_, _ = c.Write([]byte(tooManyConnections))
	}
	_ = c.Close()
}
