package e2e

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

// cluster is servers, usually three, that keep one store. On its clock a stall of the machine takes no time, so the leader
// changes only if the test gives a reason, and a hand-over is never given up.
type cluster struct {
	t     *testing.T
	clock *pace.Clock // for nodes that start from now on; nil for the machine's
	args  []string
	nodes []*clusterNode
	group bool // it is one of several, and may have no slot to write in
}

// clusterNode is one of them. It keeps its addresses and its directory when its process ends and another
// one starts.
type clusterNode struct {
	*server
	c *cluster
	place
}

// place is where a node runs.
type place struct {
	host                string // for other nodes
	clientPort, busPort string
	run                 []string // starts a program there, if not empty
	dir                 string   // "" for a temporary one
	args                []string // of this node alone
	dial                func() (net.Conn, error)
}

// newCluster starts a cluster on the loopback interface, and returns when all nodes vote.
func newCluster(t *testing.T, args ...string) *cluster {
	t.Helper()
	return newClusterAt(t, loopback(t), args...)
}

func loopback(t *testing.T) (places [3]place) {
	t.Helper()
	for i := range places {
		places[i] = onLoopback(t)
	}
	return places
}

func onLoopback(t *testing.T) place {
	t.Helper()
	port := testserver.FreePort(t)
	return place{
		host: "127.0.0.1", clientPort: port, busPort: testserver.FreePort(t),
		dial: func() (net.Conn, error) { return net.Dial("tcp", "127.0.0.1:"+port) },
	}
}

func newClusterAt(t *testing.T, places [3]place, args ...string) *cluster {
	t.Helper()
	return newClusterOn(t, pace.New(t), places, args...)
}

func newClusterOn(t *testing.T, clock *pace.Clock, places [3]place, args ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, clock: clock, args: args}
	dir := t.TempDir()
	for i, p := range places {
		p.dir = cmp.Or(p.dir, filepath.Join(dir, strconv.Itoa(i)))
		c.nodes = append(c.nodes, &clusterNode{c: c, place: p})
	}
	for _, n := range c.nodes {
		n.launch()
	}
	c.awaitAll()
	return c
}

// list returns the value of cluster-nodes.
func (c *cluster) list() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.host+":"+n.clientPort+"@"+n.busPort)
	}
	return strings.Join(all, ",")
}

// launch starts the node and does not wait for it.
func (n *clusterNode) launch() {
	t := n.c.t
	t.Helper()
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	args := []string{"--port", n.clientPort, "--dir", n.dir, "--cluster-port", n.busPort, "--cluster-nodes", n.c.list()}
	if n.host != "127.0.0.1" {
		args = append(args, "--bind", "127.0.0.1 "+n.host, "--cluster-secret", "of this test")
	}
	n.server = launchOn(t, n.c.clock, n.clientPort, n.dir, nil, n.run, slices.Concat(args, n.c.args, n.args))
}

func (n *clusterNode) String() string { return n.host + ":" + n.clientPort }

// signal waits after SIGSTOP until the node stands still. Only one of its threads gets the signal, and the others
// go on answering until that one has had its turn.
func (n *clusterNode) signal(sig syscall.Signal) {
	n.c.t.Helper()
	if err := n.cmd.Process.Signal(sig); err != nil {
		n.c.t.Fatal(err)
	}
	if sig == syscall.SIGCONT {
		n.paced.Await(true)
	}
	if sig != syscall.SIGSTOP {
		return
	}
	defer n.paced.Await(false)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(n.cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		n.c.t.Fatalf("%s has not stopped: status %#x, %v", n, status, err)
	}
}

// wipe kills the node and removes its directory.
func (n *clusterNode) wipe() {
	n.c.t.Helper()
	n.kill()
	if err := os.RemoveAll(n.dir); err != nil {
		n.c.t.Fatal(err)
	}
}

// next returns another node.
func (n *clusterNode) next() *clusterNode {
	return n.c.nodes[(slices.Index(n.c.nodes, n)+1)%len(n.c.nodes)]
}

// ask sends one request and returns the reply, or "" if none comes.
func (n *clusterNode) ask(args ...string) string {
	c, err := n.dial()
	if err != nil {
		return ""
	}
	defer c.Close()
	return askOn(c, args...)
}

func askOn(c net.Conn, args ...string) string {
	c.SetDeadline(time.Now().Add(wireTimeout))
	defer c.SetDeadline(time.Time{})
	if _, err := c.Write(encode(args...)); err != nil {
		return ""
	}
	r, err := transcript.ReadReply(bufio.NewReader(c))
	if err != nil {
		return ""
	}
	return r.String()
}

// leads reports whether the node accepts a write on this connection. If it does, it never sends old data
// there.
func leads(c net.Conn) bool { return askOn(c, "SET", "written", "1") == "+OK" }

// leader waits until a node accepts writes, and returns it.
func (c *cluster) leader() *clusterNode {
	c.t.Helper()
	over, end := context.WithTimeout(context.Background(), wireTimeout)
	defer end()
	found := make(chan *clusterNode, len(c.nodes))
	for _, n := range c.nodes {
		go func() {
			for began := time.Now(); over.Err() == nil; time.Sleep(4*time.Millisecond + pollPause(began)) {
				if conn, err := n.dial(); err == nil {
					if c.group && leadsGroup(conn) || !c.group && leads(conn) {
						found <- n
					}
					conn.Close()
				}
			}
		}()
	}
	select {
	case n := <-found:
		return n
	case <-over.Done():
		c.t.Fatal("no node accepts writes")
		return nil
	}
}

// ask sends one request to the leader.
func (c *cluster) ask(args ...string) string {
	c.t.Helper()
	return c.leader().ask(args...)
}

// want is ask with the reply that must come.
func (c *cluster) want(reply string, args ...string) {
	c.t.Helper()
	if got := c.ask(args...); got != reply {
		c.t.Fatalf("%.60q: got %s, want %s", args, got, reply)
	}
}

// lead makes this node the leader, with one hand-over.
func (n *clusterNode) lead() {
	c := n.c
	c.t.Helper()
	leader := c.leader()
	if leader == n {
		return
	}
	waitFor(c.t, func() bool {
		return strings.Contains(leader.ask("INFO", "replication"), "ip="+n.host+",port="+n.clientPort+",state=online")
	}, "the node does not follow")
	c.want("+OK", "FAILOVER", "TO", n.host, n.clientPort)
	waitFor(c.t, func() bool { return c.leader() == n }, "the node does not lead")
}

// awaitAll waits until all nodes vote. Then any one of them may fail.
func (c *cluster) awaitAll() {
	c.t.Helper()
	waitFor(c.t, func() bool {
		return strings.Contains(c.leader().ask("INFO", "replication"), "min_slaves_good_slaves:"+strconv.Itoa(len(c.nodes)-1))
	}, "not all nodes vote")
}
