package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

func TestFirstGroupLosesItsDataAndHasOnlyAnEarlyBackup(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1}, "--cluster-node-timeout", "500")
	first, backup, stays, moves := g.All[0], t.TempDir(), harness.KeyIn(0, 8191), harness.KeyIn(8192, 16383)
	first.Want("+OK", "SET", stays, "early")
	harness.MustRun(t, "backup", "--allow-stale", first.Nodes[0].Dir, backup)

	t.Log("it gets the list of all groups, and goes on serving")
	second := g.Place(1)
	g.All = append(g.All, second)
	g.NameAll()
	first.Kill()
	first.Launch().Want(`"early"`, "GET", stays)
	second.Launch()
	g.AwaitAll()
	g.Spread().Want("+OK", "SET", moves, "late")

	t.Log("it comes back empty, and then restored, while the other group is down")
	second.Kill()
	first.Nodes[0].Wipe()
	first.Launch().AwaitRefusal("until all groups in cluster-join have answered")
	first.Nodes[0].Wipe()
	harness.MustRun(t, "restore", backup, "--dir", first.Nodes[0].Dir)
	first.Launch().AwaitRefusal("until all groups in cluster-join have answered")
	second.Launch()
	g.AwaitGood()
	g.Want(`"early"`, "GET", stays)
	g.Want(`"late"`, "GET", moves)
}

func TestDrillOfGroups(t *testing.T) {
	t.Parallel()
	twoGroups := func() *harness.Groups {
		g := &harness.Groups{T: t, Clock: pace.New(t), Args: []string{"--cluster-node-timeout", "500"}}
		g.All = []*harness.Cluster{g.Place(1), g.Place(1)}
		g.NameAll()
		return g
	}
	production, drill, low, high := twoGroups(), twoGroups(), harness.KeyIn(0, 8191), harness.KeyIn(8192, 16383)
	a, b, backup := production.All[0].Launch(), production.All[1].Launch(), t.TempDir()
	production.AwaitAll()
	production.Spread().Want("+OK", "SET", low, "real")
	production.Want("+OK", "SET", high, "real")
	harness.MustRun(t, "backup", "--allow-stale", a.Nodes[0].Dir, backup)
	b.Nodes[0].Save()
	for i, from := range []string{backup, slices.Max(harness.FilesIn(t, b.Nodes[0].Dir, "snapshot/*.hsnap"))} {
		harness.MustRun(t, "restore", from, "--dir", drill.All[i].Nodes[0].Dir, "--drill")
	}

	a.Kill()
	lone := drill.All[0].Launch()
	harness.WaitFor(t, func() bool { return lone.Ask("GET", low) == `"real"` }, "a lone drill does not serve its slots")
	if got := lone.Ask("GET", high); !strings.Contains(got, "This is a drill") {
		t.Errorf("for a key of another group, a lone drill replies %s", got)
	}
	(&harness.Groups{T: t, All: drill.All[:1]}).Tool().Want(1, "not in this drill", "check")
	drill.All[1].Launch()
	drill.AwaitGood()
	drill.Tool().Want(0, "Moved 8192", "drain", lone.Addrs()[0], "--yes")
	drill.Want("+OK", "SET", low, "drill")

	a.Launch()
	production.AwaitGood()
	a.Want(`"real"`, "GET", low)
}

func TestDrainGoesOnPastDamagedRecords(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}, harness.EveryRecordOnDisk...)
	source, keys := g.All[0], []string{harness.KeyIn(0, 99), harness.KeyIn(8192, 16383)}
	for _, key := range keys {
		token := strings.Split(source.Ask("DEDUP", key, "CLAIM", "600000"), `"`)[3]
		source.Want("1", "DEDUP", key, "ACCEPT", token, "RESULT", "paid")
	}
	source.Nodes[0].SealResults(2)
	source.Kill() // so that no cache has the records
	source.Nodes[0].FlipResults()
	source.Launch()
	g.AwaitGood()
	drain := []string{"drain", source.Addrs()[0], "--yes"}
	g.Tool().Want(1, "A result file is damaged", drain...)
	harness.WantEqual(t, fmt.Sprint([]int{harness.SlotOf(keys[0]), harness.SlotOf(keys[1])}), fmt.Sprint(source.Report().State.Runs.Held()))
	for _, key := range keys {
		source.Want("1", "DEDUP", key, "ERASE")
	}
	g.Tool().Want(0, "Moved 2 of 2 slots", drain...)
}

// Without cluster-join, only the calls of the second group keep the empty first one from serving all slots.
func TestForgetNoticesThatAnEmptiedGroupRuns(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}, "--cluster-node-timeout", "500")
	first, second, key := g.All[0], g.All[1], harness.KeyIn(8192, 16383)
	g.Spread().Want("+OK", "SET", key, "paid")
	first.Nodes[0].Wipe()
	first.DropJoin()
	first.Launch().AwaitRefusal("expects a group of its cluster here")
	tool, forget := (&harness.Groups{T: t, All: g.All[1:]}).Tool(), []string{"forget", first.Addrs()[0], "--lose-slots", "--yes"}
	tool.Want(4, "is still running", forget...)

	t.Log("with cluster-join it may run, and becomes a new group")
	first.Nodes[0].Wipe()
	g.NameAll()
	first.Launch().AwaitRefusal("hapax cluster forget")
	tool.Want(0, "CAN RUN AGAIN", forget...)
	g.AwaitGood()
	second.Want(`"paid"`, "GET", key)

	t.Log("the retry of a lost operation waits for the operator")
	lost := harness.KeyIn(0, 8191)
	harness.WantEqual(t, true, refusesOperations(t, second.Ask, lost))
	harness.OperatorAt(t, "redis://"+second.Addrs()[0]).Want(0, "Resumed", "resume")
	harness.WantEqual(t, false, refusesOperations(t, second.Ask, lost))
}
