package cluster

import (
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestJoinsThatAreRefused(t *testing.T) {
	t.Parallel()
	for cause, first := range map[string][]string{
		"cluster-secret is not the same": {"--cluster-secret", "another one"},
		"has leader-port":                {"--leader-port", testserver.FreePort(t)},
		"has no cluster-join":            nil,
		"has cluster-enabled no":         {"--cluster-enabled", "no"},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			g := &harness.Groups{T: t, Clock: pace.New(t)}
			g.All = append(g.All, g.Place(1, first...).Launch())
			g.Place(1).Launch().AwaitRefusal(cause)
			g.All[0].StaysAlone()
		})
	}
	t.Run("with keys", func(t *testing.T) {
		t.Parallel()
		g, other := harness.NewGroups(t, []int{1}), harness.NewGroups(t, []int{1}).All[0]
		other.Want("+OK", "SET", "k", "own")
		other.Kill()
		alone := other.Args
		other.Args = g.Place(0).Args
		other.Launch().AwaitRefusal("keys")
		g.All[0].StaysAlone()
		other.Kill()
		other.Args = alone
		other.Launch().Want(`"own"`, "GET", "k")
	})
}

func TestTheToolsWarnOfAGroupWithoutClusterJoin(t *testing.T) {
	t.Parallel()
	const warning = "has a node without cluster-join"
	g := harness.NewGroups(t, []int{3})
	first := g.All[0]
	wantWarnings := func(n int, args ...string) {
		t.Helper()
		harness.WantEqual(t, n, strings.Count(g.Tool().Want(0, "", args...), warning))
	}
	wantWarnings(0, "check") // one group needs none

	second := g.Add(1)
	wantAll := func(n int) {
		t.Helper()
		g.AwaitGood()
		wantWarnings(n, "check")
		wantWarnings(n, "status")
		wantWarnings(n, "forget", second.ID(), "--dry-run")
	}
	wantAll(0)
	first.DropJoin()
	first.Kill()
	first.Launch()
	g.AwaitAll()
	wantAll(1)

	g.NameAll()
	for i, n := range first.Nodes {
		n.Kill()
		n.Launch()
		g.AwaitAll()
		if i == 1 { // only a follower lacks it
			n.Lead()
			first.AwaitDifferences("cluster-join")
			wantAll(1)
		}
	}
	first.AwaitDifferences("")
	wantAll(0)
}

func TestLeaderPortAfterAJoinIsWarnedOf(t *testing.T) {
	t.Parallel()
	n := harness.NewGroups(t, []int{1, 1}).All[0].Nodes[0]
	n.Kill()
	n.C.DropJoin() // with cluster-join, leader-port is an error
	n.Args = []string{"--leader-port", testserver.FreePort(t)}
	n.Launch()
	n.AwaitLog("clients of leader-port and tls-leader-port reach only its keys")
}
