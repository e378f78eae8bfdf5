package hapaxstore

import (
	"context"
	"net"
	"sync"
	"syscall"
)

// links has the open connections of a client. Closing one is the only way to interrupt a command of go-redis.
type links struct {
	open sync.Map // from net.Conn to the address that was dialled
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

func (l *links) tracking(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		l.open.Store(conn, address)
		tracked := link{conn, l}
		if raw, ok := conn.(syscall.Conn); ok {
			return rawLink{tracked, raw}, nil
		}
		return tracked, nil
	}
}

// cut closes all connections to an address.
func (l *links) cut(address string) {
	for conn, to := range l.open.Range {
		if to == address {
			_ = conn.(net.Conn).Close() // the command that uses it reports the failure
		}
	}
}

type link struct {
	net.Conn
	of *links
}

func (c link) Close() error {
	c.of.open.Delete(c.Conn)
	return c.Conn.Close()
}

// rawLink still lets go-redis check whether the server has closed an idle connection.
type rawLink struct {
	link
	syscall.Conn
}
