package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/transport"
)

// bindAttempts is how often Listen tries another free port if the chosen one is in use
// on one of the other addresses.
const bindAttempts = 10

// Listen binds the configured addresses. Addrs returns them with the chosen ports.
func (s *Server) Listen() error {
	if len(s.listeners) > 0 {
		return errors.New("already listening")
	}
	for _, l := range s.opts.Listeners {
		s.listeners = append(s.listeners, transport.Listener{Listener: l})
	}
	if !s.opts.NoTCP {
		if err := s.listenTCP(s.opts.Port, nil); err != nil {
			return err
		}
	}
	if s.opts.TLSPort != 0 {
		if err := s.listenTCP(max(s.opts.TLSPort, 0), s.opts.TLS); err != nil {
			return err
		}
	}
	if s.opts.UnixSocket != "" {
		if err := s.listenUnix(); err != nil {
			s.closeListeners()
			return err
		}
	}
	if len(s.listeners) == 0 {
		return errors.New("nothing to listen on: no address could be bound and there is no unix socket; set port, tls-port or unixsocket")
	}
	return s.listenForLeader()
}

// listenForLeader binds leader-port and tls-leader-port. On a standalone server they are ordinary ports.
func (s *Server) listenForLeader() error {
	ordinary := len(s.listeners)
	if s.opts.LeaderPort != 0 {
		if err := s.listenTCP(s.opts.LeaderPort, nil); err != nil {
			return fmt.Errorf("leader-port: %w", err)
		}
	}
	if s.opts.TLSLeaderPort != 0 {
		if err := s.listenTCP(s.opts.TLSLeaderPort, s.opts.TLS); err != nil {
			return fmt.Errorf("tls-leader-port: %w", err)
		}
	}
	if s.relay() != nil {
		s.listeners, s.forLeader = s.listeners[:ordinary], s.listeners[ordinary:]
	}
	return nil
}

// listenTCP binds all addresses to a port, with TLS if config is set. With port 0 it chooses a
// free one.
func (s *Server) listenTCP(port int, config func() *tls.Config) error {
	var err error
	for range bindAttempts {
		if err = s.bindAll(port, config); err == nil || port != 0 || !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return err
}

func (s *Server) bindAll(port int, config func() *tls.Config) error {
	binds := s.opts.Binds
	if len(binds) == 0 {
		binds = []string{"127.0.0.1"}
	}
	for _, bind := range binds {
		host, optional := strings.CutPrefix(bind, "-")
		l, err := listenHost(host, port)
		if err != nil {
			if optional {
				s.logf(loglevel.Verbose, "Not listening on %s: %v", host, err)
				continue
			}
			s.closeListeners()
			return fmt.Errorf("could not listen on %s port %d: %w", host, port, err)
		}
		if port == 0 {
			port = l.Addr().(*net.TCPAddr).Port
		}
		s.setBacklog(l)
		s.listeners = append(s.listeners, transport.Listener{Listener: l, TLS: config})
	}
	return nil
}

// listenHost binds one address. * means all IPv4 addresses, ::* all IPv6 addresses.
func listenHost(host string, port int) (net.Listener, error) {
	network := "tcp"
	switch host {
	case "*":
		network, host = "tcp4", "0.0.0.0"
	case "::*":
		network, host = "tcp6", "::"
	}
	if ip := net.ParseIP(host); ip != nil {
		network = "tcp6"
		if ip.To4() != nil && !strings.Contains(host, ":") {
			network = "tcp4"
		}
	}
	config := net.ListenConfig{KeepAlive: -1} // set per connection, by tcp-keepalive
	return config.Listen(context.Background(), network, net.JoinHostPort(host, strconv.Itoa(port)))
}

// listenUnix replaces a socket file left by an earlier process.
func (s *Server) listenUnix() error {
	path := s.opts.UnixSocket
	if c, err := net.Dial("unix", path); err == nil {
		c.Close()
		return fmt.Errorf("unix socket %s is in use by another server", path)
	}
	l, err := bindUnix(path, s.opts.UnixSocketPerm)
	if err != nil {
		return fmt.Errorf("unix socket %s: %w", path, err)
	}
	s.setBacklog(l)
	s.listeners = append(s.listeners, transport.Listener{Listener: l})
	return nil
}

func (s *Server) closeListeners() {
	for _, l := range s.listeners {
		l.Close()
	}
	s.listeners = nil
}

// Addrs returns the addresses that the server listens on.
func (s *Server) Addrs() []net.Addr {
	var addrs []net.Addr
	for _, l := range slices.Concat(s.listeners, s.forLeader) {
		addrs = append(addrs, l.Addr())
	}
	return addrs
}

func (s *Server) tcpPort() int {
	for _, a := range s.Addrs() {
		if tcp, ok := a.(*net.TCPAddr); ok {
			return tcp.Port
		}
	}
	return 0
}
