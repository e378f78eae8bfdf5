package gateway

import (
	"io"
	"net"
	"testing"
)

// startTap returns an address that leads to addr. It shows what a client sends to see, before it passes that on. The
// connection is reset if see returns false. If see returns a channel, the later replies wait until that is closed.
func startTap(t *testing.T, network, addr string, see func(sent string) (hold <-chan struct{}, pass bool)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	relay := func(client net.Conn) {
		defer reset(client)
		server, err := net.Dial(network, addr)
		if err != nil {
			return
		}
		defer server.Close()
		holds := make(chan (<-chan struct{}), 1)
		go func() {
			io.Copy(heldWriter{client, holds}, server)
			client.(*net.TCPConn).CloseWrite()
		}()
		for buf := make([]byte, 64<<10); ; {
			n, err := client.Read(buf)
			if err != nil {
				if err != io.EOF {
					reset(server)
				}
				return
			}
			hold, pass := see(string(buf[:n]))
			if !pass {
				return
			} else if hold != nil {
				holds <- hold
			}
			server.Write(buf[:n])
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go relay(c)
		}
	}()
	return l.Addr().String()
}

func reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		tcp.SetLinger(0)
	}
	c.Close()
}

type heldWriter struct {
	to    io.Writer
	holds chan (<-chan struct{})
}

func (w heldWriter) Write(p []byte) (int, error) {
	select {
	case hold := <-w.holds:
		<-hold
	default:
	}
	return w.to.Write(p)
}
