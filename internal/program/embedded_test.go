package program

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Whoever reads the log of a gateway that has ended by itself must not look for the sender of a signal.
func TestEmbeddedServerStopsWithoutASignal(t *testing.T) {
	t.Parallel()
	dir, log := testserver.SocketDir(t), newOutput()
	e, err := Embed(t.Context(), Config{Dir: dir, UnixSocket: filepath.Join(dir, datadir.SocketName), Log: log})
	require.NoError(t, err, log.String())
	require.NoError(t, e.Stop())
	require.NotContains(t, log.String(), "SIGTERM")
}

func TestEmbeddedServerKeepsItsSocketAcrossARestart(t *testing.T) {
	t.Parallel()
	first, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer first.Close()
	socket, err := first.File()
	require.NoError(t, err)
	defer socket.Close()
	dir, log := t.TempDir(), newOutput()
	for _, want := range []string{":1", ":2"} {
		l, err := net.FileListener(socket)
		require.NoError(t, err)
		e, err := Embed(t.Context(), Config{Dir: dir, Listeners: []net.Listener{l}, Log: log})
		require.NoError(t, err, log.String())
		require.Equal(t, want, (&running{t: t, addr: first.Addr().String()}).dial().do("INCR", "starts"))
		require.NoError(t, e.Stop())
	}
}
