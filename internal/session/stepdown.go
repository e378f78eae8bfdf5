package session

import (
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// DropUndecided closes the connections that wait for records which are not durable, because this
// node of a cluster does not lead any more. The next leader gives the same numbers to other records,
// so their replies must never leave (I14). The clients have to ask again. No command may run meanwhile.
func (c *Instance) DropUndecided() {
	durable := c.Engine.Durable()
	for _, s := range c.clients.all() {
		if s.need > durable || s.mail.need() > durable {
			s.kill()
		}
	}
	if c.Engine.Loading() { // a snapshot may change any key, and no record reports that
		c.watches.MarkAll()
		c.caches.Changed([]shard.Change{{Key: nil}}, nil, 0)
	}
}

// dismiss ends the connection of a client that wrongly takes this node for the leader. Then the client looks for
// the new one. Sentinel closes such connections, too. refusal is what route has returned for its request.
//
// It returns true if the request gets no reply. Clients of leader-port know nothing of leaders: their libraries
// connect again by themselves, but pass READONLY on to the program. Only our own commands get it.
func (ex *Executor) dismiss(s *Session, cmd *command.Command, refusal error) (silently bool) {
	switch {
	case refusal == errUndecided, refusal == nil && ex.role.Waits:
	case s.state.Origin != nil:
		s.end()
		return refusal == nil || !mustKnowOutcome(cmd)
	case (refusal == errReplica || refusal == errNoLeader) && (s.ledHere || ex.instance.ledJustBefore(s)):
		s.end()
		return s.ledHere && s.resends() && !mustKnowOutcome(cmd)
	}
	return false
}

// resends reports whether the client sends a request to the next leader if it gets no reply, but fails after READONLY.
// Lettuce does, also under Spring. A request of a transaction would then run without its MULTI or WATCH.
func (s *Session) resends() bool {
	return strings.HasPrefix(s.state.LibName, "Lettuce") && s.state.Multi == nil && !s.watching.Any()
}

// balancerMilli is how long a load balancer may still send new connections to a former leader.
const balancerMilli = 120_000

// ledJustBefore reports whether s may have been sent to this node because it was the leader.
func (c *Instance) ledJustBefore(s *Session) bool {
	ledMilli := c.leader.ledMilli.Load()
	return ledMilli != 0 && s.bornMilli < ledMilli+balancerMilli
}

// need returns the greatest LSN that a message in m depends on.
func (m *mailbox) need() (lsn journal.LSN) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.letters {
		lsn = max(lsn, l.need)
	}
	return lsn
}
