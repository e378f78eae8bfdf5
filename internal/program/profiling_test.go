package program

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestProfilePort(t *testing.T) {
	t.Parallel()
	profiles, metrics := testserver.FreePort(t), testserver.FreePort(t)
	r := serve(t, nil, "--profile-port", profiles, "--metrics-port", metrics)
	for port, want := range map[string]int{profiles: http.StatusOK, metrics: http.StatusNotFound} {
		status, _ := page(t, port, "/debug/pprof/heap")
		require.Equal(t, want, status)
	}
	require.Contains(t, r.dial().do("CONFIG", "SET", "profile-port", "0"), "immutable")

	code, log, _ := run(t, nil, "--profile-port", profiles, "--port", testserver.FreePort(t))
	require.Equal(t, exitFailure, code)
	require.Contains(t, log, "profile-port: listen tcp 127.0.0.1:"+profiles+": bind: address already in use. Choose another port")
}
