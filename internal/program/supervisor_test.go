package program

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// notifySocket listens in place of systemd.
func notifySocket(t *testing.T, name string) (next func() string) {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return func() string {
		buf := make([]byte, 1000)
		n, err := conn.Read(buf)
		require.NoError(t, err)
		return string(buf[:n])
	}
}

// systemd is told when the server accepts connections and when it stops, even on a socket
// without a file.
func TestSystemdIsTold(t *testing.T) {
	for name, socket := range map[string]string{
		"file":     filepath.Join(testserver.SocketDir(t), "notify"),
		"abstract": fmt.Sprintf("@hapax-test-%d-%s", os.Getpid(), testserver.FreePort(t)),
	} {
		t.Run(name, func(t *testing.T) {
			if name == "abstract" && runtime.GOOS != "linux" {
				t.Skip("only Linux has sockets without a file")
			}
			next := notifySocket(t, socket)
			r := serve(t, []string{"NOTIFY_SOCKET=" + socket})
			require.Equal(t, "READY=1", firstLine(next()))
			require.Equal(t, "+PONG", r.dial().do("PING"))
			require.Zero(t, r.stop())
			require.Equal(t, "STOPPING=1", firstLine(next()))
		})
	}
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// A long load gets more time as long as it makes progress.
func TestLoadGetsMoreTime(t *testing.T) {
	socket := filepath.Join(testserver.SocketDir(t), "notify")
	next := notifySocket(t, socket)
	s := newSupervisor([]string{"NOTIFY_SOCKET=" + socket}, newLogger(newOutput(), "", loglevel.Notice))
	s.tellLoading(5<<20, 20<<20)
	s.tellLoading(5<<20, 20<<20)
	s.tellLoading(6<<20, 20<<20)
	require.Equal(t, "STATUS=Loading: 5 of 20 MB\nEXTEND_TIMEOUT_USEC=30000000", next())
	require.Equal(t, "STATUS=Loading: 6 of 20 MB\nEXTEND_TIMEOUT_USEC=30000000", next())
}
