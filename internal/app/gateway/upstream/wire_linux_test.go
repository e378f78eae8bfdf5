package upstream

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// lateWriter returns from a failed write only after a read has returned, as on a busy machine.
type lateWriter struct {
	*net.TCPConn
	failed, read chan struct{}
}

func (c lateWriter) Write(p []byte) (n int, err error) {
	for err == nil {
		n, err = c.TCPConn.Write(p)
	}
	close(c.failed)
	<-c.read
	time.Sleep(10 * time.Millisecond) // wire.Read must wait for this, however long it takes
	return n, err
}

func (c lateWriter) Read(p []byte) (int, error) {
	defer close(c.read)
	return c.TCPConn.Read(p)
}

// Otherwise a response without a length would count as whole, although the reset has cut it off.
func TestReadReportsTheResetThatAWriteHasGot(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	service, err := listener.Accept()
	require.NoError(t, err)
	require.NoError(t, service.(*net.TCPConn).SetLinger(0))
	require.NoError(t, service.Close())

	late := lateWriter{conn.(*net.TCPConn), make(chan struct{}), make(chan struct{})}
	w := &wire{Conn: late}
	go func() { _, _ = w.Write([]byte("body")) }()
	<-late.failed
	_, err = w.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

// connected returns both ends of a new connection.
func connected(t *testing.T) (*wire, *net.TCPConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	w := &wire{held: true}
	_, err = w.dial(t.Context(), "", l.Addr().String())
	require.NoError(t, err)
	peer, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = w.release(), peer.Close() })
	return w, peer.(*net.TCPConn)
}

// After a failed write, net/http would drop the answer.
func TestAnAnswerOutlivesTheResetThatEndsItsRequest(t *testing.T) {
	w, peer := connected(t)
	fmt.Fprint(peer, "answer")
	resetting(nil, peer, nil)
	for !w.broken.Load() { // the first error is ECONNRESET, and the next one EPIPE
		_, err := w.Write([]byte("body"))
		require.NoError(t, err)
	}
	got := make([]byte, len("answer"))
	_, err := w.Read(got)
	require.NoError(t, err)
	require.Equal(t, "answer", string(got))
}

// TLS sets a new deadline for its last alert.
func TestTheCountOfAClosedWireIsFinal(t *testing.T) {
	w, _ := connected(t)
	require.Zero(t, w.closeAndCount())
	require.NoError(t, w.SetWriteDeadline(time.Time{}))
	_, _ = w.Write([]byte("a"))
	require.Zero(t, w.closeAndCount())
}

func TestOnlyTheServiceCanEndAConnectionByAClose(t *testing.T) {
	w, peer := connected(t)
	_, _ = w.Write([]byte("a"))
	_, _ = peer.Read(make([]byte, 1))
	require.Equal(t, endedOtherwise, w.ending(errors.New("net/http has given up"), 1))
	require.NoError(t, peer.Close())
	_, _ = io.ReadAll(w)
	require.Equal(t, endedByClose, w.ending(errors.New("server closed idle connection"), 1))
}

// The service has closed only its own direction, and can still read a request that is on its way.
func TestARequestThatIsOnItsWayMayStillBegin(t *testing.T) {
	w, peer := connected(t)
	require.NoError(t, peer.CloseWrite())
	_, _ = io.ReadAll(w)
	w.control(func(fd int) { require.NoError(t, syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_CORK, 1)) })
	_, _ = w.Write([]byte("a"))
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, MayHaveBegun, failedRequest{written: true, ending: w.ending(io.EOF, 1)}.verdict())
	})
}
