package transcript

import (
	"net"
	"time"
)

// hangGuard limits how long a test waits for a server that has stopped answering, so that
// the test fails with a message instead of hanging.
const hangGuard = time.Minute

func dial(network, addr string) (Conn, error) {
	c, err := net.Dial(network, addr)
	if err != nil {
		return nil, err
	}
	return NewNetConn(guarded{c}), nil
}

// guarded gives each read and write its own hangGuard. On a busy machine, a whole test can take longer.
type guarded struct{ net.Conn }

func (c guarded) Read(b []byte) (int, error) {
	c.SetReadDeadline(time.Now().Add(hangGuard))
	return c.Conn.Read(b)
}

func (c guarded) Write(b []byte) (int, error) {
	c.SetWriteDeadline(time.Now().Add(hangGuard))
	return c.Conn.Write(b)
}
