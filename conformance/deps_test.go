package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// `go mod tidy` follows the tests of each package that a program imports. So whatever these tests import
// goes into the go.sum of every user.
func TestPublicPackagesBringNoServer(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "-test", ".", "./httpidem/...", "./dedup/...", "./audit/...")
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "hapax/httpidem.test\n") {
		t.Fatalf("%v\n%s", err, out)
	}
	server := regexp.MustCompile(`(?m)^.*(hapax/internal/(server|session|engine|resp)|raft|protobuf|redcon|prometheus).*$`)
	if found := server.FindAllString(string(out), -1); found != nil {
		t.Errorf("the public packages or their tests import the server. Use internal/testkit/testserver instead:\n%s", strings.Join(found, "\n"))
	}
}

// goRedisModules are what `go mod tidy` puts into the go.sum of a program that imports only go-redis.
var goRedisModules = []string{
	"github.com/redis/go-redis/v9", "github.com/cespare/xxhash/v2", "go.uber.org/atomic", "golang.org/x/sys",
	// for the tests of these
	"github.com/bsm/ginkgo/v2", "github.com/bsm/gomega", "github.com/zeebo/xxh3", "github.com/klauspost/cpuid/v2",
	"github.com/stretchr/testify", "go.yaml.in/yaml/v3",
}

func TestAProgramGetsOnlyGoRedis(t *testing.T) {
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	root, err := filepath.Abs("..")
	check(err)
	dir := t.TempDir()
	const module = "github.com/hapaxkv/hapax"
	sums, err := os.ReadFile("../go.sum") // tidy removes those that the program does not need, and needs no network to check the others
	check(err)
	for name, text := range map[string]string{
		"go.sum":  string(sums),
		"go.mod":  fmt.Sprintf("module shop\ngo 1.27.0\nrequire %s v0.0.0\nreplace %[1]s => %q\n", module, root),
		"shop.go": fmt.Sprintf(`package shop; import (_ "%s"; _ "%[1]s/hapaxtest"; _ "%[1]s/httpidem"; _ "%[1]s/dedup"; _ "%[1]s/audit")`, module),
	} {
		check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	tidy := exec.Command("go", "mod", "tidy")
	tidy.Dir, tidy.Env = dir, append(os.Environ(), "GOWORK=off")
	out, err := tidy.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	sums, err = os.ReadFile(filepath.Join(dir, "go.sum"))
	check(err)
	if !strings.Contains(string(sums), goRedisModules[0]) {
		t.Errorf("go.sum lacks go-redis:\n%s", sums)
	}
	for line := range strings.Lines(string(sums)) {
		if name := strings.Fields(line)[0]; !slices.Contains(goRedisModules, name) {
			t.Errorf("a package that users import, or its test, brings %s into their go.sum", name)
		}
	}
}
