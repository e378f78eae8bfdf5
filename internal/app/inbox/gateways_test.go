package inbox_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// A gateway sees the deliveries of the others run, but not how they end.

func TestHangsOnOneGatewayDoNotTakeAllRetryPlacesOnAnother(t *testing.T) {
	s := newDefaultSimulation()
	s.gateways = append(s.gateways, &gateway{Pacer: inbox.NewPacer(s.Rules), next: pollPause / 2})
	for lane := range s.Concurrency / 2 {
		s.send(0, fmt.Sprint("/bad", lane), hangs)
	}
	var good []*event
	for round := range time.Duration(3) { // beside the first retries, and beside later ones
		good = append(good, s.send((round+1)*s.MaxWait+8*time.Second, fmt.Sprint("/good", round), stumbles))
	}
	s.run()
	require.Empty(t, s.faults)
	for _, e := range good {
		require.Less(t, e.done-e.arrived, soon)
	}
}
