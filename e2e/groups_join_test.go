package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// awaitRefusal waits until a group that wants to join names the cause. It serves nothing meanwhile.
func (c *cluster) awaitRefusal(cause string) {
	c.t.Helper()
	var problems []string
	defer func() { c.t.Logf("its problems: %q", problems) }()
	waitFor(c.t, func() bool {
		problems = c.report().Problems
		return strings.Contains(strings.Join(problems, "\n"), cause)
	}, "the group does not say: "+cause)
	c.leader().awaitLog(cause)
	if got := c.ask("SET", "k", "2"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		c.t.Errorf("a group that has not joined answers %s", got)
	}
}

// staysAlone checks that a refused join has changed nothing in the group that was asked.
func (c *cluster) staysAlone() {
	c.t.Helper()
	c.want("+OK", "SET", "k", "1")
	if info := c.leader().text("CLUSTER", "INFO"); strings.Contains(info, "cluster_groups") {
		c.t.Errorf("the group has a map of slots: %s", info)
	}
}

func TestJoinsThatAreRefused(t *testing.T) {
	t.Parallel()
	for cause, first := range map[string][]string{
		"cluster-secret is not the same": {"--cluster-secret", "another one"},
		"has leader-port":                {"--leader-port", testserver.FreePort(t)},
		"has cluster-enabled no":         {"--cluster-enabled", "no"},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			g := &groups{t: t, clock: pace.New(t)}
			g.all = append(g.all, g.place(1, first...).launch())
			g.place(1).launch().awaitRefusal(cause)
			g.all[0].staysAlone()
		})
	}
	t.Run("with keys", func(t *testing.T) {
		t.Parallel()
		g, other := newGroups(t, []int{1}), newGroups(t, []int{1}).all[0]
		other.want("+OK", "SET", "k", "own")
		other.kill()
		alone := other.args
		other.args = g.place(0).args
		other.launch().awaitRefusal("keys")
		g.all[0].staysAlone()
		other.kill()
		other.args = alone
		other.launch().want(`"own"`, "GET", "k")
	})
}

func TestLeaderPortAfterAJoinIsWarnedOf(t *testing.T) {
	t.Parallel()
	n := newGroups(t, []int{1, 1}).all[0].nodes[0]
	n.kill()
	n.args = []string{"--leader-port", testserver.FreePort(t)}
	n.launch()
	n.awaitLog("clients of leader-port and tls-leader-port reach only its keys")
}

// serverOfRelease builds the server of a release from the commit that CHANGELOG.md names.
func serverOfRelease(t *testing.T, name string) (bin string) {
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
	if err := testserver.Build(tree, bin, "./cmd/server"); err != nil {
		t.Fatal(err)
	}
	return bin
}

// A cluster of v0.4 can grow as soon as its last node is upgraded, and not before.
func TestClusterOfAReleaseIsUpgradedAndGrows(t *testing.T) {
	t.Parallel()
	older := []string{"sh", "-c", `shift; exec "$0" "$@"`, serverOfRelease(t, "v0.4")}
	g := &groups{t: t} // that server knows only the machine's clock
	first := g.place(3)
	for _, n := range first.nodes {
		n.run = older
	}
	g.all = append(g.all, first.launch())
	first.awaitAll()
	const keys = 20
	for i := range keys {
		first.want("+OK", "SET", strconv.Itoa(i), "old")
	}
	joiner := g.place(1).launch()
	for _, n := range first.nodes {
		joiner.awaitRefusal("version of Hapax without groups")
		first.staysAlone()
		n.stop(syscall.SIGTERM)
		n.run = nil
		n.launch()
		first.awaitAll()
		n.lead()
	}
	g.all = append(g.all, joiner)
	g.awaitAll()
	g.spread()
	for i := range keys {
		if got := g.ask(strconv.Itoa(i), "GET", strconv.Itoa(i)); got != `"old"` {
			t.Errorf("key %d: %s", i, got)
		}
	}
	if joiner.report().Keys == 0 {
		t.Error("no key has moved")
	}
}
