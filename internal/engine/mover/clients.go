package mover

import (
	"sync/atomic"
	"time"
)

// clientsGoneNano is how long after their last request clients still count as present.
const clientsGoneNano = int64(time.Second)

// clients notices the requests that compete with the mover: writes, and replays from result files. A storm of retries has
// only the second kind.
type clients struct {
	requests  atomic.Int64 // a count that any of them changes
	untilNano atomic.Int64
}

// lookForClients is cheap enough for each step.
func (m *Mover) lookForClients() {
	requests := int64(m.o.Store.BeforeMarks(m.o.Journal.Last())) + m.o.Results.Reads()
	if m.clients.requests.Swap(requests) != requests {
		m.clients.untilNano.Store(m.o.Clock.MonoNano() + clientsGoneNano)
	}
}

func (m *Mover) hasClients() bool { return m.o.Clock.MonoNano() < m.clients.untilNano.Load() }
