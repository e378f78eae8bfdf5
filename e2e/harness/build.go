package harness

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// WorkDir has the built programs and the Node programs, for all tests of the process.
var WorkDir string

// Main runs the tests of a package, and returns the exit code. They run in the directory e2e, because they share
// the programs and the data in its folders.
func Main(m *testing.M) int {
	err := os.Chdir("..")
	if err == nil {
		WorkDir, err = os.MkdirTemp("", "hapax-e2e-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(WorkDir)
	return m.Run()
}

// ServerBinary builds the server once.
var ServerBinary = sync.OnceValues(func() (string, error) { return buildServer("hapax-server", "./cmd/server") })

// pacedBinary is the server on the clock of package pace.
var pacedBinary = sync.OnceValues(func() (string, error) { return buildServer("paced", "./internal/testkit/pace/paced") })

var raceServer = flag.Bool("race-server", false, "build the server with the race detector")

func buildServer(name, pkg string) (string, error) {
	if *raceServer {
		return BuildProgram(name, "-race", pkg)
	}
	return BuildProgram(name, pkg)
}

// BuildProgram builds a package of the main module as WorkDir/name.
func BuildProgram(name string, args ...string) (string, error) {
	bin := filepath.Join(WorkDir, name)
	return bin, testserver.Build("..", bin, args...)
}

// OnArm64 returns the command that runs a program for linux/arm64 under qemu, with pages of 64 KiB.
func OnArm64(t *testing.T, program string) []string {
	t.Helper()
	return []string{testserver.Need(t, "qemu-aarch64-static"), "-cpu", "neoverse-n1", "-p", "65536", program}
}
