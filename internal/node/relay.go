package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// The clients of leader-port are served by the leader. Their connections end in one of three ways:
//
//   - A node that stops leading closes them: most at once, the rest at their next request or after graceTicks.
//   - A node that passes them on closes them when it has not heard that leader for cluster-node-timeout.
//   - The leader closes those of a node that has fallen silent. Otherwise their BLPOP would still take elements.

const (
	// leaderPatience is how many times cluster-node-timeout a new client waits for a leader. An election begins
	// after at most two.
	leaderPatience = 3
	firstPause     = 2 * time.Millisecond // between two attempts. A planned change takes some milliseconds
	longestPause   = 50 * time.Millisecond
	// graceTicks is how long a former leader keeps connections that use IDEM and the like. Busy ones have left by
	// then, with a reply that says that their request did nothing.
	graceTicks = electionTicks / 2
)

const errUnserved = peers.Refusal("no node leads, or this node does not reach the leader")

// relay knows the leaders that this node passes clients to.
type relay struct {
	mu      sync.Mutex
	leaders map[uint64]*heardLeader

	took atomic.Bool // this node has taken clients, and has not closed them all since

	// Only watchRelays uses these.
	up          []uint64 // the nodes that answered this leader at the last tick
	formerTicks int      // since this node has led
}

type heardLeader struct {
	id        uint64
	heardNano int64           // when it was last heard as the leader
	lasts     context.Context // its end closes the connections to this leader
	end       context.CancelFunc
}

// Relay waits for a leader that serves a client of leader-port. It returns the connection for the client's bytes,
// or nil if this node leads. When heard ends, the caller must close both connections. The error is for the client.
func (n *Node) Relay(ctx context.Context, client *net.TCPConn, tls bool) (leader net.Conn, heard context.Context, err error) {
	giveUpNano := n.o.Clock.MonoNano() + leaderPatience*int64(n.o.TimeoutMilli)*1e6
	for pause := firstPause; !n.takesClients(); pause = min(2*pause, longestPause) {
		if leader, heard, err = n.introduce(client, tls); err == nil {
			return leader, heard, nil
		}
		if n.o.Clock.MonoNano() >= giveUpNano || !sleep(ctx, pause) {
			refusal := errUnserved // other errors name addresses, and the client has not logged in
			errors.As(err, &refusal)
			return nil, nil, refusal
		}
	}
	return nil, nil, nil
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	ticks, stop := clock.NewTicker(d)
	defer stop()
	select {
	case <-ticks:
		return true
	case <-ctx.Done():
		return false
	}
}

func (n *Node) takesClients() bool {
	g := n.group()
	takes := g != nil && g.Leads() && n.formed.Load() && !n.handsOver.Load()
	if takes {
		n.relay.took.Store(true)
	}
	return takes
}

// introduce connects a client with another node that leads.
func (n *Node) introduce(client *net.TCPConn, tls bool) (net.Conn, context.Context, error) {
	leader := n.hearLeaders(n.group())
	if leader == nil {
		return nil, nil, errUnserved
	}
	conn, err := n.peers.Introduce(leader.lasts, peers.Client{
		Cluster: n.cluster.Load(), From: n.id.Load(), To: leader.id, TLS: tls,
		Addr: client.RemoteAddr().(*net.TCPAddr).AddrPort(), LocalAddr: client.LocalAddr().(*net.TCPAddr).AddrPort(),
	})
	return conn, leader.lasts, err
}

// takeClient is peers.Options.Client.
func (n *Node) takeClient(c peers.Client) (serve func(net.Conn), refusal peers.Refusal) {
	switch {
	case !n.takesClients() || c.To != n.id.Load():
		return nil, errUnserved
	case c.Cluster != n.cluster.Load() || (*n.members.Load())[c.From] == "":
		return nil, "this node is not a member of the leader's cluster"
	case c.TLS && !n.srv.HasTLS():
		return nil, "the leader has no certificate. Set tls-leader-port on all nodes"
	}
	from := &command.Origin{Addr: c.Addr.String(), LocalAddr: c.LocalAddr.String(), TLS: c.TLS, Node: c.From}
	return func(socket net.Conn) { n.srv.Adopt(socket, from) }, ""
}

// hearLeaders ends the connections to leaders that have been silent for too long. It returns the present leader,
// or nil if that is silent or this node.
func (n *Node) hearLeaders(g *replica.Group) *heardLeader {
	if g == nil {
		return nil
	}
	r := &n.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	present := g.Leader()
	if present != 0 && present != n.id.Load() {
		if r.leaders[present] == nil {
			l := &heardLeader{id: present}
			l.lasts, l.end = context.WithCancel(n.stop)
			r.leaders[present] = l
		}
		r.leaders[present].heardNano = n.heardNano.Load()
	}
	for id, l := range r.leaders {
		if n.o.Clock.MonoNano()-l.heardNano >= int64(n.o.TimeoutMilli)*1e6 {
			l.end()
			delete(r.leaders, id)
		}
	}
	return r.leaders[present]
}

// watchRelays closes the connections of a former leader, and those whose other node has fallen silent.
func (n *Node) watchRelays(g *replica.Group, _ int) {
	n.hearLeaders(g)
	r, members := &n.relay, g.Peers()
	if members == nil { // this node does not lead
		r.up = nil
		if r.formerTicks++; r.formerTicks > graceTicks && r.took.Swap(false) {
			n.srv.DropClientsOf(0)
		}
		return
	}
	var up []uint64
	for _, p := range members {
		if p.Active {
			up = append(up, p.ID)
		}
	}
	for _, id := range r.up {
		if !slices.Contains(up, id) {
			n.srv.DropClientsOf(id)
		}
	}
	r.up, r.formerTicks = up, 0
}
