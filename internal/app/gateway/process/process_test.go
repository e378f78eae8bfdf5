package process

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The tests of what requests see during a start, a reload or a stop are in package gateway, which has their harness.

const patience = time.Minute

// run runs a process until the test ends.
func run(t *testing.T, file string, host Host) (url string) {
	c, err := settings.Read(settings.Input{File: file, Flags: map[string][]string{"service": {"shop"}}})
	require.NoError(t, err)
	rdb := redis.NewClient(&redis.Options{Addr: testserver.StartPaced(t).Addr, ReadTimeout: patience, DialTimeout: patience})
	p, err := New(c, hapaxstore.New(hapax.New(rdb)), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	host.Ports = []net.Listener{port}
	ended := make(chan error)
	go func() { ended <- p.Run(t.Context(), host) }()
	t.Cleanup(func() { require.NoError(t, errors.Join(<-ended, rdb.Close())) })
	return "http://" + port.Addr().String()
}

func pay(t *testing.T, url string) (status int) {
	r, err := http.NewRequest(http.MethodPost, url+"/pay", nil)
	require.NoError(t, err)
	r.Header.Set("Idempotency-Key", "k")
	r.Close = true
	res, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer res.Body.Close()
	return res.StatusCode
}

func until(t *testing.T, happened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * patience); !happened(); time.Sleep(5 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "it did not happen")
	}
}

func TestAStopFitsTheGracePeriodOfKubernetes(t *testing.T) {
	c, err := settings.Read(settings.Input{Flags: map[string][]string{"upstream": {"http://a"}, "pass": {"true"}, "admin": {":1"}}})
	require.NoError(t, err)
	require.LessOrEqual(t, LongestStop(c.StopDelay, c.StopTimeout), 30*time.Second)
}

func TestTheReloadSocketTellsTheOutcome(t *testing.T) {
	t.Parallel()
	dir := testserver.SocketDir(t)
	socket := dir + "/socket"
	crashed, err := ListenForReloads(socket)
	require.NoError(t, err)
	require.NoError(t, crashed.Close())
	require.ErrorContains(t, AskToReload(t.Context(), socket), "does not answer")

	var runs atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			runs.Add(1)
			w.WriteHeader(http.StatusCreated)
		}
	}))
	defer s.Close()
	file, notices := filepath.Join(t.TempDir(), "gateway.yaml"), &testlog.Buffer{}
	write := func(route string) {
		require.NoError(t, os.WriteFile(file, []byte("routes: [{upstream: '"+s.URL+"', "+route+"}]"), 0o600))
	}
	const shared = "scope: shared"
	write(shared)
	host := Host{Notify: func(message string) error { _, err := fmt.Fprintln(notices, message); return err }}
	host.Reloads, err = ListenForReloads(socket)
	require.NoError(t, err)
	url := run(t, file, host)
	until(t, func() bool { return pay(t, url) == http.StatusCreated }) // a busy machine can cause 503
	require.EqualValues(t, 1, runs.Load())
	_, err = ListenForReloads(socket)
	require.ErrorContains(t, err, "another gateway listens")
	reload := func(route string) error {
		write(route)
		return AskToReload(t.Context(), socket)
	}
	require.ErrorContains(t, reload(shared+", prefix: other"), "prefix 'other' in place of")
	require.Regexp(t, `STATUS=Refused to reload.*prefix 'other'.*\n$`, notices.String())
	require.NoError(t, reload(shared))
	require.Regexp(t, `\nSTATUS=\n$`, notices.String())

	_, err = ListenForReloads(file)
	require.Error(t, err, "it replaces only a socket")
	require.FileExists(t, file)
}

func TestASlowReaderOfTheLogDelaysNoRequest(t *testing.T) {
	t.Parallel()
	unread, pipe := io.Pipe()
	defer pipe.Close()
	log := NewLog(pipe, "json")
	for range 3 * maxWaitingBytes >> 16 {
		log.Info(strings.Repeat("x", 1<<16))
	}
	out := &testlog.Buffer{}
	go func() { _, _ = io.Copy(out, unread) }() // until the pipe is closed
	until(t, func() bool { return strings.Contains(out.String(), `"msg":"Dropped lines`) })
}
