//go:build integration

package inbox_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// leaveBacklog stores events as a long outage leaves them: their next retries are due in eight minutes.
func (s *simulation) leaveBacklog(lanes, events int, b behaviour) {
	for i := range events {
		s.send(0, fmt.Sprint("/", b, "/", i%lanes), b)
		s.steps[0].do()
		s.steps = nil
		d := s.store.Exchange(s.clock(), inbox.Turn{Running: 1}).Deliveries[0]
		report := inbox.Report{ID: d.ID, State: inbox.Waiting, Delay: 8 * time.Minute, Queue: inbox.RetryQueue(d.Event.Lane()), Progress: inbox.Progress{Failures: 10}}
		s.store.Exchange(s.clock(), inbox.Turn{Reports: []inbox.Report{report}})
	}
}

func TestTheBacklogOfManyLanesDrainsSoonAfterAnOutage(t *testing.T) {
	for lanes, latency := range map[int]time.Duration{500: 100 * time.Millisecond, 1200: 0} { // a gateway remembers 1,000 queues
		s := newDefaultSimulation()
		s.Latency = latency
		s.leaveBacklog(1, 1, fails)
		s.leaveBacklog(lanes, 2*lanes, accepts)
		s.run()
		require.Empty(t, s.faults)
		require.Less(t, s.now, 30*time.Second, "with %d lanes", lanes)
		require.LessOrEqual(t, s.events["0"].attempts, 3, "a lane that still fails keeps its backoff")
	}
}

func TestManyLanesThatStillFailGetFewEarlyRetries(t *testing.T) {
	s := newDefaultSimulation()
	s.leaveBacklog(1200, 1200, fails)
	s.send(0, "/good", accepts)
	s.send(10*time.Second, "/good", accepts)
	s.run()
	require.Less(t, len(s.starts), 300)
}
