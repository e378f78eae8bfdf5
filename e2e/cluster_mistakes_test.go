package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

// An operator makes a mistake, or a file is damaged. The cluster heals, or says what to do.

const receipt = "a value that was acknowledged"

// paidCluster returns a cluster with one acknowledged write, and its leader. It has a short timeout, because these
// tests wait for several of them.
func paidCluster(t *testing.T, args ...string) (*cluster, *clusterNode) {
	t.Helper()
	c := newCluster(t, append(args, "--cluster-node-timeout", "500")...)
	c.want("+OK", "SET", "paid", receipt)
	c.allHaveTheReceipt()
	return c, c.leader()
}

func (c *cluster) allHaveTheReceipt() {
	c.t.Helper()
	c.awaitAll()
	for _, n := range c.nodes {
		waitFor(c.t, func() bool { return strings.Contains(n.ask("GET", "paid"), receipt) }, n.String()+" lacks the write")
	}
}

// flipBit damages the files of a node that have this text.
func (n *clusterNode) flipBit(pattern, text string) {
	t, found := n.c.t, false
	t.Helper()
	for _, name := range filesIn(t, n.dir, pattern) {
		b := read(t, name)
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			b[at] ^= 1
			write(t, name, b)
			found = true
		}
	}
	if !found {
		t.Fatalf("no file %s has %q", pattern, text)
	}
}

// save takes a snapshot as soon as the node has caught up, and returns when it is complete.
func (n *clusterNode) save() {
	n.c.t.Helper()
	var reply string
	waitFor(n.c.t, func() bool {
		reply = n.ask("SAVE")
		return !strings.Contains(reply, "this node is behind")
	}, "the node does not catch up")
	wantEqual(n.c.t, "+OK", reply)
}

func TestNodesGetNewAddresses(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(old, fresh [3]place) [3]place{
		"two":     func(old, fresh [3]place) [3]place { return [3]place{old[0], fresh[1], fresh[2]} },
		"three":   func(_, fresh [3]place) [3]place { return fresh },
		"swapped": func(old, _ [3]place) [3]place { return [3]place{old[1], old[2], old[0]} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := paidCluster(t)
			var old [3]place
			var ids [3]string
			for i, n := range c.nodes {
				old[i], ids[i] = n.place, n.id()
				n.kill()
			}
			for i, p := range move(old, loopback(t)) {
				p.dir = old[i].dir
				c.nodes[i].place = p
			}
			for _, n := range c.nodes {
				n.launch()
			}
			c.allHaveTheReceipt()
			for i, n := range c.nodes {
				waitFor(t, func() bool {
					leader := c.leader()
					return strings.Contains(leader.ask("ROLE")+leader.next().ask("ROLE"), n.clientPort)
				}, "clients are not told the address of "+n.String())
				if n.id() != ids[i] {
					t.Errorf("%s is another node now", n)
				}
			}
			c.leader().kill()
			c.leader()
		})
	}
}

func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	t.Parallel()
	c, leader := paidCluster(t)
	away := leader.next()
	away.kill()
	for _, n := range []*clusterNode{leader, away.next()} { // either may lead in the end
		for range 2 {
			c.leader().ask("INCR", "more")
			n.save()
		}
		n.flipBit("snapshot/*.hsnap", receipt)
	}
	away.launch()
	c.allHaveTheReceipt()
	if logs := leader.log.String() + away.next().log.String(); !strings.Contains(logs, "The damaged snapshot is kept as") {
		t.Error("no node has noticed the damage")
	}
	if got := strings.Count(away.log.String(), "could not be fetched"); got < 1 || got > 20 {
		t.Errorf("%d fetches have failed", got)
	}
	if strings.Contains(away.log.String(), "from a backup") {
		t.Error("the node gives the advice for a standalone server")
	}
}

// The gate of a rolling restart stays closed until the node that came back has what it missed.
func TestGateWaitsForAFollowerThatIsBehind(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader()
	behind := leader.next()
	behind.kill()
	const keys = 50_000
	for i := range keys / 5000 {
		c.want("1", "EVAL", "for i = 1, 5000 do redis.call('SET', ARGV[1] .. ':' .. i, i) end return 1", "0", strconv.Itoa(i))
	}
	behind.launch()
	c.awaitAll()
	if has := dial(t, behind.server).infoInt("master_repl_offset"); has < keys {
		t.Errorf("the gate is open, but the node has only %d of more than %d records", has, keys)
	}
}

func TestDamagedNodeFetchesTheData(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(n *clusterNode){
		"log":         func(n *clusterNode) { n.flipBit("wal/*.seg", "after the snapshots") },
		"snapshots":   func(n *clusterNode) { n.flipBit("snapshot/*.hsnap", "") }, // an empty one may be kept for the audit file
		"manifest":    func(n *clusterNode) { n.flipBit("MANIFEST", "reach-t") },
		"no manifest": func(n *clusterNode) { remove(n.c.t, filepath.Join(n.dir, "MANIFEST")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, leader := paidCluster(t, "--audit-file", "audit.jsonl")
			n := leader.next()
			n.save()
			n.save()
			c.leader().ask("SET", "later", "after the snapshots")
			waitFor(t, func() bool { return n.ask("EXISTS", "later") == "1" }, "the node lacks the write")
			n.stop(syscall.SIGTERM)
			damage(n)
			for _, tool := range []string{"check", "repair"} {
				if code, out := hapax(t, nil, tool, n.dir); code == 0 || !strings.Contains(out, "it fetches the data from the other nodes") {
					t.Errorf("%s ends with %d and says: %s", tool, code, out)
				}
			}
			files := func(dir string) string {
				return strings.ReplaceAll(listing(t, filepath.Join(dir, "snapshot"))+listing(t, filepath.Join(dir, "wal")), dir, "")
			}
			before := files(n.dir)
			n.launch()
			n.awaitLog("The damaged files are kept")
			c.allHaveTheReceipt()
			if kept := files(filepath.Join(n.dir, "damaged-1")); kept != before {
				t.Errorf("it had\n%s\nbut has kept\n%s", before, kept)
			}
			c.checkAudits()
		})
	}
}

// The damaged files may be the last copy.
func TestDamagedNodeWaitsForAMajority(t *testing.T) {
	t.Parallel()
	c, leader := paidCluster(t)
	damaged, down := leader.next(), leader.next().next()
	damaged.stop(syscall.SIGTERM)
	damaged.flipBit("wal/*.seg", receipt)
	before := listing(t, damaged.dir)
	down.kill()
	damaged.launch() // the leader has not noticed yet that it is alone
	damaged.awaitLog("keeps its files. Start the nodes that are down")
	if code := damaged.stop(syscall.SIGTERM); code != 0 || listing(t, damaged.dir) != before {
		t.Errorf("exit %d, and the files are\n%s\ninstead of\n%s", code, listing(t, damaged.dir), before)
	}
	damaged.launch()
	down.launch()
	c.allHaveTheReceipt()
}

// Two nodes come back empty while the third one still names a leader. They must stay free for its new cluster.
func TestTwoDisksAreLost(t *testing.T) {
	t.Parallel()
	c, last := paidCluster(t)
	lost := []*clusterNode{last.next(), last.next().next()}
	for _, n := range lost {
		n.wipe()
	}
	for _, n := range lost {
		n.launch()
	}
	lost[0].awaitLog("Its data is on the node at 127.0.0.1:" + last.busPort)
	last.stop(syscall.SIGTERM)
	if code, out := hapax(t, nil, "repair", "--new-cluster", "--yes", last.dir); code != 0 {
		t.Fatal(out)
	}
	last.launch()
	c.allHaveTheReceipt()
}

// A node that was taken for lost comes back with its old directory, intact or damaged.
func TestNodeOfAReplacedClusterIsTold(t *testing.T) {
	t.Parallel()
	c, last := paidCluster(t)
	back := last.next()
	putBack := back.copyDirectory()
	back.wipe()
	back.next().wipe()
	last.kill()
	if code, out := hapax(t, nil, "repair", "--new-cluster", "--yes", last.dir); code != 0 {
		t.Fatal(out)
	}
	for _, n := range c.nodes {
		n.launch()
	}
	c.allHaveTheReceipt()
	putBack()
	const advice = "If that one has replaced it, move this directory away"
	back.launch()
	back.awaitLog(advice)
	back.kill()
	back.flipBit("snapshot/*.hsnap", "")
	back.launch()
	back.awaitLog("cannot use its files")
	waitFor(t, func() bool {
		_, later, _ := strings.Cut(back.log.String(), "cannot use its files")
		return strings.Contains(later, advice)
	}, "the damaged node does not say what to do")
}

// A directory is lost as soon as a node logs this text.
func TestDiskIsLostDuringTheFirstStart(t *testing.T) {
	t.Parallel()
	for _, moment := range []struct {
		text    string
		founder bool
	}{{"Founding a cluster", true}, {"votes from now on", true}, {"votes from now on", false}} {
		t.Run(fmt.Sprint(moment), func(t *testing.T) {
			t.Parallel()
			c := unstartedCluster(t)
			for _, n := range c.nodes {
				n.launch()
			}
			logs := func(text string) int {
				return slices.IndexFunc(c.nodes, func(n *clusterNode) bool { return strings.Contains(n.log.String(), text) })
			}
			waitFor(t, func() bool { return logs(moment.text) >= 0 }, "no cluster is founded")
			victim := c.nodes[logs(moment.text)]
			if !moment.founder {
				victim = victim.next()
			}
			victim.wipe()
			victim.launch()
			advised := func() bool { return moment.founder && logs("has lost the directories") >= 0 }
			waitFor(t, func() bool {
				return advised() || slices.ContainsFunc(c.nodes, func(n *clusterNode) bool { return n.ask("SET", "k", "1") == "+OK" })
			}, "there is no cluster and no advice")
			if advised() {
				c.followAdvice(victim.log.String())
			}
			c.awaitAll()
		})
	}
}

func unstartedCluster(t *testing.T) *cluster {
	c := &cluster{t: t, clock: pace.New(t), args: []string{"--cluster-node-timeout", "500"}}
	for _, p := range loopback(t) {
		p.dir = t.TempDir()
		c.nodes = append(c.nodes, &clusterNode{c: c, place: p})
	}
	return c
}

// followAdvice does what a waiting node has logged about a cluster that has lost its majority.
func (c *cluster) followAdvice(log string) {
	c.t.Helper()
	withData := regexp.MustCompile(`Its data is on the nodes? at 127.0.0.1:(\d+)`).FindStringSubmatch(log)
	for _, n := range c.nodes {
		if withData == nil || withData[1] != n.busPort {
			n.wipe()
			continue
		}
		n.kill()
		if code, out := hapax(c.t, nil, "repair", "--new-cluster", "--yes", n.dir); code != 0 {
			c.t.Fatal(out)
		}
	}
	for _, n := range c.nodes {
		n.launch()
	}
}

func TestForgetLeavesEnoughVoters(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	leader := c.leader()
	first, second := leader.next(), leader.next().next()
	if got := leader.ask("CLUSTER", "FORGET", first.id()); got != "+OK" {
		t.Fatal(got)
	}
	var got string
	waitFor(t, func() bool {
		got = leader.ask("CLUSTER", "FORGET", second.id())
		return !strings.Contains(got, "Try again")
	}, "the first change does not end")
	if !strings.Contains(got, "too few nodes vote") {
		t.Fatalf("the second CLUSTER FORGET: %s", got)
	}
	first.wipe()
	first.launch()
	c.awaitAll()
}

// systemd would end a node that does not report in time, and the operator could not start the next one.
func TestNodeThatWaitsIsStarted(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "notify") // the name of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "s"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	told := &logBuffer{}
	go io.Copy(told, socket)
	n := unstartedCluster(t).nodes[0]
	n.run = []string{"env", "NOTIFY_SOCKET=" + socket.LocalAddr().String()}
	n.launch()
	waitFor(t, func() bool { return strings.Contains(told.String(), "READY=1\nSTATUS=Waiting for other nodes") }, "systemd is not told")
	if code := n.stop(syscall.SIGTERM); code != 0 || strings.Contains(n.log.String(), "Fatal") {
		t.Errorf("exit %d after SIGTERM", code)
	}
}
