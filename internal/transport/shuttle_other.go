//go:build !linux

package transport

import (
	"context"
	"net"
)

// shuttle needs epoll. Without it, carry does everything.
type shuttle struct{}

func shuttleFor(Transport) *shuttle { return nil }

func (*shuttle) pass(_ context.Context, client, server *net.TCPConn) (duplex, duplex, error) {
	return client, server, nil
}
