package inbox_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEventsThatCrashTheServiceDoNotStarveGoodOnes(t *testing.T) {
	for _, crashing := range []int{5, 50} {
		s := newDefaultSimulation()
		for range crashing {
			s.send(0, "/crash", crashes)
		}
		for range 30 {
			s.send(100*time.Millisecond, "/good", accepts)
		}
		s.run()
		require.Empty(t, s.faults)
		require.False(t, s.anyGoodWaits())
		require.LessOrEqual(t, int(s.downTime/restartTime), 5, "crashes until the good events were delivered, with %d bad events", crashing)
	}
}

// With this seed, a good event came back in the same turn as a crashing one, nine times, and became a dead letter.
func TestAGoodEventDoesNotShareTheFateOfACrashingOne(t *testing.T) { holds(t, 1798984588) }
