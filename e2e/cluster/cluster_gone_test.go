package cluster

import (
	"os"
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
