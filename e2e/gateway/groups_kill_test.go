package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	hapaxinbox "github.com/hapaxkv/hapax/internal/app/store/hapax/inbox"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/sim"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// hapax cluster moves slots between two groups, while leaders and whole groups are killed. Each payment and each webhook
// runs once, and one order of all commands explains what other clients see.
func TestGroupsKilledDuringMoves(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{3, 3}, "--cluster-node-timeout", "500")
	r := newGroupsRun(g)
	defer r.endLoad()
	faults := []groupsFault{{"source", false}, {"target", true}, {side: "tool"}, {"target", false}, {"source", true}}
	for cycle := range testsize.Of(1, 6) {
		for _, i := range r.inbox.random.Perm(testsize.Of(3, len(faults))) {
			r.inbox.round(func() (breaks int) {
				for stage := r.inbox.random.IntN(len(moveStages)); !r.moveThrough(faults[i], stage); {
					stage = 0 // the move was too fast to see a later one
				}
				r.payments.awaitProgress()
				return 0
			})
		}
		r.checkHistories(cycle)
	}
	r.checkLedger()
}

// groupsFault kills the leader of the source or of the target, or all nodes of that group. Or it kills the tool.
type groupsFault struct {
	side  string
	whole bool
}

// moveStages are the moments for a kill, as the leader of the source reports them.
var moveStages = []func(r slotmap.Report) bool{
	func(r slotmap.Report) bool { return r.Sending != nil },
	func(r slotmap.Report) bool { return r.Sending != nil && r.Sending.SentBytes > r.Sending.TotalBytes/2 },
	func(r slotmap.Report) bool { return r.Sending != nil && r.Sending.Frozen || r.State.Given != nil },
	func(r slotmap.Report) bool { return r.State.Given != nil },
}

type groupsRun struct {
	*harness.Groups
	inbox     *inboxRun
	service   *harness.WebProgram
	payments  *gatewayLoad
	histories []*taggedLoad
}

func newGroupsRun(g *harness.Groups) *groupsRun {
	t := g.T
	r := &groupsRun{Groups: g, service: harness.StartService(t, "node")}
	r.inbox, _ = inboxRunWithoutGateways(t)
	args := []string{"--store", g.URL(), "--config", harness.WriteRoutes(t,
		fmt.Sprintf("upstream: %q, path: /pay, scope: shared, lease: 10m", r.service.URL()),
		fmt.Sprintf("upstream: %q, webhook: github, secret-env: SECRET, inbox: true, order-by: 'body:customer'", r.inbox.service.URL()))}
	r.inbox.urls = []string{harness.StartGateway(t, args...).URL(), harness.StartGateway(t, args...).URL()}
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: g.All[0].Addrs(), ReadTimeout: harness.WireTimeout})
	t.Cleanup(func() { rdb.Close() })
	r.inbox.inboxes = hapaxinbox.New(client.New(rdb))

	leader := harness.Dial(t, g.All[0].Leader().Server)
	for i := range 200 { // so that a move lasts for many messages
		leader.Do("SET", fmt.Sprint("ballast", i), strings.Repeat("b", 16<<10))
	}
	r.payments = &gatewayLoad{t: t, urls: [2]string{r.inbox.urls[0] + "/pay", r.inbox.urls[1] + "/pay"}}
	for i := range 3 {
		r.payments.clients.Go(func() { r.payments.client(fmt.Sprintf("pay-%d-", i), "/") })
	}
	r.beginHistories(0)
	return r
}

func (r *groupsRun) endLoad() {
	r.payments.stop.Store(true)
	r.payments.clients.Wait()
	for _, h := range r.histories {
		h.stop()
	}
}

// nextCommand spreads the slots if one group has all. Otherwise it drains the group that kept its half, so that each slot moves.
func (r *groupsRun) nextCommand() (args []string, source, target *harness.Cluster) {
	source, held := r.Owner(0)
	if target = r.All[0]; source == target {
		target = r.All[1]
	}
	if held == slotmap.All {
		return []string{"rebalance", "--yes"}, source, target
	}
	return []string{"drain", source.ID(), "--yes"}, source, target
}

// moveThrough runs the tool, which must succeed. It returns false if that has ended before the stage was seen.
func (r *groupsRun) moveThrough(fault groupsFault, stage int) (killed bool) {
	args, source, target := r.nextCommand()
	victim := source
	if fault.side == "target" {
		victim = target
	}
	sender, leader := source.Leader(), victim.Leader()
	records := lastRecord(leader)
	tool := r.startTool(args)
	for limit := r.Clock.Now().Add(harness.WireTimeout); !killed && !tool.ended.Load() && r.Clock.Now().Before(limit); {
		time.Sleep(time.Millisecond)
		var report slotmap.Report
		killed = json.Unmarshal([]byte(sender.Text("CLUSTER", "GROUPS")), &report) == nil && moveStages[stage](report)
	}
	r.T.Logf("%s, %+v at stage %d: killed %v", args[0], fault, stage, killed)
	switch {
	case !killed:
	case fault.side == "tool":
		tool.Process.Kill()
		r.awaitTool(tool, target)
		tool = r.startTool(args)
	case fault.whole:
		for _, n := range victim.Nodes {
			n.Cmd.Process.Kill() // all at once
		}
		victim.Kill()
		victim.Launch()
	default:
		leader.Kill()
		victim.Leader()
		leader.Launch()
	}
	r.awaitReplay(victim, records)
	if r.awaitTool(tool, target); tool.err != nil {
		r.T.Fatalf("hapax cluster %q: %v\n%s", args, tool.err, &tool.out)
	}
	if want := map[string]int{"rebalance": slotmap.Slots / 2}[args[0]]; slotmap.Count(source.Report().State.Runs.Held()) != want {
		r.T.Fatalf("after hapax cluster %q, the source does not have %d slots:\n%s", args, want, &tool.out)
	}
	r.AwaitAll()
	r.AwaitGood()
	return killed
}

// awaitReplay waits until each node has applied its log up to this record. The data grows during the test, so on a slow machine
// that takes longer than any fixed limit.
func (r *groupsRun) awaitReplay(c *harness.Cluster, records int64) {
	applied := func() (sum int64) {
		for _, n := range c.Nodes {
			sum += min(lastRecord(n), records)
		}
		return sum
	}
	r.WaitForWork(applied, func() bool { return applied() == records*int64(len(c.Nodes)) }, "a node does not apply its log")
}

// lastRecord returns 0 if the node does not answer.
func lastRecord(n *harness.ClusterNode) (lsn int64) {
	_, offset, _ := strings.Cut(n.Text("INFO", "replication"), "master_repl_offset:")
	fmt.Sscan(offset, &lsn)
	return lsn
}

// toolRun is a process of hapax cluster. Read out and err only after it has ended.
type toolRun struct {
	*exec.Cmd
	out   strings.Builder
	err   error
	ended atomic.Bool
}

// startTool takes the tool's own time limit out of the way, because that is on the machine's clock. awaitTool has one on
// the groups' clock.
func (r *groupsRun) startTool(args []string) *toolRun {
	tool := &toolRun{Cmd: r.Tool().Command(append(args, "--timeout", "24h")...)}
	tool.Stdout, tool.Stderr = &tool.out, &tool.out
	if err := tool.Start(); err != nil {
		r.T.Fatal(err)
	}
	go func() {
		tool.err = tool.Wait()
		tool.ended.Store(true)
	}()
	return tool
}

func (r *groupsRun) awaitTool(tool *toolRun, target *harness.Cluster) {
	slots := func() int64 { return int64(slotmap.Count(target.Report().State.Runs.Held())) }
	r.WaitForWork(slots, tool.ended.Load, "hapax cluster neither moves slots nor ends")
}

func (r *groupsRun) checkLedger() {
	r.endLoad()
	ledger := r.service.Effects()
	for name, runs := range ledger {
		if runs != 1 {
			r.T.Errorf("%s ran %d times", name, runs)
		}
	}
	// Every payment is sent once more, so a record that a move has lost would show as a second run.
	names := make(chan string)
	var again sync.WaitGroup
	for i := range 8 {
		again.Go(func() {
			for name := range names {
				r.payments.repeat(name, "/", i)
			}
		})
	}
	for name := range r.payments.answers.Range {
		if names <- name.(string); ledger[name.(string)] == 0 {
			r.T.Errorf("%s got 200, but never ran", name)
		}
	}
	close(names)
	again.Wait()
	for name, runs := range r.service.Effects() {
		if runs > ledger[name] {
			r.T.Errorf("%s ran again after all moves", name)
		}
	}
	r.T.Logf("%d payments", len(ledger))
}

// beginHistories starts clients for new keys in the first and the last slots. One of them is in each move.
func (r *groupsRun) beginHistories(cycle int) {
	r.histories = nil
	for _, first := range []int{100 * cycle, slotmap.Slots - 100*(cycle+1)} {
		r.histories = append(r.histories, loadTag(r.Groups, harness.KeyIn(first, first+99), r.inbox.random.Uint64()))
	}
}

func (r *groupsRun) checkHistories(cycle int) {
	for _, h := range r.histories {
		h.stop()
		harness.WaitFor(r.T, func() bool {
			owner, _ := r.Owner(harness.SlotOf(h.tag))
			c := h.dial(owner.Leader())
			if c == nil {
				return false
			}
			defer c.Close()
			return h.seen.ReadAll(c)
		}, "the owner of the keys does not answer")
		if commands := h.seen.Unexplained(); commands != "" {
			r.T.Fatalf("no order explains what the clients of %s saw:\n%s", h.tag, commands)
		}
		r.T.Logf("%d replies for %s", h.seen.Replies(), h.tag)
	}
	r.beginHistories(cycle + 1)
}

// taggedLoad is clusterLoad for keys with one hash tag. Each node of each group has a client.
type taggedLoad struct {
	tag  string
	seen *sim.Recorder
	stop func()
}

func loadTag(g *harness.Groups, key string, seed uint64) *taggedLoad {
	over, end := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	l := &taggedLoad{tag: "{" + key + "}", seen: sim.NewRecorder(), stop: func() { end(); clients.Wait() }}
	l.seen.Pause, l.seen.Renamed = 10*time.Millisecond, true
	nodes := g.Nodes()
	for id := range 2 * len(nodes) {
		rnd := rand.New(rand.NewPCG(seed, uint64(id)))
		clients.Go(func() {
			for ; over.Err() == nil; time.Sleep(time.Duration(rnd.Int64N(int64(200 * time.Millisecond)))) {
				if c := l.dial(nodes[id%len(nodes)]); c != nil {
					closeAtEnd := context.AfterFunc(over, func() { c.Close() })
					l.seen.Client(c, id, rnd)
					closeAtEnd()
					c.Close()
				}
			}
		})
	}
	return l
}

var recordersKey = regexp.MustCompile(`^[bdhioqrstx][0-2]\r\n$`)

// dial returns nil unless the node serves the tag. The connection adds the tag to each key, and removes it from replies.
func (l *taggedLoad) dial(n *harness.ClusterNode) net.Conn {
	node, err := n.Dial()
	if err != nil {
		return nil
	}
	began := time.Now()
	if harness.AskOn(node, "EXISTS", l.tag+"none") != "0" {
		if time.Since(began) >= harness.WireTimeout {
			n.C.T.Errorf("%s has not answered a read of %s", n, l.tag)
		}
		node.Close()
		return nil
	}
	ours, theirs := net.Pipe()
	go rewriteLines(node, theirs, func(line string) string {
		if recordersKey.MatchString(line) {
			return l.tag + line
		}
		return line
	})
	go rewriteLines(theirs, node, func(line string) string { return strings.ReplaceAll(line, l.tag, "") })
	return ours
}

// rewriteLines copies RESP. To rewrite, a string is one line.
func rewriteLines(to io.WriteCloser, from io.Reader, rewrite func(line string) string) {
	defer to.Close()
	in, out := bufio.NewReader(from), bufio.NewWriter(to)
	for {
		line, err := in.ReadString('\n')
		bulk := err == nil && line[0] == '$' && line[1] != '-'
		if bulk {
			size, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
			text := make([]byte, size+2)
			_, err = io.ReadFull(in, text)
			line = string(text)
		}
		if err != nil {
			return
		}
		if line = rewrite(line); bulk {
			line = "$" + strconv.Itoa(len(line)-2) + "\r\n" + line
		}
		if out.WriteString(line); in.Buffered() == 0 && out.Flush() != nil {
			return
		}
	}
}
