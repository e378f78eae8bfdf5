package testserver

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Program returns the path of hapax-server, built from this tree.
func Program() (string, error) { return built() }

var built = sync.OnceValues(func() (string, error) { return build("./cmd/server") })

var pacedProgram = sync.OnceValues(func() (string, error) { return build("./internal/testkit/pace/paced") })

// build returns the program that `go run` keeps in Go's cache. So the tests of all packages share one, and
// nobody has to remove it. The first run prints a temporary copy, which is gone afterwards.
func build(pkg string) (path string, err error) {
	root, err := goPrints("", "list", "-m", "-f", "{{.Dir}}", "github.com/hapaxkv/hapax")
	if err != nil {
		return "", err
	}
	// go test repeats a cached result unless a file or directory that the test has opened is changed.
	for _, sources := range []string{"cmd/server", "internal"} {
		if err := filepath.WalkDir(filepath.Join(root, sources), func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			return "", err
		}
	}
	for range 2 {
		if path, err = goPrints(root, "run", "-pgo=off", "-exec", "echo", pkg); err != nil {
			return "", err
		}
		if _, err = os.Stat(path); err == nil {
			break
		}
	}
	return path, err
}

// Build is `go build -o file args...` in dir. It copies the program that `go run` keeps in Go's cache, because
// `go build` would link it again in every run of the tests.
func Build(dir, file string, args ...string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	_, err := goPrints(dir, slices.Concat([]string{"run", "-exec", "cp"}, args, []string{file})...)
	return err
}

func goPrints(dir string, args ...string) (string, error) {
	var complaints strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = dir, &complaints
	if !slices.Contains(args, "-race") { // only the race detector needs C
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	}
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, complaints.String())
	}
	return strings.TrimSpace(string(out)), nil
}
