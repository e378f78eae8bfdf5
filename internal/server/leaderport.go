package server

import (
	"crypto/tls"
	"net"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/transport"
)

// relay returns nil on a standalone server.
func (s *Server) relay() transport.Relay {
	relay, _ := s.opts.Cluster.(transport.Relay)
	return relay
}

// Adopt serves a client that another node passes on. The server must be serving, as it is on a node that leads.
func (s *Server) Adopt(socket net.Conn, from *command.Origin) {
	var config func() *tls.Config
	if from.TLS {
		config = s.opts.TLS
	}
	(*s.transport.Load()).Adopt(socket, config, from)
}

// HasTLS reports whether the server can answer a handshake.
func (s *Server) HasTLS() bool { return s.opts.TLS != nil && s.opts.TLS() != nil }

// DropClientsOf is that of session.Instance.
func (s *Server) DropClientsOf(node uint64) { s.instance.DropClientsOf(node) }

// Leads reports whether the server runs the writes of its cluster now, or is alone and has loaded its store. A full
// memory or disk does not count, because deletes must still reach it.
func (s *Server) Leads() bool {
	return !s.eng.Loading() && (s.opts.Cluster == nil || s.opts.Cluster.Role().Serving)
}
