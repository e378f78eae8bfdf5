package mover

import (
	"sync/atomic"
	"time"
)

const (
	// clientsGoneNano is how long clients, or their storm, still count as present after the mover has last seen them.
	clientsGoneNano = int64(time.Second)

	// 5,000 replays a second from result files count as a storm of retries. The rate is measured over stormLeastNano or more.
	stormGapNano   = int64(time.Second / 5000)
	stormLeastNano = int64(200 * time.Millisecond)
)

// clients notices the requests that compete with background work: writes, and replays from result files.
type clients struct {
	untilNano, stormUntilNano atomic.Int64

	// Only Work uses these.
	requests              int64 // a count that any of them changes
	sinceReads, sinceNano int64 // where the count for a storm begins
}

// lookForClients is cheap enough for each step.
func (m *Mover) lookForClients() {
	c, reads, nowNano := &m.clients, m.o.Results.Reads(), m.o.Clock.MonoNano()
	if requests := int64(m.o.Store.BeforeMarks(m.o.Journal.Last())) + reads; requests != c.requests {
		c.requests = requests
		c.untilNano.Store(nowNano + clientsGoneNano)
	}
	if passedNano := nowNano - c.sinceNano; passedNano >= stormLeastNano {
		if reads-c.sinceReads >= passedNano/stormGapNano {
			c.stormUntilNano.Store(nowNano + clientsGoneNano)
		}
		c.sinceReads, c.sinceNano = reads, nowNano
	}
}

func (m *Mover) hasClients() bool { return m.o.Clock.MonoNano() < m.clients.untilNano.Load() }

// SeesStorm tells whether work that can wait should give way to a storm of retries. On a full disk, none can wait.
func (m *Mover) SeesStorm() bool {
	return m.o.Clock.MonoNano() < m.clients.stormUntilNano.Load() && m.o.Journal.SpaceErr() == nil
}
