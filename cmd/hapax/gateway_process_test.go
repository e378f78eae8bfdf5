package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/process"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/program"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// A supervisor restarts the gateway after its directory is lost, and restore then needs an empty directory.
func TestWithStoreIDAGatewayCreatesNoStore(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	p := &gatewayProcess{config: &settings.Gateway{StoreID: "K7Q2M4XWZ3TB6RJ5AFYDHNCE2L"}, log: process.NewLog(io.Discard, "text")}
	require.NoError(t, os.Mkdir("emptied", 0o700))
	for _, dir := range []string{"deleted", "emptied"} {
		require.ErrorContains(t, p.serveWithOwnStore(t.Context(), dir, io.Discard), dir+" has no store")
	}
	require.NoDirExists(t, "deleted")
	left, _ := filepath.Glob("emptied/*")
	require.Empty(t, left)

	own, err := program.Embed(t.Context(), program.Config{Dir: "emptied", UnixSocket: "emptied/socket", Log: io.Discard})
	require.NoError(t, err)
	require.NoError(t, own.Stop())
	require.NoError(t, p.requireStore("emptied"))
}

// startGateway runs a gateway with an embedded store in dir. It returns when the gateway is ready or has ended.
func startGateway(t *testing.T, dir string, flags map[string][]string) (stop func() error) {
	t.Helper()
	service := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(service.Close)
	flags["upstream"], flags["pass"] = []string{service.URL}, []string{"true"}
	flags["listen"] = []string{"127.0.0.1:" + testserver.FreePort(t)}
	config, err := settings.Read(settings.Input{Flags: flags, OwnStore: true})
	require.NoError(t, err)
	starting, started := context.WithCancel(t.Context())
	p := &gatewayProcess{config: config, log: process.NewLog(io.Discard, "text")}
	p.host.Notify = func(message string) error {
		if strings.Contains(message, "READY=1") {
			started()
		}
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer started()
		ended <- p.serveWithOwnStore(ctx, dir, io.Discard)
	}()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { _ = stop() })
	<-starting.Done()
	return stop
}

func TestTheGatewayServesProfilesOnlyOnTheirPort(t *testing.T) {
	port, admin := testserver.FreePort(t), "127.0.0.1:"+testserver.FreePort(t)
	stop := startGateway(t, testserver.SocketDir(t), map[string][]string{"profile-port": {port}, "admin": {admin}})
	for address, want := range map[string]int{"127.0.0.1:" + port: http.StatusOK, admin: http.StatusNotFound} {
		reply, err := http.Get("http://" + address + "/debug/pprof/heap")
		require.NoError(t, err)
		require.NoError(t, reply.Body.Close())
		require.Equal(t, want, reply.StatusCode)
	}
	stopSecond := startGateway(t, testserver.SocketDir(t), map[string][]string{"profile-port": {port}})
	require.ErrorContains(t, stopSecond(), "profile-port: listen tcp 127.0.0.1:"+port)

	require.NoError(t, stop())
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err, "the port is free for the next gateway")
	require.NoError(t, l.Close())
}

func TestTheEmbeddedStoreGetsFreeFilesSlowly(t *testing.T) {
	for want, flags := range map[string]map[string][]string{"yes": {}, "no": {"free-files-slowly": {"false"}}} {
		dir := testserver.SocketDir(t)
		stop := startGateway(t, dir, flags)
		rdb := open.InDir(dir, "").Client().Redis()
		got, err := rdb.ConfigGet(t.Context(), "free-files-slowly").Result()
		require.NoError(t, err)
		require.Equal(t, want, got["free-files-slowly"])
		require.NoError(t, rdb.Close())
		require.NoError(t, stop())
	}
}
