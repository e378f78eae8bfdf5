//go:build release

package gateway

import (
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// v0.8 is the last release without --keep-operations.
func TestOlderReleaseOpensAStoreWithKeptOperations(t *testing.T) {
	t.Parallel()
	older := harness.ProgramOfRelease(t, "v0.8", "./cmd/server")
	keepOperations(t, func(dir string) string {
		harness.WantText(t, "its check", harness.OutputOf(t, nil, older, "check", dir), "good")
		port := testserver.FreePort(t)
		server := harness.LaunchAt(t, port, dir, nil, []string{"sh", "-c", `shift; exec "$0" "$@"`, older}, []string{"--port", port, "--dir", dir})
		server.Ready()
		return server.Addr
	})
}
