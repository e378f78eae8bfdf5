package e2e

import (
	"bufio"
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// groups is a cluster with several groups of real processes, all on one clock. Each group is a cluster of the
// other tests, so its nodes can be killed, launched and made to lead in the same way.
type groups struct {
	t     *testing.T
	clock *pace.Clock // nil for the machine's
	args  []string    // of all nodes
	all   []*cluster  // in the order in which they were added
}

// newGroups starts groups with these numbers of nodes, and returns when all know each other. The first has all slots.
func newGroups(t *testing.T, sizes []int, args ...string) *groups {
	t.Helper()
	g := &groups{t: t, clock: pace.New(t), args: args}
	for _, size := range sizes {
		g.all = append(g.all, g.place(size).launch())
	}
	g.awaitAll()
	return g
}

// place returns a group that does not run yet, and is not in all. It joins the first one, if there is one.
func (g *groups) place(size int, args ...string) *cluster {
	g.t.Helper()
	c := &cluster{t: g.t, clock: g.clock, group: true, args: slices.Concat([]string{"--cluster-enabled", "yes"}, g.args, args)}
	if len(g.all) > 0 {
		c.args = append(c.args, "--cluster-join", g.all[0].list())
	}
	for range size {
		p := onLoopback(g.t)
		p.dir = g.t.TempDir()
		c.nodes = append(c.nodes, &clusterNode{c: c, place: p})
	}
	return c
}

// add starts a further group, and returns when all know it. It has no slots.
func (g *groups) add(size int, args ...string) *cluster {
	g.t.Helper()
	c := g.place(size, args...).launch()
	g.all = append(g.all, c)
	g.awaitAll()
	return c
}

// launch starts all nodes and does not wait for them.
func (c *cluster) launch() *cluster {
	c.t.Helper()
	for _, n := range c.nodes {
		n.launch()
	}
	return c
}

func (c *cluster) kill() {
	for _, n := range c.nodes {
		n.kill()
	}
}

// leadsGroup is leads for a node that may have no slots.
func leadsGroup(c net.Conn) bool {
	return strings.Contains(textOn(c, "INFO", "hapax"), "cluster_leads:1")
}

// awaitAll waits until all nodes vote, and all tell clients the same about all of them. All must run.
func (g *groups) awaitAll() {
	g.t.Helper()
	for _, c := range g.all {
		c.awaitAll()
	}
	nodes := g.nodes()
	waitFor(g.t, func() bool {
		slots := nodes[0].ask("CLUSTER", "SLOTS")
		return !slices.ContainsFunc(nodes, func(n *clusterNode) bool {
			lines := n.text("CLUSTER", "NODES")
			return n.ask("CLUSTER", "SLOTS") != slots || strings.Count(lines, " connected") != len(nodes) ||
				!strings.Contains(n.text("CLUSTER", "INFO"), "cluster_slots_ok:16384")
		})
	}, "the nodes do not agree on the groups")
}

func (g *groups) nodes() (all []*clusterNode) {
	for _, c := range g.all {
		all = append(all, c.nodes...)
	}
	return all
}

// text returns a reply that is a string as it is, or "".
func (n *clusterNode) text(args ...string) string {
	c, err := n.dial()
	if err != nil {
		return ""
	}
	defer c.Close()
	return textOn(c, args...)
}

func textOn(c net.Conn, args ...string) string {
	c.SetDeadline(time.Now().Add(wireTimeout))
	if _, err := c.Write(encode(args...)); err != nil {
		return ""
	}
	r, _ := transcript.ReadReply(bufio.NewReader(c))
	return string(r.Text)
}

// report returns what the leader replies to CLUSTER GROUPS.
func (c *cluster) report() (r slotmap.Report) {
	c.t.Helper()
	waitFor(c.t, func() bool {
		r = slotmap.Report{}
		return json.Unmarshal([]byte(c.leader().text("CLUSTER", "GROUPS")), &r) == nil && r.Leads
	}, "no leader describes the group")
	return r
}

// id returns the id of a group that has joined.
func (c *cluster) id() string { return c.report().State.Self.String() }

// owner waits until a group holds the slot.
func (g *groups) owner(slot int) (owner *cluster, held slotmap.Range) {
	g.t.Helper()
	waitFor(g.t, func() bool {
		for _, c := range g.all {
			r := c.report()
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

// move gives the slots from first to last to a group, whoever has them. It repeats what may be repeated, so leaders
// may fail meanwhile, as long as each group gets one again.
func (g *groups) move(first, last int, to *cluster) {
	g.t.Helper()
	var reply string
	defer func() {
		if first <= last {
			g.t.Logf("the last reply to CLUSTER MOVESLOTS: %s", reply)
		}
	}()
	waitForWork(g.t, func() int64 { return int64(first) }, func() bool {
		from, held := g.owner(first)
		if from == to {
			first = held.Last + 1
			return first > last
		}
		reply = from.ask("CLUSTER", "MOVESLOTS", strconv.Itoa(first), strconv.Itoa(min(last, held.Last)), to.id())
		if strings.HasPrefix(reply, "-ERR") {
			g.t.Fatal("a move is refused")
		}
		return false
	}, "the slots do not move")
}

// spread gives each group an equal range of the slots, in their order, and waits until all nodes know that.
func (g *groups) spread() *groups {
	g.t.Helper()
	for i, c := range g.all {
		g.move(i*slotmap.Slots/len(g.all), (i+1)*slotmap.Slots/len(g.all)-1, c)
	}
	g.awaitAll()
	return g
}

// ask sends a request to the leader of the group that holds the slot of key.
func (g *groups) ask(key string, args ...string) string {
	g.t.Helper()
	owner, _ := g.owner(slotOf(key))
	return owner.ask(args...)
}

func slotOf(key string) int { return int(slot.Of([]byte(key))) }
