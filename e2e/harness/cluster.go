package harness

import (
	"bufio"
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// Cluster is servers, usually three, that keep one store. On its clock a stall of the machine takes no time, so the leader
// changes only if the test gives a reason, and a hand-over is never given up.
type Cluster struct {
	T     *testing.T
	Clock *pace.Clock // for nodes that start from now on; nil for the machine's
	Args  []string
	Nodes []*ClusterNode
	group bool // it is one of several, and may have no slot to write in
}

// ClusterNode is one of them. It keeps its addresses and its directory when its process ends and another
// one starts.
type ClusterNode struct {
	*Server
	C *Cluster
	Place
}

// Place is where a node runs.
type Place struct {
	Host                string // for other nodes
	ClientPort, BusPort string
	Run                 []string // starts a program there, if not empty
	Dir                 string   // "" for a temporary one
	Args                []string // of this node alone
	Dial                func() (net.Conn, error)
}

// NewCluster starts a cluster on the loopback interface, and returns when all nodes vote.
func NewCluster(t *testing.T, args ...string) *Cluster {
	t.Helper()
	return NewClusterAt(t, Loopback(t), args...)
}

func Loopback(t *testing.T) (places [3]Place) {
	t.Helper()
	for i := range places {
		places[i] = onLoopback(t)
	}
	return places
}

func onLoopback(t *testing.T) Place {
	t.Helper()
	port := testserver.FreePort(t)
	return Place{
		Host: "127.0.0.1", ClientPort: port, BusPort: testserver.FreePort(t),
		Dial: func() (net.Conn, error) { return net.Dial("tcp", "127.0.0.1:"+port) },
	}
}

func NewClusterAt(t *testing.T, places [3]Place, args ...string) *Cluster {
	t.Helper()
	return NewClusterOn(t, pace.New(t), places, args...)
}

func NewClusterOn(t *testing.T, clock *pace.Clock, places [3]Place, args ...string) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Clock: clock, Args: args}
	dir := t.TempDir()
	for i, p := range places {
		p.Dir = cmp.Or(p.Dir, filepath.Join(dir, strconv.Itoa(i)))
		c.Nodes = append(c.Nodes, &ClusterNode{C: c, Place: p})
	}
	for _, n := range c.Nodes {
		n.Launch()
	}
	c.AwaitAll()
	return c
}

// list returns the value of cluster-nodes.
func (c *Cluster) list() string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, n.Host+":"+n.ClientPort+"@"+n.BusPort)
	}
	return strings.Join(all, ",")
}

// Launch starts the node and does not wait for it.
func (n *ClusterNode) Launch() {
	t := n.C.T
	t.Helper()
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	args := []string{"--port", n.ClientPort, "--dir", n.Dir, "--cluster-port", n.BusPort, "--cluster-nodes", n.C.list()}
	if n.Host != "127.0.0.1" {
		args = append(args, "--bind", "127.0.0.1 "+n.Host, "--cluster-secret", "of this test")
	}
	n.Server = LaunchOn(t, n.C.Clock, n.ClientPort, n.Dir, nil, n.Run, slices.Concat(args, n.C.Args, n.Args))
}

func (n *ClusterNode) String() string { return n.Host + ":" + n.ClientPort }

// Signal waits after SIGSTOP until the node stands still. Only one of its threads gets the signal, and the others
// go on answering until that one has had its turn.
func (n *ClusterNode) Signal(sig syscall.Signal) {
	n.C.T.Helper()
	if err := n.Cmd.Process.Signal(sig); err != nil {
		n.C.T.Fatal(err)
	}
	if sig == syscall.SIGCONT {
		n.paced.Await(true)
	}
	if sig != syscall.SIGSTOP {
		return
	}
	defer n.paced.Await(false)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(n.Cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		n.C.T.Fatalf("%s has not stopped: status %#x, %v", n, status, err)
	}
}

// Wipe kills the node and removes its directory.
func (n *ClusterNode) Wipe() {
	n.C.T.Helper()
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		n.C.T.Fatal(err)
	}
}

// Next returns another node.
func (n *ClusterNode) Next() *ClusterNode {
	return n.C.Nodes[(slices.Index(n.C.Nodes, n)+1)%len(n.C.Nodes)]
}

// Ask sends one request and returns the reply, or "" if none comes.
func (n *ClusterNode) Ask(args ...string) string {
	c, err := n.Dial()
	if err != nil {
		return ""
	}
	defer c.Close()
	return AskOn(c, args...)
}

func AskOn(c net.Conn, args ...string) string {
	c.SetDeadline(time.Now().Add(WireTimeout))
	defer c.SetDeadline(time.Time{})
	if _, err := c.Write(Encode(args...)); err != nil {
		return ""
	}
	r, err := transcript.ReadReply(bufio.NewReader(c))
	if err != nil {
		return ""
	}
	return r.String()
}

// Leads reports whether the node accepts a write on this connection. If it does, it never sends old data
// there.
func Leads(c net.Conn) bool { return AskOn(c, "SET", "written", "1") == "+OK" }

// waitFor is WaitFor on the cluster's clock, so a stall of the machine does not use up its time limit.
func (c *Cluster) waitFor(happened func() bool, complaint string) {
	c.T.Helper()
	waitOn(c.T, c.Clock, noSteps, happened, complaint)
}

// Leader waits until a node accepts writes, and returns it.
func (c *Cluster) Leader() *ClusterNode {
	c.T.Helper()
	over, end := context.WithCancel(context.Background())
	defer end()
	found := make(chan *ClusterNode, len(c.Nodes))
	for _, n := range c.Nodes {
		go func() {
			for began := time.Now(); over.Err() == nil; time.Sleep(4*time.Millisecond + pollPause(began)) {
				if conn, err := n.Dial(); err == nil {
					if c.group && leadsGroup(conn) || !c.group && Leads(conn) {
						found <- n
					}
					conn.Close()
				}
			}
		}()
	}
	for limit := timeOn(c.Clock).Add(WireTimeout); timeOn(c.Clock).Before(limit); {
		select {
		case n := <-found:
			return n
		case <-time.After(time.Second):
		}
	}
	c.T.Fatal("no node accepts writes")
	return nil
}

// Ask sends one request to the leader.
func (c *Cluster) Ask(args ...string) string {
	c.T.Helper()
	return c.Leader().Ask(args...)
}

// Want is ask with the reply that must come.
func (c *Cluster) Want(reply string, args ...string) {
	c.T.Helper()
	if got := c.Ask(args...); got != reply {
		c.T.Fatalf("%.60q: got %s, want %s", args, got, reply)
	}
}

// Lead makes this node the leader, with one hand-over.
func (n *ClusterNode) Lead() {
	c := n.C
	c.T.Helper()
	leader := c.Leader()
	if leader == n {
		return
	}
	c.waitFor(func() bool {
		return strings.Contains(leader.Ask("INFO", "replication"), "ip="+n.Host+",port="+n.ClientPort+",state=online")
	}, "the node does not follow")
	c.Want("+OK", "FAILOVER", "TO", n.Host, n.ClientPort)
	c.waitFor(func() bool { return c.Leader() == n }, "the node does not lead")
}

// AwaitAll waits until all nodes vote. Then any one of them may fail.
func (c *Cluster) AwaitAll() {
	c.T.Helper()
	c.waitFor(func() bool {
		return strings.Contains(c.Leader().Ask("INFO", "replication"), "min_slaves_good_slaves:"+strconv.Itoa(len(c.Nodes)-1))
	}, "not all nodes vote")
}

// Restart is one step of a rolling restart.
func (n *ClusterNode) Restart(args ...string) {
	n.Kill()
	n.Args = args
	n.Launch()
	n.AwaitKey("written")
	n.C.AwaitAll()
}

// AwaitDifferences waits until all nodes name these settings.
func (c *Cluster) AwaitDifferences(names string) {
	c.T.Helper()
	for _, n := range c.Nodes {
		c.waitFor(func() bool { return n.Ask("PING") != "" }, "the node does not answer")
		w := Dial(c.T, n.Server)
		c.waitFor(func() bool { return w.Info("cluster_different_settings") == names }, "INFO does not name "+strconv.Quote(names))
	}
}

func (n *ClusterNode) ID() string { return strings.Trim(n.Ask("CLUSTER", "MYID"), `"`) }

// Forget removes a member, and waits until the leader does not know it any more.
func (c *Cluster) Forget(id string) {
	c.T.Helper()
	c.waitFor(func() bool {
		return strings.Contains(c.Leader().Ask("CLUSTER", "FORGET", id), "Unknown node "+id)
	}, "the node is not removed")
}

// Readers returns a connection to the leader, and one to each other node, when all answer reads.
func (c *Cluster) Readers() (leader *Wire, others []*Wire) {
	n := c.Leader()
	for other := n.Next(); other != n; other = other.Next() {
		other.AwaitKey("written")
		others = append(others, Dial(c.T, other.Server))
	}
	return Dial(c.T, n.Server), others
}

func (c *Cluster) Addrs() (all []string) {
	for _, n := range c.Nodes {
		all = append(all, n.Addr)
	}
	return all
}
