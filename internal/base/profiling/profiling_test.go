package profiling

import (
	"io"
	"net"
	"net/http"
	"runtime/trace"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// No test is parallel, because a process can take only one trace at a time.

func start(t *testing.T) (address string, stop func()) {
	t.Helper()
	port, err := strconv.Atoi(testserver.FreePort(t))
	require.NoError(t, err)
	var logged string
	stop, err = Serve(port, func(message string) { logged = message })
	require.NoError(t, err)
	t.Cleanup(stop)
	address = "127.0.0.1:" + strconv.Itoa(port)
	require.Equal(t, "Profiles on http://"+address+root, logged, "the address that is bound")
	return address, stop
}

func status(t *testing.T, url, host, site string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	r.Host = host
	r.Header.Set("Sec-Fetch-Site", site)
	reply, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer reply.Body.Close()
	_, err = io.Copy(io.Discard, reply.Body)
	require.NoError(t, err)
	return reply.StatusCode
}

func TestPortZeroIsOff(t *testing.T) {
	stop, err := Serve(0, func(message string) { t.Error(message) })
	require.NoError(t, err)
	stop()
}

func TestTheCommandLineIsNotServed(t *testing.T) {
	address, _ := start(t)
	for _, path := range []string{root + "cmdline", "/debug/vars"} {
		require.Equal(t, http.StatusNotFound, status(t, "http://"+address+path, address, ""), path)
	}
}

func TestWebsitesAreRefused(t *testing.T) {
	address, _ := start(t)
	for host, want := range map[string]int{
		address: 200, "localhost:1": 200, "LOCALHOST": 200, "[::1]:1": 200,
		"shop.example:6060": 403, "localhost.example": 403, "127.0.0.1.example": 403, "0.0.0.0:6060": 403,
	} {
		require.Equal(t, want, status(t, "http://"+address+root, host, ""), host)
	}
	for site, want := range map[string]int{"none": 200, "same-origin": 200, "same-site": 403, "cross-site": 403} {
		require.Equal(t, want, status(t, "http://"+address+root, address, site), site)
	}
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestConnectionsAreLimited(t *testing.T) {
	address, _ := start(t)
	answers := func() bool {
		conn := dial(t, address)
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
		reply, _ := io.ReadAll(conn)
		return len(reply) > 0
	}
	var idle net.Conn
	for range maxConnections {
		idle = dial(t, address)
	}
	require.False(t, answers())
	require.NoError(t, idle.Close())
	require.Eventually(t, answers, time.Minute, 10*time.Millisecond)
}

func TestStopCutsOffARunningTrace(t *testing.T) {
	address, stop := start(t)
	_, err := io.WriteString(dial(t, address), "GET "+root+"trace?seconds=3600 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	require.NoError(t, err)
	require.Eventually(t, trace.IsEnabled, time.Minute, time.Millisecond)
	stop()
	require.Eventually(t, func() bool { return !trace.IsEnabled() }, time.Minute, time.Millisecond)
	trace.Stop() // waits until the handler's call has finished, so that the next test can trace
}
