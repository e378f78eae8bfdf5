//go:build release

package gateway

import (
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestAGatewayFromBeforeStreamsReplaysThem(t *testing.T) {
	t.Parallel()
	m, store, port := harness.StartModel(t, nil), harness.StartPaced(t, t.TempDir()), testserver.FreePort(t)
	older := harness.StartWebProgram(t, t.TempDir(), port, harness.ProgramOfRelease(t, "v0.11", "./cmd/hapax"), "gateway",
		"--listen", "127.0.0.1:"+port, "--upstream", m.URL, "--scope", "shared", "--store", store.Addr)
	s := openStream(t, startStreaming(t, m, "--store", store.Addr), "k")
	m.Finish("k")
	s.WantEnd()
	openStream(t, older, "k").WantEnd()
	harness.WantEqual(t, 1, m.Runs("k"))
}
