package commandtest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// DialRedis starts a redis-server and connects to it. It must have version 7.0.
func DialRedis(t *testing.T, options ...string) net.Conn {
	return start(t, append([]string{"--port", "0", "--save", "", "--appendonly", "no"}, options...)...)
}

// DialRedisCluster is DialRedis for the only node of a cluster, which has all slots. It returns when
// the node serves them.
func DialRedisCluster(t *testing.T) net.Conn {
	conn := DialRedis(t, "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--port", testserver.FreePort(t), "--cluster-port", testserver.FreePort(t))
	in := bufio.NewReader(conn)
	require.Equal(t, "OK", AskRedis(t, conn, in, "CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
	require.Eventually(t, func() bool {
		return AskRedis(t, conn, in, "GET", "k") == any(ReplyNull{})
	}, time.Minute, 10*time.Millisecond)
	return conn
}

// DialSentinel starts a Sentinel that monitors the master on this port, and connects to it.
func DialSentinel(t *testing.T, masterPort string) net.Conn {
	file := filepath.Join(t.TempDir(), "sentinel.conf")
	require.NoError(t, os.WriteFile(file, []byte("sentinel monitor mymaster 127.0.0.1 "+masterPort+" 1\n"), 0o600))
	return start(t, file, "--sentinel", "--bind", "127.0.0.1", "--port", testserver.FreePort(t))
}

// readyLine is in the log when redis-server answers, and readySentinel when a Sentinel does.
const (
	readyLine     = "eady to accept connections"
	readySentinel = "+monitor master"
)

func start(t *testing.T, args ...string) net.Conn {
	// These tests expect the exact replies of one version. The scripts of transcript also compare with newer ones.
	if version, _ := exec.Command("redis-server", "--version").Output(); !strings.Contains(string(version), " v=7.0.") {
		testserver.Missing(t, "redis-server 7.0")
	}
	dir, err := os.MkdirTemp("", "redis") // t.TempDir would be too long for the path of a Unix socket
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	cmd := exec.Command("redis-server", append(args, "--unixsocket", socket, "--dir", dir)...)
	log, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	lines := bufio.NewScanner(log)
	ready := false
	for !ready && lines.Scan() {
		ready = strings.Contains(lines.Text(), readyLine) || strings.Contains(lines.Text(), readySentinel)
	}
	require.True(t, ready, "redis-server did not start")
	go func() {
		for lines.Scan() { // keep reading, so that the server never blocks on a full pipe
		}
	}()
	conn, err := net.Dial("unix", socket)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// request encodes a command as a client sends it.
func Request(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b.String()
}

// StartRedis starts a redis-server and returns a function that sends it a command. The
// function returns the reply, which must be one line or a bulk string.
func StartRedis(t *testing.T) func(args ...string) string {
	conn := DialRedis(t)
	in := bufio.NewReader(conn)
	return func(args ...string) string {
		_, err := io.WriteString(conn, Request(args...))
		require.NoError(t, err)
		line, err := in.ReadString('\n')
		require.NoError(t, err)
		if line[0] == '$' {
			line, err = in.ReadString('\n')
			require.NoError(t, err)
		}
		return strings.TrimSuffix(line, "\r\n")
	}
}

// AskRedis sends a command to a redis-server and returns the whole reply.
func AskRedis(t *testing.T, conn net.Conn, in *bufio.Reader, args ...string) any {
	_, err := io.WriteString(conn, Request(args...))
	require.NoError(t, err)
	return ReadReply(t, in)
}

// Types of replies that ReadReply tells apart. Everything else is an array, a string or a
// number.
type (
	ReplyMap   []any // alternating keys and values
	ReplySet   []any
	ReplyError string
	ReplyNull  struct{}
	Verbatim   string
)

// ReadReply reads one reply of either protocol.
func ReadReply(t testing.TB, in *bufio.Reader) any {
	r, err := transcript.ReadReply(in)
	require.NoError(t, err)
	return plain(t, r)
}

// plain converts a reply to a value that a test can compare.
func plain(t testing.TB, r transcript.Reply) any {
	items := make([]any, len(r.Items))
	for i, item := range r.Items {
		items[i] = plain(t, item)
	}
	switch {
	case r.Null:
		return ReplyNull{}
	case r.Type == '-':
		return ReplyError(r.Text)
	case r.Type == ':':
		return r.Int
	case r.Type == ',':
		f, err := strconv.ParseFloat(string(r.Text), 64)
		require.NoError(t, err)
		return f
	case r.Type == '=':
		return Verbatim(r.Text[len("txt:"):])
	case r.Type == '%':
		return ReplyMap(items)
	case r.Type == '~':
		return ReplySet(items)
	case r.Type == '*' || r.Type == '>':
		return items
	}
	return string(r.Text)
}

// At returns the value of a key in a map reply, in either protocol, or nil if the key is
// absent.
func At(reply any, key string) any {
	items, ok := reply.(ReplyMap)
	if !ok {
		items = ReplyMap(reply.([]any))
	}
	for i := 0; i+1 < len(items); i += 2 {
		if items[i] == key {
			return items[i+1]
		}
	}
	return nil
}

// List returns the items of an array or a set.
func List(reply any) []any {
	if set, ok := reply.(ReplySet); ok {
		return set
	}
	return reply.([]any)
}
