package cluster

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestANodeWithoutItsDirectoryExitsAndJoinsAgain(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Want("+OK", "SET", "paid", "1")
	n := c.Leader()
	if err := os.Rename(n.Dir, t.TempDir()+"/away"); err != nil {
		t.Fatal(err)
	}
	harness.WantEqual(t, 1, n.Wait())
	harness.WantText(t, "the log", n.Log.String(), "was removed or replaced", "start this node with an empty one")
	if err := os.Mkdir(n.Dir, 0o750); err != nil { // the node has not created it
		t.Fatal(err)
	}
	n.Launch()
	n.AwaitKey("paid")
}

// empty is rm -r DIR/* in one step, and returns when the node has noticed it.
func empty(t *testing.T, n *harness.ClusterNode) {
	t.Helper()
	if err := errors.Join(os.Rename(n.Dir, n.Dir+"-old"), os.Mkdir(n.Dir, 0o750)); err != nil {
		t.Fatal(err)
	}
	n.AwaitLog("was removed or replaced")
	if err := os.RemoveAll(n.Dir + "-old"); err != nil {
		t.Fatal(err)
	}
}

func TestAGroupsOnlyMemberComesBackWithItsSlots(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}, "--cluster-node-timeout", "500")
	first, second, slot := g.All[0], g.All[1], harness.SlotOf("order")
	g.Move(slot, slot, second)
	g.Want(`["acquired"]`, "IDEM", "order", "BEGIN", "f", "o", "3600000")
	g.Want("1", "IDEM", "order", "COMPLETE", "f", "o", "receipt")
	n := second.Nodes[0]
	empty(t, n)
	harness.WantText(t, "a move", second.Ask("CLUSTER", "MOVESLOTS", fmt.Sprint(slot), fmt.Sprint(slot), first.ID()), "moves no slots")
	harness.WantEqual(t, 0, n.Stop(syscall.SIGTERM))

	n.Launch() // as a supervisor does
	harness.WantEqual(t, 1, n.Wait())
	if err := os.Rename(n.Dir, n.Dir+"-rescue"); err != nil {
		t.Fatal(err)
	}
	if code, out := harness.Hapax(t, nil, "restore", n.Dir+"-rescue/rescue.hsnap", "--dir", n.Dir, "--resume"); code != 0 {
		t.Fatal(out)
	}
	n.Launch()
	n.AwaitLog("This one serves 1 slots")
	g.AwaitGood()
	g.Want(`["completed" "receipt"]`, "IDEM", "order", "BEGIN", "f", "retry", "60000")
}

func TestAnOnlyMemberWithoutItsDirectoryAdmitsNobody(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1}, "--cluster-node-timeout", "500")
	c := g.All[0]
	founder := c.Nodes[0]
	if err := os.Rename(founder.Dir, founder.Dir+"-away"); err != nil {
		t.Fatal(err)
	}
	founder.AwaitLog("was removed or replaced")
	group := g.Place(1).Launch()
	group.AwaitRefusal("the data directory was removed or replaced")
	group.Kill()
	for _, n := range g.Place(2).Nodes {
		n.C, c.Nodes = c, append(c.Nodes, n)
	}
	for _, n := range c.Nodes[1:] {
		n.Launch()
	}
	c.Nodes[1].AwaitLog("takes this node in: the data directory was removed or replaced")

	if err := os.Rename(founder.Dir+"-away", founder.Dir); err != nil {
		t.Fatal(err)
	}
	c.AwaitAll()
	empty(t, founder) // its cluster-nodes still names only itself
	harness.WantEqual(t, 1, founder.Wait())
}
