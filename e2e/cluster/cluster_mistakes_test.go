package cluster

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

// An operator makes a mistake, or a file is damaged. The cluster heals, or says what to do.

// paidCluster returns a cluster with one acknowledged write, and its leader. It has a short timeout, because these
// tests wait for several of them.
func paidCluster(t *testing.T, args ...string) (*harness.Cluster, *harness.ClusterNode) {
	t.Helper()
	c := harness.NewCluster(t, append(args, "--cluster-node-timeout", "500")...)
	c.Want("+OK", "SET", "paid", harness.Receipt)
	c.AllHaveTheReceipt()
	return c, c.Leader()
}

func TestNodesGetNewAddresses(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(old, fresh [3]harness.Place) [3]harness.Place{
		"two": func(old, fresh [3]harness.Place) [3]harness.Place {
			return [3]harness.Place{old[0], fresh[1], fresh[2]}
		},
		"three":   func(_, fresh [3]harness.Place) [3]harness.Place { return fresh },
		"swapped": func(old, _ [3]harness.Place) [3]harness.Place { return [3]harness.Place{old[1], old[2], old[0]} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := paidCluster(t)
			var old [3]harness.Place
			var ids [3]string
			for i, n := range c.Nodes {
				old[i], ids[i] = n.Place, n.ID()
				n.Kill()
			}
			for i, p := range move(old, harness.Loopback(t)) {
				p.Dir = old[i].Dir
				c.Nodes[i].Place = p
			}
			for _, n := range c.Nodes {
				n.Launch()
			}
			c.AllHaveTheReceipt()
			for i, n := range c.Nodes {
				harness.WaitFor(t, func() bool {
					leader := c.Leader()
					return strings.Contains(leader.Ask("ROLE")+leader.Next().Ask("ROLE"), n.ClientPort)
				}, "clients are not told the address of "+n.String())
				if n.ID() != ids[i] {
					t.Errorf("%s is another node now", n)
				}
			}
			c.Leader().Kill()
			c.Leader()
		})
	}
}

func TestNodeThatListensOnAnotherPortNamesTheSetting(t *testing.T) {
	t.Parallel()
	p := harness.Loopback(t)
	own := "127.0.0.1:" + p[0].ClientPort + "@" + p[0].BusPort
	s := harness.Launch(t, t.TempDir(), "--cluster-nodes", own, "--cluster-port", p[1].BusPort, "--cluster-node-timeout", "100")
	s.AwaitLog(p[1].BusPort + ". If its address there ends with @PORT, set cluster-port")
}

// To a follower, a dead and a paused node look the same as a network that has cut it off.
func TestFollowerThatHearsNobodyKeepsItsMaster(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, "--cluster-enabled", "yes", "--cluster-node-timeout", "500")
	leader := c.Leader()
	follower, master := leader.Next(), leader.String()+"@"+leader.BusPort+" master - "
	follower.Next().Kill()
	harness.WaitFor(t, func() bool { return strings.Contains(follower.Text("CLUSTER", "NODES"), "slave,fail") }, "a dead replica counts as up")
	leader.Signal(syscall.SIGSTOP)
	harness.WaitFor(t, func() bool {
		leaderless := strings.Contains(follower.Text("CLUSTER", "INFO"), "cluster_state:fail")
		harness.WantText(t, "CLUSTER NODES", follower.Text("CLUSTER", "NODES"), master, "myself,slave")
		return leaderless
	}, "the follower does not miss its leader")
	harness.WantText(t, "INFO", follower.Text("INFO", "replication"), "master_port:"+leader.ClientPort, "master_link_status:down")
}

func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	t.Parallel()
	c, leader := paidCluster(t)
	away := leader.Next()
	away.Kill()
	for _, n := range []*harness.ClusterNode{leader, away.Next()} { // either may lead in the end
		for range 2 {
			c.Leader().Ask("INCR", "more")
			n.Save()
		}
		n.FlipBit("snapshot/*.hsnap", harness.Receipt)
	}
	away.Launch()
	c.AllHaveTheReceipt()
	if logs := leader.Log.String() + away.Next().Log.String(); !strings.Contains(logs, "The damaged snapshot is kept as") {
		t.Error("no node has noticed the damage")
	}
	if got := strings.Count(away.Log.String(), "could not be fetched"); got < 1 || got > 20 {
		t.Errorf("%d fetches have failed", got)
	}
	if strings.Contains(away.Log.String(), "from a backup") {
		t.Error("the node gives the advice for a standalone server")
	}
}

// The gate of a rolling restart stays closed until the node that came back has what it missed.
func TestGateWaitsForAFollowerThatIsBehind(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	leader := c.Leader()
	behind := leader.Next()
	behind.Kill()
	const keys = 50_000
	for i := range keys / 5000 {
		c.Want("1", "EVAL", "for i = 1, 5000 do redis.call('SET', ARGV[1] .. ':' .. i, i) end return 1", "0", strconv.Itoa(i))
	}
	behind.Launch()
	c.AwaitAll()
	if has := harness.Dial(t, behind.Server).InfoInt("master_repl_offset"); has < keys {
		t.Errorf("the gate is open, but the node has only %d of more than %d records", has, keys)
	}
}

func TestDamagedNodeFetchesTheData(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(n *harness.ClusterNode){
		"log":         func(n *harness.ClusterNode) { n.FlipBit("wal/*.seg", "after the snapshots") },
		"snapshots":   func(n *harness.ClusterNode) { n.FlipBit("snapshot/*.hsnap", "") }, // an empty one may be kept for the audit file
		"manifest":    func(n *harness.ClusterNode) { n.FlipBit("MANIFEST", "reach-t") },
		"no manifest": func(n *harness.ClusterNode) { harness.Remove(n.C.T, filepath.Join(n.Dir, "MANIFEST")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, leader := paidCluster(t, "--audit-file", "audit.jsonl")
			n := leader.Next()
			n.Save()
			n.Save()
			c.Leader().Ask("SET", "later", "after the snapshots")
			harness.WaitFor(t, func() bool { return n.Ask("EXISTS", "later") == "1" }, "the node lacks the write")
			n.Stop(syscall.SIGTERM)
			damage(n)
			for _, tool := range []string{"check", "repair"} {
				if code, out := harness.Hapax(t, nil, tool, n.Dir); code == 0 || !strings.Contains(out, "it fetches the data from the other nodes") {
					t.Errorf("%s ends with %d and says: %s", tool, code, out)
				}
			}
			files := func(dir string) string {
				return strings.ReplaceAll(harness.Listing(t, filepath.Join(dir, "snapshot"))+harness.Listing(t, filepath.Join(dir, "wal")), dir, "")
			}
			before := files(n.Dir)
			n.Launch()
			n.AwaitLog("The damaged files are kept")
			c.AllHaveTheReceipt()
			if kept := files(filepath.Join(n.Dir, "damaged-1")); kept != before {
				t.Errorf("it had\n%s\nbut has kept\n%s", before, kept)
			}
			c.CheckAudits()
		})
	}
}

// The damaged files may be the last copy.
func TestDamagedNodeWaitsForAMajority(t *testing.T) {
	t.Parallel()
	c, leader := paidCluster(t)
	damaged, down := leader.Next(), leader.Next().Next()
	damaged.Stop(syscall.SIGTERM)
	damaged.FlipBit("wal/*.seg", harness.Receipt)
	before := harness.Listing(t, damaged.Dir)
	down.Kill()
	damaged.Launch() // the leader has not noticed yet that it is alone
	damaged.AwaitLog("keeps its files. Start the nodes that are down")
	if code := damaged.Stop(syscall.SIGTERM); code != 0 || harness.Listing(t, damaged.Dir) != before {
		t.Errorf("exit %d, and the files are\n%s\ninstead of\n%s", code, harness.Listing(t, damaged.Dir), before)
	}
	damaged.Launch()
	down.Launch()
	c.AllHaveTheReceipt()
}

// Two nodes come back empty while the third one still names a leader. They must stay free for its new cluster.
func TestTwoDisksAreLost(t *testing.T) {
	t.Parallel()
	c, last := paidCluster(t)
	lost := []*harness.ClusterNode{last.Next(), last.Next().Next()}
	for _, n := range lost {
		n.Wipe()
	}
	for _, n := range lost {
		n.Launch()
	}
	lost[0].AwaitLog("Its data is on the node at 127.0.0.1:" + last.BusPort)
	last.Stop(syscall.SIGTERM)
	if code, out := harness.Hapax(t, nil, "repair", "--new-cluster", "--yes", last.Dir); code != 0 {
		t.Fatal(out)
	}
	last.Launch()
	c.AllHaveTheReceipt()
	harness.WantEqual(t, true, refusesOperations(t, c.Ask, "k"))
	harness.OperatorAt(t, "redis+sentinel://"+strings.Join(c.Addrs(), ",")).Want(0, "Resumed", "resume")
	last.Kill()
	last.Launch()
	c.AwaitAll()
	last.Lead()
	harness.WantEqual(t, false, refusesOperations(t, c.Ask, "k"))
}

// The nodes have the machine's clock, because a backup compares it with the time in their logs.
func TestTheLastNodeTakesOverTheBackups(t *testing.T) {
	t.Parallel()
	c := (&harness.Groups{T: t}).Add(3)
	c.Want("+OK", "SET", "paid", harness.Receipt)
	c.AwaitAll()
	last, backups := c.Leader(), t.TempDir()
	harness.MustRun(t, "backup", last.Next().Dir, backups)
	c.Kill()
	last.Next().Wipe()
	last.Next().Next().Wipe()
	harness.MustRun(t, "repair", "--new-cluster", "--yes", last.Dir)
	wantAdvice := func() {
		code, out := harness.Hapax(t, nil, "backup", last.Dir, backups)
		harness.WantEqual(t, 1, code)
		harness.WantText(t, "the refusal", out, "After repair --new-cluster, run this once with --adopt")
	}
	wantAdvice()
	c.Launch().AwaitAll()
	wantAdvice()
	harness.MustRun(t, "backup", last.Dir, backups, "--adopt")
	c.Want("+OK", "SET", "later", "1")
	harness.MustRun(t, "backup", c.Leader().Dir, backups)
}

// A node that was taken for lost comes back with its old directory, intact or damaged.
func TestNodeOfAReplacedClusterIsTold(t *testing.T) {
	t.Parallel()
	c, last := paidCluster(t)
	back := last.Next()
	putBack := back.CopyDirectory()
	back.Wipe()
	back.Next().Wipe()
	last.Kill()
	if code, out := harness.Hapax(t, nil, "repair", "--new-cluster", "--yes", last.Dir); code != 0 {
		t.Fatal(out)
	}
	for _, n := range c.Nodes {
		n.Launch()
	}
	c.AllHaveTheReceipt()
	putBack()
	const advice = "If that one has replaced it, move this directory away"
	back.Launch()
	back.AwaitLog(advice)
	back.Kill()
	back.FlipBit("snapshot/*.hsnap", "")
	back.Launch()
	back.AwaitLog("cannot use its files")
	harness.WaitFor(t, func() bool {
		_, later, _ := strings.Cut(back.Log.String(), "cannot use its files")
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
			for _, n := range c.Nodes {
				n.Launch()
			}
			logs := func(text string) int {
				return slices.IndexFunc(c.Nodes, func(n *harness.ClusterNode) bool { return strings.Contains(n.Log.String(), text) })
			}
			harness.WaitFor(t, func() bool { return logs(moment.text) >= 0 }, "no cluster is founded")
			victim := c.Nodes[logs(moment.text)]
			if !moment.founder {
				victim = victim.Next()
			}
			victim.Wipe()
			victim.Launch()
			advised := func() bool { return moment.founder && logs("has lost the directories") >= 0 }
			harness.WaitFor(t, func() bool {
				return advised() || slices.ContainsFunc(c.Nodes, func(n *harness.ClusterNode) bool { return n.Ask("SET", "k", "1") == "+OK" })
			}, "there is no cluster and no advice")
			if advised() {
				c.FollowAdvice(victim.Log.String())
			}
			c.AwaitAll()
		})
	}
}

// The founder is lost while it waits for a third node that is down, so the second one has joined and does not vote yet.
func TestEmptyNodesFormAClusterAfterTheFounderIsLost(t *testing.T) {
	t.Parallel()
	c := unstartedCluster(t).Launch()
	logs := func(text string) func(n *harness.ClusterNode) bool {
		return func(n *harness.ClusterNode) bool { return strings.Contains(n.Log.String(), text) }
	}
	harness.WaitFor(t, func() bool { return slices.ContainsFunc(c.Nodes, logs("Founding a cluster")) }, "no cluster is founded")
	founder := c.Nodes[slices.IndexFunc(c.Nodes, logs("Founding a cluster"))]
	second, third := founder.Next(), founder.Next().Next()
	third.Kill()
	second.AwaitLog("This is node")
	founder.Wipe()
	early := !logs("votes from now on")(founder)
	if !early {
		t.Log("the test came too late, and the second node may have a record")
		second.Wipe()
		second.Launch()
	}
	third.Wipe()
	third.Launch()
	founder.Launch()
	c.AwaitAll()
	c.Want("+OK", "SET", "k", "1")
	harness.WantEqual(t, early, logs("starts again as a new one")(second))
	aside, _ := filepath.Glob(second.Dir + "/damaged-*")
	harness.WantEqual(t, 0, len(aside))
}

func unstartedCluster(t *testing.T) *harness.Cluster {
	c := &harness.Cluster{T: t, Clock: pace.New(t), Args: []string{"--cluster-node-timeout", "500"}}
	for _, p := range harness.Loopback(t) {
		p.Dir = t.TempDir()
		c.Nodes = append(c.Nodes, &harness.ClusterNode{C: c, Place: p})
	}
	return c
}

func TestForgetLeavesEnoughVoters(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	leader := c.Leader()
	first, second := leader.Next(), leader.Next().Next()
	if got := leader.Ask("CLUSTER", "FORGET", first.ID()); got != "+OK" {
		t.Fatal(got)
	}
	var got string
	harness.WaitFor(t, func() bool {
		got = leader.Ask("CLUSTER", "FORGET", second.ID())
		return !strings.Contains(got, "Try again")
	}, "the first change does not end")
	if !strings.Contains(got, "too few nodes vote") {
		t.Fatalf("the second CLUSTER FORGET: %s", got)
	}
	first.Wipe()
	first.Launch()
	c.AwaitAll()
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
	told := &harness.LogBuffer{}
	go io.Copy(told, socket)
	n := unstartedCluster(t).Nodes[0]
	n.Run = []string{"env", "NOTIFY_SOCKET=" + socket.LocalAddr().String()}
	n.Launch()
	harness.WaitFor(t, func() bool { return strings.Contains(told.String(), "READY=1\nSTATUS=Waiting for other nodes") }, "systemd is not told")
	if code := n.Stop(syscall.SIGTERM); code != 0 || strings.Contains(n.Log.String(), "Fatal") {
		t.Errorf("exit %d after SIGTERM", code)
	}
}
