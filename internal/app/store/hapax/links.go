package hapaxstore

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"syscall"
	"time"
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
		switch conn := conn.(type) {
		case *tls.Conn:
			return tlsLink{tracked, conn.NetConn().(syscall.Conn)}, nil
		case syscall.Conn:
			return rawLink{tracked, conn}, nil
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

// tlsLink does the same for TLS, where go-redis makes no such check by itself. After a restart of the server, a request
// would spend all its retries on the dead connections in the pool.
type tlsLink struct {
	link
	socket syscall.Conn
}

// SyscallConn also limits the read that go-redis makes if the socket has data. That may be only a record of TLS itself,
// such as a session ticket, and then the read would never end. The next command sets its own deadline.
func (c tlsLink) SyscallConn() (syscall.RawConn, error) {
	const checkLimit = 200 * time.Millisecond
	err := c.SetReadDeadline(time.Now().Add(checkLimit))
	if err != nil {
		return nil, err
	}
	return c.socket.SyscallConn()
}
