//go:build release

package core

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// programOfRelease builds a program of a release from the commit that CHANGELOG.md names.
func programOfRelease(t *testing.T, name, pkg string) (bin string) {
	changes, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	commit := regexp.MustCompile(regexp.QuoteMeta(name) + " is `([0-9a-f]+)`").FindSubmatch(changes)
	if commit == nil {
		t.Fatalf("CHANGELOG.md names no commit for %s", name)
	}
	tree := t.TempDir()
	archive := filepath.Join(tree, "tree.tar")
	if out, err := exec.Command("git", "-C", "..", "archive", "-o", archive, string(commit[1])).CombinedOutput(); err != nil {
		t.Fatalf("this copy lacks the history: %v: %s", err, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", tree).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	bin = filepath.Join(tree, "older")
	if err := testserver.Build(tree, bin, pkg); err != nil {
		t.Fatal(err)
	}
	return bin
}

// A cluster of v0.4 can grow as soon as its last node is upgraded, and not before.
func TestClusterOfAReleaseIsUpgradedAndGrows(t *testing.T) {
	t.Parallel()
	older := []string{"sh", "-c", `shift; exec "$0" "$@"`, programOfRelease(t, "v0.4", "./cmd/server")}
	g := &harness.Groups{T: t} // that server knows only the machine's clock
	first := g.Place(3)
	for _, n := range first.Nodes {
		n.Run = older
	}
	g.All = append(g.All, first.Launch())
	first.AwaitAll()
	const keys = 20
	for i := range keys {
		first.Want("+OK", "SET", strconv.Itoa(i), "old")
	}
	joiner := g.Place(1).Launch()
	for _, n := range first.Nodes {
		joiner.AwaitRefusal("version of Hapax without groups")
		first.StaysAlone()
		n.Stop(syscall.SIGTERM)
		n.Run = nil
		n.Launch()
		first.AwaitAll()
		n.Lead()
	}
	g.All = append(g.All, joiner)
	g.AwaitAll()
	g.Spread()
	for i := range keys {
		if got := g.Ask(strconv.Itoa(i), "GET", strconv.Itoa(i)); got != `"old"` {
			t.Errorf("key %d: %s", i, got)
		}
	}
	if joiner.Report().Keys == 0 {
		t.Error("no key has moved")
	}
}
