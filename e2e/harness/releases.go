package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// releases returns the commits of the releases by their names, and the name of the last one. CHANGELOG.md lists them.
func releases(t *testing.T) (commits map[string]string, last string) {
	commits = map[string]string{}
	for _, m := range regexp.MustCompile("(v[0-9.]+) is `([0-9a-f]+)`").FindAllStringSubmatch(string(Read(t, "../CHANGELOG.md")), -1) {
		commits[m[1]], last = m[2], m[1]
	}
	return commits, last
}

// LastRelease returns the name of the only release that may run beside this one.
func LastRelease(t *testing.T) string {
	_, last := releases(t)
	return last
}

// ProgramOfRelease builds a program of a release. args are a package, or Go files.
func ProgramOfRelease(t *testing.T, name string, args ...string) (bin string) {
	return buildIn(t, treeOfRelease(t, name), args...)
}

// OurProgramOnRelease builds a package of this tree with all other code of a release. pkg begins at the root, as in ./cmd/x.
func OurProgramOnRelease(t *testing.T, name, pkg string) (bin string) {
	tree := treeOfRelease(t, name)
	if err := os.CopyFS(filepath.Join(tree, pkg), os.DirFS(filepath.Join("..", pkg))); err != nil {
		t.Fatal(err)
	}
	return buildIn(t, tree, pkg)
}

func treeOfRelease(t *testing.T, name string) string {
	commits, _ := releases(t)
	if commits[name] == "" {
		t.Fatalf("CHANGELOG.md names no commit for %s", name)
	}
	tree := t.TempDir()
	archive := filepath.Join(tree, "tree.tar")
	if out, err := exec.Command("git", "-C", "..", "archive", "-o", archive, commits[name]).CombinedOutput(); err != nil {
		t.Fatalf("this copy lacks the history: %v: %s", err, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", tree).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return tree
}

func buildIn(t *testing.T, tree string, args ...string) (bin string) {
	bin = filepath.Join(tree, "older")
	if err := testserver.Build(tree, bin, args...); err != nil {
		t.Fatal(err)
	}
	return bin
}
