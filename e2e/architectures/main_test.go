//go:build integration && linux && amd64

// Package architectures runs hapax for amd64 beside hapax for arm64, which qemu emulates. They must give the same
// replies but for the last bits of sines and the like, open each other's files, and form one cluster.
package architectures

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func arm64Path() string { return filepath.Join(harness.WorkDir, "hapax-arm64") }

var buildForArm64 = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("go", "-C", "..", "build", "-o", arm64Path(), "./cmd/hapax")
	cmd.Env = append(cmd.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	return cmd.CombinedOutput()
})

func arm64Binary(t *testing.T) string {
	t.Helper()
	if out, err := buildForArm64(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return arm64Path()
}

// program is the command that runs hapax on one architecture.
type program []string

func amd64(t *testing.T) program { return program{harness.HapaxProgram(t)} }

func arm64(t *testing.T) program { return harness.OnArm64(t, arm64Binary(t)) }

func (p program) with(args ...string) []string { return slices.Concat(p, args) }

func (p program) serve(t *testing.T, dir string, args ...string) *harness.WebProgram {
	t.Helper()
	port := testserver.FreePort(t)
	server := harness.StartWebProgram(t, dir, port, append(p.with("server", "--port", port, "--dir", dir), args...)...)
	server.Ready()
	return server
}

// inBothDirections runs a test in which one architecture writes, and the other one reads.
func inBothDirections(t *testing.T, test func(t *testing.T, writer, reader program)) {
	t.Run("amd64 to arm64", func(t *testing.T) { test(t, amd64(t), arm64(t)) })
	t.Run("arm64 to amd64", func(t *testing.T) { test(t, arm64(t), amd64(t)) })
}
