//go:build integration

package cluster

import (
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Three nodes are upgraded under payments, restored, rolled back in quarantine, upgraded again, resumed, and rolled back.
func TestUpgradeAndRollbackAroundAQuarantine(t *testing.T) {
	t.Parallel()
	old, places := insteadOfOurs(harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/server")), harness.Loopback(t)
	for i := range places {
		places[i].Run = old
	}
	c := harness.NewClusterOn(t, nil, places) // that server knows only the machine's clock
	var paid []string
	pay := func(key string) {
		c.Want(`["acquired"]`, "IDEM", key, "BEGIN", "f", "o", "3600000")
		c.Want("1", "IDEM", key, "COMPLETE", "f", "o", "receipt")
		paid = append(paid, key)
	}
	roll := func(run []string, led func(*harness.ClusterNode)) {
		for _, n := range c.Nodes {
			n.Stop(syscall.SIGTERM)
			n.Run = run
			n.Launch()
			n.AwaitKey("written")
			c.AwaitAll()
			n.Lead()
			c.AwaitAll()
			led(n)
			for _, key := range paid {
				c.Want(`["completed" "receipt"]`, "IDEM", key, "BEGIN", "f", "retry", "3600000")
			}
		}
	}
	pay("old")
	roll(nil, func(n *harness.ClusterNode) { pay("upgraded " + n.String()) })

	dest := t.TempDir()
	harness.MustRun(t, "backup", c.Leader().Dir, dest)
	for _, n := range c.Nodes {
		n.Wipe()
	}
	harness.MustRun(t, "restore", dest, "--dir", c.Nodes[0].Dir)
	c.Launch().AwaitAll()
	for _, n := range c.Nodes {
		n.AwaitLog("is in quarantine")
	}
	tool := harness.OperatorAt(t, "redis+sentinel://"+strings.Join(c.Addrs(), ","))
	status := tool
	status.Tool = "cluster"
	harness.WantEqual(t, 3, strings.Count(status.Want(0, "One more node may stop", "status", "--wait", "1m"), "in quarantine"))

	roll(old, func(n *harness.ClusterNode) {
		n.Save()
		harness.WantEqual(t, true, refusesOperations(t, c.Ask, "k"))
	})
	roll(nil, func(*harness.ClusterNode) { harness.WantEqual(t, true, refusesOperations(t, c.Ask, "k")) })
	tool.Want(0, "Resumed", "resume")
	pay("resumed")
	roll(old, func(n *harness.ClusterNode) { pay("rolled back " + n.String()) })
	roll(nil, func(n *harness.ClusterNode) { pay("upgraded again " + n.String()) })
}
