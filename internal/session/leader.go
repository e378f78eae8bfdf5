package session

import (
	"cmp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/notify/hub"
)

// leader is the node that clients were told to be the leader.
type leader struct {
	mu         sync.Mutex
	plain, tls string // host and port
	askers     askers

	known, leads bool // whether ClusterChanged was called before, and whether this node led then
	// ledMilli is when this node stopped leading, or started again and so may have led just before. 0: never.
	ledMilli atomic.Int64
}

// ClusterChanged must be called after each change of what Cluster.Role returns, and after each change of
// the leader or its address. Commands that wait for the decision go on. Those that wait for keys look
// whether this node still serves them.
func (c *Instance) ClusterChanged() {
	if !c.leads() {
		c.dropPlainClients()
	}
	c.keyWaits.CallAll()
	c.endShardChannels() // a snapshot may have brought another map of slots
	c.Server.Signal()
	c.announceLeader()
}

// announceLeader sends the message that clients of Sentinel expect when the leader changes.
func (c *Instance) announceLeader() {
	l := &c.leader
	l.mu.Lock()
	defer l.mu.Unlock()
	v := c.Cluster.View()
	subscribers := append(c.announceTo(false, v, &l.plain), c.announceTo(true, v, &l.tls)...)
	switch restarted := !l.known && v.Node(v.Self) != nil; {
	case v.Leads() && !l.leads:
		l.askers.settle(subscribers)
	case !v.Leads() && (l.leads || restarted):
		l.ledMilli.Store(c.Engine.Clock.NowMilli())
	}
	l.known, l.leads = true, v.Leads()
}

// announceTo tells the clients with or without TLS, because they reach the leader at different ports. It
// returns whom it has told.
func (c *Instance) announceTo(tls bool, v command.ClusterView, told *string) (subscribers []*Session) {
	v = v.For(tls)
	leader := v.Node(v.Leader)
	if leader == nil || v.Slots {
		return nil
	}
	now := leader.Host + " " + strconv.Itoa(leader.Port)
	if *told == now {
		return nil
	}
	message := v.MasterName + " " + cmp.Or(*told, now) + " " + now // the first leader follows itself
	*told = now
	c.hub.PublishTo(func(who hub.Subscriber) bool {
		s := who.(*Session)
		if s.state.TLS == tls {
			subscribers = append(subscribers, s)
		}
		return s.state.TLS == tls
	}, []byte("+switch-master"), []byte(message))
	return subscribers
}

// UseTLS says that the client uses TLS. Call it before Accept.
func (s *Session) UseTLS() { s.state.TLS = true }

// CopiesGrew must be called when more members may have a record on disk. It wakes the clients that
// WAIT for them, and costs little while no client is blocked.
func (c *Instance) CopiesGrew() {
	if c.clients.waiting.Load() > 0 {
		c.Server.Signal()
	}
}
