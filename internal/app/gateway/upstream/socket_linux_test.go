package upstream

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// On TCP, unacknowledged bytes and EPIPE prove that the request came too late. Here the service can still read it.
func TestASocketThatIsShutDownMayStillRunTheRequest(t *testing.T) {
	l, service := listenOnSocket(t)
	w := &wire{held: true}
	_, err := w.dial(t.Context(), service.Socket, "")
	require.NoError(t, err)
	defer w.release()
	peer, err := l.AcceptUnix()
	require.NoError(t, err)
	defer peer.Close()

	_, _ = io.WriteString(w, "POST / HTTP/1.1\r\nHost: a\r\n\r\n")
	_, _ = peer.CloseRead(), peer.CloseWrite()
	_, _ = io.WriteString(w, "more")
	require.Equal(t, MayHaveBegun, failedRequest{written: true, ending: w.ending(io.EOF, w.closeAndCount())}.verdict())
	_, err = http.ReadRequest(bufio.NewReader(peer))
	require.NoError(t, err)
}

func TestADialWaitsForAFullListenQueue(t *testing.T) {
	l, service := listenOnSocket(t)
	raw, err := l.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { require.NoError(t, syscall.Listen(int(fd), 0)) }))
	first, err := net.Dial("unix", service.Socket)
	require.NoError(t, err)
	defer first.Close()
	synctest.Test(t, func(t *testing.T) {
		_, err := dialSocket(t.Context(), service.Socket)
		require.Error(t, err, "but not forever")
		dialed := make(chan error)
		go func() {
			c, err := dialSocket(context.Background(), service.Socket)
			if err == nil {
				c.Close()
			}
			dialed <- err
		}()
		synctest.Wait()
		c, err := l.Accept()
		require.NoError(t, err)
		defer c.Close()
		require.NoError(t, <-dialed)
	})
}
