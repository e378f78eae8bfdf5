//go:build integration

package cluster

import (
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestTheSecretChangesBesideANodeOfARelease(t *testing.T) {
	t.Parallel()
	places := harness.Loopback(t)
	places[0].Run = insteadOfOurs(harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/server"))
	alike := append([]string{"--idem-protect", "no"}, withApp...)
	c := harness.NewClusterOn(t, nil, places, alike...) // that server knows only the machine's clock
	restart := func(n *harness.ClusterNode, args ...string) {
		n.Stop(syscall.SIGTERM)
		n.Args = args
		n.Launch()
		n.AwaitKey("written")
		c.AwaitAll()
		n.Lead()
		c.AwaitAll()
		c.AwaitDifferences("")
	}
	for _, n := range c.Nodes[1:] {
		restart(n, "--cluster-second-secret", "new")
	}
	for _, n := range c.Nodes {
		restart(n, "--cluster-secret", "new")
	}
	for _, n := range c.Nodes[1:] {
		harness.WantEqual(t, false, strings.Contains(n.Log.String(), "cluster-secret is not the same"))
	}
}
