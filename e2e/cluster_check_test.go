package e2e

import "testing"

// No client asks for the damaged record.
func TestBackgroundCheckRepairsANode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "--results-on-disk-after", "0", "--results-check-period", "1")
	n := c.leader()
	acceptPersonal(dial(t, n.server), "k", "Mustermann")
	n.sealResults(1)
	n.flipResults()
	n.awaitLog("This node has replaced its damaged result files")
}
