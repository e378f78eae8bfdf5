package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// workDir has the built programs and the Node programs, for all tests of the process.
var workDir string

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	var err error
	workDir, err = os.MkdirTemp("", "hapax-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(workDir)
	return m.Run()
}

// serverBinary builds the server once. HAPAX_SERVER_BIN names another binary to test.
var serverBinary = sync.OnceValues(func() (string, error) {
	if bin := os.Getenv("HAPAX_SERVER_BIN"); bin != "" {
		return filepath.Abs(bin)
	}
	return buildServer("hapax-server", "./cmd/server")
})

// pacedBinary is the server on the clock of package pace.
var pacedBinary = sync.OnceValues(func() (string, error) { return buildServer("paced", "./internal/testkit/pace/paced") })

// buildServer uses the race detector if HAPAX_E2E_RACE is 1.
func buildServer(name, pkg string) (string, error) {
	if raceServer() {
		return buildProgram(name, "-race", pkg)
	}
	return buildProgram(name, pkg)
}

// buildProgram builds a package of the main module as workDir/name.
func buildProgram(name string, args ...string) (string, error) {
	bin := filepath.Join(workDir, name)
	return bin, testserver.Build("..", bin, args...)
}

func raceServer() bool { return os.Getenv("HAPAX_E2E_RACE") == "1" }

// need skips the test if a program is missing. If the environment variable required is set, the
// test fails instead.
func need(t *testing.T, program, required string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err == nil {
		return path
	}
	missing(t, program, required)
	return ""
}

func missing(t *testing.T, program, required string) {
	t.Helper()
	if os.Getenv(required) == "1" {
		t.Fatalf("%s is not installed, and %s=1 requires it", program, required)
	}
	t.Skipf("%s is not installed", program)
}

const (
	requireOracle     = "HAPAX_REQUIRE_ORACLE"
	requireNode       = "HAPAX_REQUIRE_NODE"
	requirePython     = "HAPAX_REQUIRE_PYTHON"  // with redis-py and Celery
	requireRuby       = "HAPAX_REQUIRE_RUBY"    // with Sidekiq
	requireRoot       = "HAPAX_REQUIRE_ROOT"    // to mount disks and make system calls fail
	requireProxies    = "HAPAX_REQUIRE_PROXIES" // nginx and HAProxy
	requireRclone     = "HAPAX_REQUIRE_RCLONE"
	requireHelm       = "HAPAX_REQUIRE_HELM"
	requirePrometheus = "HAPAX_REQUIRE_PROMETHEUS" // with promtool
	requireSystemd    = "HAPAX_REQUIRE_SYSTEMD"    // systemd-analyze
	requireKubernetes = "HAPAX_REQUIRE_KUBERNETES" // kube-apiserver and etcd
)
