package inbox_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
)

// A URL with the id of an order makes each event a lane. This test has more lanes than TestSimulation.

// newDefaultSimulation has one gateway, and no events. It runs until the good events are delivered.
func newDefaultSimulation() *simulation {
	s := &simulation{Rand: rand.New(rand.NewPCG(1, 0)), store: storetest.NewMemory(), events: map[string]*event{}}
	s.Rules, s.MaxWait = inbox.Rules{RetryDelay: time.Second, RetryFor: time.Hour, Concurrency: 16}, 15*time.Second
	s.gateways = []*gateway{{Pacer: inbox.NewPacer(s.Rules)}}
	return s
}

func (s *simulation) send(at time.Duration, target string, b behaviour) *event {
	e := &event{id: fmt.Sprint(len(s.events)), lane: b, arrived: at, state: inbox.Waiting}
	s.events[e.id], s.open = e, s.open+1
	s.at(at, func() { s.store.Add(s.clock(), &inbox.Event{ID: e.id, Target: target}) })
	return e
}

func TestAProvenLaneDoesNotWaitForHundredsOfHangingOnes(t *testing.T) {
	s := newDefaultSimulation()
	s.send(0, "/good", accepts)
	for order := range 300 {
		s.send(time.Second, fmt.Sprint("/bad?order=", order), hangs)
	}
	first, later := s.send(5*time.Second, "/good", accepts), s.send(40*time.Second, "/good", accepts)
	s.run()
	require.Empty(t, s.faults)
	require.Less(t, first.done-first.arrived, s.MaxWait+soon)
	require.Less(t, later.done-later.arrived, soon)
}
