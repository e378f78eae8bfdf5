package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// nodeDir returns a copy of the directory node, with the packages of its package.json.
var nodeDir = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(workDir, "node")
	if err := os.CopyFS(dir, os.DirFS("node")); err != nil {
		return "", err
	}
	return dir, linkNodePackages(dir)
})

// sendersDir returns the copy of node/senders. Its programs also find the packages of nodeDir.
var sendersDir = sync.OnceValues(func() (string, error) {
	dir, err := nodeDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "senders")
	return dir, linkNodePackages(dir)
})

func linkNodePackages(dir string) error {
	packages, err := nodePackages(filepath.Join(dir, "package.json"))
	if err != nil {
		return err
	}
	return os.Symlink(filepath.Join(packages, "node_modules"), filepath.Join(dir, "node_modules"))
}

// nodePackages installs the packages into the user's cache directory, once for each content of package.json.
func nodePackages(packageJSON string) (dir string, err error) {
	manifest, err := os.ReadFile(packageJSON)
	if err != nil {
		return "", err
	}
	printed, err := exec.Command("../tools/test-cache.sh").Output()
	if err != nil {
		return "", err
	}
	cache := strings.TrimSpace(string(printed))
	dir = filepath.Join(cache, fmt.Sprintf("node-%s-%.8x", runtime.GOARCH, sha256.Sum256(manifest)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	unfinished := filepath.Join(cache, "unfinished-"+rand.Text())
	defer os.RemoveAll(unfinished)
	if err := errors.Join(os.MkdirAll(unfinished, 0o755), os.WriteFile(filepath.Join(unfinished, "package.json"), manifest, 0o644)); err != nil {
		return "", err
	}
	cmd := exec.Command("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--no-package-lock", "--loglevel=error")
	cmd.Dir, cmd.Stderr = unfinished, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", err
	}
	if err := os.Rename(unfinished, dir); !errors.Is(err, os.ErrExist) { // another run may have been faster
		return dir, err
	}
	return dir, nil
}

// runNode runs a program of the directory node against a new server, in parallel with other tests.
func runNode(t *testing.T, program string, args ...string) {
	t.Helper()
	t.Parallel()
	testserver.Need(t, "npm")
	node := testserver.Need(t, "node")
	dir, err := nodeDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	s := start(t, t.TempDir())
	cmd := exec.Command(node, append([]string{program, s.port}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestNode runs ioredis and node-redis. node-redis runs in both protocols.
func TestNode(t *testing.T) {
	t.Parallel()
	t.Run("ioredis", func(t *testing.T) { runNode(t, "ioredis.js") })
	t.Run("node-redis/RESP2", func(t *testing.T) { runNode(t, "node-redis.js", "2") })
	t.Run("node-redis/RESP3", func(t *testing.T) { runNode(t, "node-redis.js", "3") })
}

// TestBullMQ runs jobs of BullMQ, which keeps its queues with scripts.
func TestBullMQ(t *testing.T) { runNode(t, "bullmq.js") }

// TestNodeLimiters runs the usual rate limiters.
func TestNodeLimiters(t *testing.T) { runNode(t, "limiters.js") }
