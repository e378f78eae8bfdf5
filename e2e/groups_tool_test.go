package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// tool returns hapax cluster, with the addresses of all nodes.
func (g *groups) tool() operator {
	o := operatorAt(g.t, g.url())
	o.tool = "cluster"
	return o
}

func (g *groups) url() string {
	var addrs []string
	for _, c := range g.all {
		addrs = append(addrs, c.addrs()...)
	}
	return "redis+cluster://" + strings.Join(addrs, ",")
}

// awaitGood waits until the groups have noticed each other after a restart.
func (g *groups) awaitGood() {
	g.t.Helper()
	var out []byte
	defer func() {
		if g.t.Failed() {
			g.t.Logf("hapax cluster check:\n%s", out)
		}
	}()
	waitFor(g.t, func() bool {
		var err error
		out, err = g.tool().command("check").CombinedOutput()
		return err == nil
	}, "the cluster has problems")
}

// groupsExample returns the arguments of each line of the n-th example of groups.md that begins with a command.
func groupsExample(t *testing.T, n int, command string, replacements ...string) (lines [][]string) {
	t.Helper()
	for line := range strings.Lines(guideBlock(t, "../operating/groups.md", "sh", n, replacements...)) {
		line, _, _ = strings.Cut(line, "#")
		if args, found := strings.CutPrefix(line, command); found {
			lines = append(lines, strings.Fields(args))
		}
	}
	if lines == nil {
		t.Fatalf("example %d of groups.md has no %q", n, command)
	}
	return lines
}

// keyIn returns a key whose slot is in the range.
func keyIn(first, last int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); (slotmap.Range{First: first, Last: last}).Has(slotOf(key)) {
			return key
		}
	}
}

func (g *groups) want(reply string, args ...string) {
	g.t.Helper()
	if got := g.ask(args[1], args...); got != reply {
		g.t.Fatalf("%q: got %s, want %s", args, got, reply)
	}
}

func TestGroupsGrowAndShrinkAsThePageSays(t *testing.T) {
	t.Parallel()
	g := newGroups(t, []int{1}, append([]string{"--user", "mover", "on", ">secret"}, moverRules(t)...)...)
	first, tool, keys := g.all[0], g.tool(), []string{keyIn(0, 99), keyIn(100, 8191), keyIn(8192, 16383)}
	for _, key := range keys {
		g.want("+OK", "SET", key, key)
	}
	first.want(`"pay"`, "FUNCTION", "LOAD", "#!lua name=pay\nredis.register_function('one', function() return 1 end)")
	tool.want(0, "spread evenly over 1 group", "rebalance")
	tool.want(4, "no other group", "drain", first.addrs()[0], "--yes")

	stranger := g.place(1, "--cluster-secret", "another one").launch()
	waitFor(t, func() bool { return len(stranger.report().Problems) > 0 }, "a group with another secret has no problem")
	tool.want(3, "cluster-secret", "status", stranger.addrs()[0])
	stranger.kill()

	unlike := g.add(1, "--idem-protect", "yes")
	tool.want(4, "idem-protect", "rebalance", "--dry-run")
	tool.want(1, "idem-protect", "check")
	tool.want(0, "Stop these nodes", "forget", unlike.id(), "--yes")
	unlike.kill()
	g.all = g.all[:1]

	second := g.add(1)
	d := second.addrs()[0]
	tool.want(2, "--yes", "rebalance")
	tool.want(0, "all programs a cluster client", "rebalance", "--dry-run")
	tool.env = []string{"HAPAX_STORE=redis+cluster://mover:secret@" + first.addrs()[0]}
	says := []string{"1 of 1", "It gets those of group", "Moved 8192 of 8192 slots", "Moved 100 of 100 slots", "good: 2 groups"}
	for i, args := range groupsExample(t, 1, "hapax cluster", "d:6379", d) {
		tool.want(0, says[i], args...)
	}
	var status struct{ Groups []struct{ Slots, Keys int } }
	tool.json(&status, "status")
	if got := fmt.Sprint(status.Groups); got != "[{8292 2} {8092 1}]" {
		t.Errorf("the slots and keys of the groups are %s", got)
	}
	second.want("1", "FCALL", "one", "1", keys[0])

	tool.want(4, "hapax cluster drain", "forget", d, "--yes", "--lose-slots")
	shrink := groupsExample(t, 2, "hapax cluster", "d:6379", d)
	tool.want(0, "hapax cluster forget "+second.id(), shrink[0]...)
	tool.want(0, "If you have drained it", "rebalance", "--dry-run")
	tool.want(0, "Stop these nodes", shrink[1]...)
	tool.want(0, "was forgotten before", shrink[1]...)
	tool.want(3, "was forgotten", "move", "0", "--to", d, "--yes")
	second.kill()
	g.all = g.all[:1]
	tool.want(0, "good: 1 group,", "check")
	for _, key := range keys {
		g.want(`"`+key+`"`, "GET", key)
	}
}

// moverRules returns the permissions that the page names.
func moverRules(t *testing.T) []string {
	page, err := os.ReadFile("../docs/operating/groups.md")
	_, rules, found := strings.Cut(string(page), "Its user needs `")
	if !found {
		t.Fatalf("groups.md names no permissions: %v", err)
	}
	rules, _, _ = strings.Cut(rules, "`")
	return strings.Fields(rules)
}

// The nodes have the machine's clock, because a backup compares it with the time in their logs.
func TestGroupsAreRestoredAfterMoves(t *testing.T) {
	t.Parallel()
	g := &groups{t: t, args: []string{"--cluster-node-timeout", "500"}}
	a, b := g.add(1), g.add(1)
	tool, atB := g.tool(), b.addrs()[0]
	moved, stays, ofB := keyIn(0, 99), keyIn(100, 8191), keyIn(8192, 16383)
	backUp := func(c *cluster) string {
		dest := t.TempDir()
		mustRun(t, "backup", c.nodes[0].dir, dest)
		return dest
	}
	restore := func(c *cluster, dest string) {
		c.nodes[0].wipe()
		mustRun(t, "restore", dest, "--dir", c.nodes[0].dir)
	}
	checkSet := func(ofA, ofB string) (code int, output string) {
		return hapax(t, nil, groupsExample(t, 3, "hapax server", "/backup/first", ofA, "/backup/second", ofB)[0]...)
	}
	tool.want(0, "Back up all groups now", "rebalance", "--yes")
	for _, key := range []string{moved, stays, ofB} {
		g.want("+OK", "SET", key, "early")
	}
	earlyA, earlyB := backUp(a), backUp(b)
	tool.want(0, "Moved 100", "move", "0-99", "--to", atB, "--yes")
	g.want("+OK", "SET", moved, "late")
	waitFor(t, func() bool { return a.report().Leftovers == 0 }, "the source keeps its leftovers")
	lateA := backUp(a)
	if code, out := checkSet(earlyA, earlyB); code != 0 {
		t.Errorf("backups from before the move: %s", out)
	}
	if code, out := checkSet(lateA, earlyB); code != 1 || !strings.Contains(out, "0-99") {
		t.Errorf("a set of backups that lacks slots: %s", out)
	}

	t.Log("one group is restored, and yields the slots that it has given away")
	restore(a, earlyA)
	a.launch()
	g.awaitGood()
	g.want(`"late"`, "GET", moved)
	g.want(`"early"`, "GET", stays)

	t.Log("all groups are restored, and the first one waits for the other")
	restore(a, earlyA)
	restore(b, earlyB)
	a.launch().report()
	tool.want(1, "was restored", "check")
	if got := a.ask("GET", stays); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		t.Errorf("a restored group that is alone replies %s", got)
	}
	b.launch()
	g.awaitGood()
	g.want(`"early"`, "GET", moved)

	t.Log("the backups do not fit together")
	restore(a, lateA)
	restore(b, earlyB)
	a.launch()
	b.launch()
	waitFor(t, func() bool { return !a.report().State.Restored && !b.report().State.Restored }, "the restored groups do not meet")
	tool.want(1, "no group has slots 0-99", "check")
	tool.want(0, "CAN RUN AGAIN", "forget", "--lose-slots", "--yes")
	g.awaitGood()
	g.want("nil", "GET", moved)
	g.want(`"early"`, "GET", ofB)

	t.Log("a group is lost for ever")
	b.nodes[0].wipe()
	tool.want(0, "CAN RUN AGAIN", "forget", atB, "--lose-slots", "--yes")
	g.all = g.all[:1]
	g.awaitGood()
	g.want("nil", "GET", ofB)
	g.want(`"early"`, "GET", stays)
}
