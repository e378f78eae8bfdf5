//go:build artefacts && linux

// Package artefacts installs the files in bin/release outside the checkout, with the commands of the manual. Each
// installation gets a payment twice, which must take effect once. `make test-artefacts` builds the files first.
package artefacts

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const (
	releaseDir    = "../bin/release"
	nativeArchive = "hapax-*-linux-" + runtime.GOARCH + ".tar.gz"
)

// released returns the files of the release that match. There is at least one.
func released(t *testing.T, pattern string) []string {
	t.Helper()
	dir, err := filepath.Abs(releaseDir)
	harness.WantEqual(t, nil, err)
	return harness.FilesIn(t, dir, pattern)
}

func releasedVersion(t *testing.T) string {
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(released(t, "*.spdx.json")[0]), "hapax-"), ".spdx.json")
}

// download copies files of the release into dir, and returns dir.
func download(t *testing.T, dir string, patterns ...string) string {
	t.Helper()
	for _, pattern := range patterns {
		harness.OutputOf(t, nil, append([]string{"cp", "-t", dir}, released(t, pattern)...)...)
	}
	return dir
}

// manual returns the commands under a heading of the page about installing, for this machine.
func manual(t *testing.T, heading string) (blocks []string) {
	t.Helper()
	_, rest, _ := strings.Cut(string(harness.Read(t, "../docs/operating/install.md")), "# "+heading+"\n")
	section, _, _ := strings.Cut(rest, "\n#")
	for _, block := range harness.FencedBlocks(section, "sh") {
		blocks = append(blocks, strings.ReplaceAll(block.Text, "amd64", runtime.GOARCH))
	}
	if blocks == nil {
		t.Fatalf("install.md has no commands under %q", heading)
	}
	return blocks
}

// shell runs a script that must succeed, and returns what it prints.
func shell(t *testing.T, dir, script string, env ...string) string {
	t.Helper()
	return harness.OutputOf(t, env, "env", "--chdir", dir, "bash", "-euo", "pipefail", "-c", script)
}

// startServer runs a command that starts a server, on a port of its own.
func startServer(t *testing.T, command ...string) *harness.WebProgram {
	t.Helper()
	port := testserver.FreePort(t)
	server := harness.StartWebProgram(t, t.TempDir(), port, append(command, "--port", port)...)
	server.Ready()
	return server
}

// payThroughGateway starts a gateway with the command that runs the program hapax, and sends one payment twice.
func payThroughGateway(t *testing.T, server *harness.WebProgram, hapax ...string) {
	t.Helper()
	service, port := harness.NewCountingService(t), testserver.FreePort(t)
	gateway := harness.StartWebProgram(t, t.TempDir(), port, append(hapax,
		"gateway", "--listen", "127.0.0.1:"+port, "--upstream", service.URL, "--scope", "shared", "--service", "shop", "--store", "redis://"+server.Addr)...)
	for range 2 {
		status, body := harness.Post(gateway.URL()+"/payments", "order-7")
		harness.WantEqual(t, 200, status)
		harness.WantEqual(t, "did order-7", body)
	}
	harness.WantEqual(t, 1, service.RunsOf("order-7"))
	gateway.Kill() // or the package could not remove its user
}
