package harness

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/app/clusterops"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// Groups is a cluster with several groups of real processes, all on one clock. Each group is a cluster of the
// other tests, so its nodes can be killed, launched and made to lead in the same way.
type Groups struct {
	T     *testing.T
	Clock *pace.Clock // nil for the machine's
	Args  []string    // of all nodes
	All   []*Cluster  // in the order in which they were added
}

// NewGroups starts groups with these numbers of nodes, and returns when all know each other. The first has all slots.
func NewGroups(t *testing.T, sizes []int, args ...string) *Groups {
	t.Helper()
	g := &Groups{T: t, Clock: pace.New(t), Args: args}
	for _, size := range sizes {
		g.All = append(g.All, g.Place(size))
	}
	return g.Launch()
}

// Launch starts the groups in All as a new cluster, and returns when all know each other.
func (g *Groups) Launch() *Groups {
	g.T.Helper()
	if len(g.All) > 1 {
		g.All[0].name(g.All...)
	}
	for _, c := range g.All {
		c.Launch()
	}
	g.AwaitAll()
	return g
}

// Place returns a group that does not run yet, and is not in all. It joins the first one, if there is one.
func (g *Groups) Place(size int, args ...string) *Cluster {
	g.T.Helper()
	c := &Cluster{T: g.T, Clock: g.Clock, group: true, Args: slices.Concat([]string{"--cluster-enabled", "yes"}, g.Args, args)}
	if len(g.All) > 0 {
		c.Args = append(c.Args, "--cluster-join", g.All[0].list())
	}
	for range size {
		p := onLoopback(g.T)
		p.Dir = g.T.TempDir()
		c.Nodes = append(c.Nodes, &ClusterNode{C: c, Place: p})
	}
	return c
}

// NameAll gives all groups a cluster-join that names them all, from their next launch on.
func (g *Groups) NameAll() {
	for _, c := range g.All {
		c.name(g.All...)
	}
}

// name gives c a cluster-join with these groups, from its next launch on.
func (c *Cluster) name(groups ...*Cluster) {
	var lists []string
	for _, named := range groups {
		lists = append(lists, named.list())
	}
	c.Args = append(c.Args, "--cluster-join", strings.Join(lists, ","))
}

// DropJoin removes cluster-join, from the next launch on.
func (c *Cluster) DropJoin() { c.name() }

// Add starts a further group, and returns when all know it. It has no slots.
func (g *Groups) Add(size int, args ...string) *Cluster {
	g.T.Helper()
	return g.Join(g.Expect(size, args...))
}

// Expect is the first half of Add. It restarts a lone group, which admits no other without cluster-join. That group then
// serves only if it has keys.
func (g *Groups) Expect(size int, args ...string) *Cluster {
	g.T.Helper()
	c := g.Place(size, args...)
	if len(g.All) == 1 {
		first := g.All[0]
		first.name(first, c)
		first.Kill()
		first.Launch().AwaitAll()
	}
	return c
}

// Join is the second half of Add.
func (g *Groups) Join(c *Cluster) *Cluster {
	g.T.Helper()
	g.All = append(g.All, c.Launch())
	g.AwaitAll()
	return c
}

// Launch starts all nodes and does not wait for them.
func (c *Cluster) Launch() *Cluster {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.Launch()
	}
	return c
}

func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// leadsGroup is leads for a node that may have no slots.
func leadsGroup(c net.Conn) bool {
	return strings.Contains(textOn(c, "INFO", "hapax"), "cluster_leads:1")
}

// WaitForWork has its time limit on the groups' clock, so a stall of the machine does not use it up.
func (g *Groups) WaitForWork(steps func() int64, happened func() bool, complaint string) {
	g.T.Helper()
	waitOn(g.T, g.Clock, steps, happened, complaint)
}

// AwaitAll waits until all nodes vote, and all tell clients the same about all of them. All must run.
func (g *Groups) AwaitAll() {
	g.T.Helper()
	for _, c := range g.All {
		c.AwaitAll()
	}
	nodes := g.Nodes()
	g.WaitForWork(noSteps, func() bool {
		slots := nodes[0].Ask("CLUSTER", "SLOTS")
		return !slices.ContainsFunc(nodes, func(n *ClusterNode) bool {
			lines := n.Text("CLUSTER", "NODES")
			return n.Ask("CLUSTER", "SLOTS") != slots || strings.Count(lines, " connected") != len(nodes) ||
				!strings.Contains(n.Text("CLUSTER", "INFO"), "cluster_slots_ok:16384")
		})
	}, "the nodes do not agree on the groups")
}

func (g *Groups) Nodes() (all []*ClusterNode) {
	for _, c := range g.All {
		all = append(all, c.Nodes...)
	}
	return all
}

// Text returns a reply that is a string as it is, or "".
func (n *ClusterNode) Text(args ...string) string {
	c, err := n.Dial()
	if err != nil {
		return ""
	}
	defer c.Close()
	return textOn(c, args...)
}

func textOn(c net.Conn, args ...string) string {
	c.SetDeadline(time.Now().Add(WireTimeout))
	if _, err := c.Write(Encode(args...)); err != nil {
		return ""
	}
	r, _ := transcript.ReadReply(bufio.NewReader(c))
	return string(r.Text)
}

// Report returns what the leader replies to CLUSTER GROUPS.
func (c *Cluster) Report() (r slotmap.Report) {
	c.T.Helper()
	c.waitFor(func() bool {
		r = slotmap.Report{}
		return json.Unmarshal([]byte(c.Leader().Text("CLUSTER", "GROUPS")), &r) == nil && r.Leads
	}, "no leader describes the group")
	return r
}

// ID returns the id of a group that has joined.
func (c *Cluster) ID() string { return c.Report().State.Self.String() }

// Owner waits until a group holds the slot.
func (g *Groups) Owner(slot int) (owner *Cluster, held slotmap.Range) {
	g.T.Helper()
	g.WaitForWork(noSteps, func() bool {
		for _, c := range g.All {
			r := c.Report()
			for _, held = range r.State.Runs.Held() {
				if owner = c; !r.Joining && held.Has(slot) {
					return true
				}
			}
		}
		return false
	}, "no group holds slot "+strconv.Itoa(slot))
	return owner, held
}

// Move gives the slots from first to last to a group, whoever has them. It repeats what may be repeated, so leaders
// may fail meanwhile, as long as each group gets one again.
func (g *Groups) Move(first, last int, to *Cluster) {
	g.T.Helper()
	var reply string
	defer func() {
		if first <= last {
			g.T.Logf("the last reply to CLUSTER MOVESLOTS: %s", reply)
		}
	}()
	var batch clusterops.Batch // as hapax cluster has it
	halved := 0
	g.WaitForWork(func() int64 { return int64(first + halved) }, func() bool {
		from, held := g.Owner(first)
		if from == to {
			first = held.Last + 1
			return first > last
		}
		slots := batch.Of(slotmap.Range{First: first, Last: min(last, held.Last)})
		reply = from.Ask("CLUSTER", "MOVESLOTS", strconv.Itoa(slots.First), strconv.Itoa(slots.Last), to.ID())
		if strings.HasPrefix(reply, "-ERR") {
			g.T.Fatal("a move is refused")
		}
		if !strings.HasPrefix(reply, "-") {
			batch.Succeeded()
		} else if batch.Failed(slots, reply) {
			halved++
		}
		return false
	}, "the slots do not move")
}

// Spread gives each group an equal range of the slots, in their order, and waits until all nodes know that.
func (g *Groups) Spread() *Groups {
	g.T.Helper()
	for i, c := range g.All {
		g.Move(i*slotmap.Slots/len(g.All), (i+1)*slotmap.Slots/len(g.All)-1, c)
	}
	g.AwaitAll()
	return g
}

// Ask sends a request to the leader of the group that holds the slot of key.
func (g *Groups) Ask(key string, args ...string) string {
	g.T.Helper()
	owner, _ := g.Owner(SlotOf(key))
	return owner.Ask(args...)
}

func SlotOf(key string) int { return int(slot.Of([]byte(key))) }

// AwaitRefusal waits until a group that wants to join names the cause. It serves nothing meanwhile.
func (c *Cluster) AwaitRefusal(cause string) {
	c.T.Helper()
	var problems []string
	defer func() { c.T.Logf("its problems: %q", problems) }()
	c.waitFor(func() bool {
		problems = c.Report().Problems
		return strings.Contains(strings.Join(problems, "\n"), cause)
	}, "the group does not say: "+cause)
	c.Leader().AwaitLog(cause)
	if got := c.Ask("SET", "k", "2"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		c.T.Errorf("a group that has not joined answers %s", got)
	}
}

// StaysAlone checks that a refused join has changed nothing in the group that was asked.
func (c *Cluster) StaysAlone() {
	c.T.Helper()
	c.Want("+OK", "SET", "k", "1")
	if info := c.Leader().Text("CLUSTER", "INFO"); strings.Contains(info, "cluster_groups") {
		c.T.Errorf("the group has a map of slots: %s", info)
	}
}

// Tool returns hapax cluster, with the addresses of all nodes.
func (g *Groups) Tool() Operator {
	o := OperatorAt(g.T, g.URL())
	o.Tool = "cluster"
	return o
}

func (g *Groups) URL() string {
	var addrs []string
	for _, c := range g.All {
		addrs = append(addrs, c.Addrs()...)
	}
	return "redis+cluster://" + strings.Join(addrs, ",")
}

// AwaitGood waits until the groups have noticed each other after a restart.
func (g *Groups) AwaitGood() {
	g.T.Helper()
	var out []byte
	defer func() {
		if g.T.Failed() {
			g.T.Logf("hapax cluster check:\n%s", out)
		}
	}()
	g.WaitForWork(noSteps, func() bool {
		var err error
		out, err = g.Tool().Command("check").CombinedOutput()
		return err == nil
	}, "the cluster has problems")
}

func (g *Groups) Want(reply string, args ...string) {
	g.T.Helper()
	if got := g.Ask(args[1], args...); got != reply {
		g.T.Fatalf("%q: got %s, want %s", args, got, reply)
	}
}

// KeyIn returns a key whose slot is in the range.
func KeyIn(first, last int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); (slotmap.Range{First: first, Last: last}).Has(SlotOf(key)) {
			return key
		}
	}
}
