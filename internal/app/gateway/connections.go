package gateway

import (
	"crypto/tls"
	"net"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/downstream"
)

const tooManyConnections = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 38\r\n\r\n" +
	"The gateway has too many connections.\n"

// ConnState is for http.Server. It applies max-connections.
func (g *Gateway) ConnState(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		g.freshConnections.Add(1)
		if !g.budgets.Connections.Take() {
			g.refuse(c)
		}
	case http.StateIdle:
		g.noteUse(downstream.ConnOf(c))
	case http.StateClosed, http.StateHijacked: // a WebSocket goes on counting as a request
		g.noteUse(downstream.ConnOf(c))
		g.budgets.Connections.Free()
	}
}

// noteUse notes that a connection no longer waits for its first request.
func (g *Gateway) noteUse(c *downstream.Conn) {
	if c.NoteUse() {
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
