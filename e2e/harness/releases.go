package harness

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// lastRelease returns the name and the commit of the last release in the list of CHANGELOG.md.
func lastRelease(t *testing.T) (name, commit string) {
	all := regexp.MustCompile("(v[0-9.]+) is `([0-9a-f]+)`").FindAllStringSubmatch(string(Read(t, "../CHANGELOG.md")), -1)
	if len(all) == 0 {
		t.Fatal("CHANGELOG.md names no commit of a release")
	}
	return all[len(all)-1][1], all[len(all)-1][2]
}

// LastRelease returns the name of the only release that may run beside this one.
func LastRelease(t *testing.T) string {
	name, _ := lastRelease(t)
	return name
}

// ProgramOfRelease builds a program of the last release. args are a package, or Go files.
func ProgramOfRelease(t *testing.T, name string, args ...string) (bin string) {
	last, commit := lastRelease(t)
	if name != last {
		t.Fatalf("tests build only the last release, %s. Freeze the answers of %s: see Oracle", last, name)
	}
	tree := t.TempDir()
	archive, bin := filepath.Join(tree, "tree.tar"), filepath.Join(tree, "older")
	if out, err := exec.Command("git", "-C", "..", "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("this copy lacks the history: %v: %s", err, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", tree).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := testserver.Build(tree, bin, args...); err != nil {
		t.Fatal(err)
	}
	return bin
}
