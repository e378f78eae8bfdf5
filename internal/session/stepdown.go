package session

import (
	"github.com/hapaxkv/hapax/internal/journal"
	"github.com/hapaxkv/hapax/internal/shard"
)

// DropUndecided closes the connections that wait for records which are not durable, because this
// node of a cluster does not lead any more. The next leader gives the same numbers to other records,
// so their replies must never leave (I14). The clients have to ask again. No command may run meanwhile.
func (c *Common) DropUndecided() {
	durable := c.Engine.Durable()
	for _, s := range c.clients.all() {
		if s.need > durable || s.mail.need() > durable {
			s.kill()
		}
	}
	if c.Engine.Loading() { // a snapshot may change any key, and no record reports that
		c.watches.markAll()
		c.caches.Changed([]shard.Change{{Key: nil}}, nil, 0)
	}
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
