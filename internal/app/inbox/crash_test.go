package inbox_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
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

// All handlers hang, and a supervisor restarts the service. That makes suspects of all lanes, and two of them still hang.
func TestAHangingSuspectDoesNotHoldUpTheOthers(t *testing.T) {
	const lanes, restarts, restartEvery, longestTurn = 6, 4, 30 * time.Second, 16 * time.Second
	for firstHanging := range lanes - 1 { // the lanes' names decide the order of the turns
		s := newDefaultSimulation()
		s.MaxWait, s.Outage, s.Until = 5*time.Minute, hangs, restarts*restartEvery
		for lane := range lanes {
			b := accepts
			if lane == firstHanging || lane == firstHanging+1 {
				b = hangs
			}
			s.send(0, fmt.Sprint("/", lane), b)
		}
		for restart := range time.Duration(restarts) {
			s.at((restart+1)*restartEvery, s.crash)
		}
		s.run()
		require.Empty(t, s.faults)
		require.False(t, s.anyGoodWaits())
		require.Less(t, s.now-s.Until, 2*longestTurn+soon, "each hanging lane may take one turn")
	}
}

// With a turn that always ends after a second, the good event begins before the crash, and needs nine attempts or more.
func TestATurnGrowsUntilItOutlastsALateCrash(t *testing.T) {
	for seed := range uint64(12) {
		s := newDefaultSimulation()
		s.Rand, s.RetryFor = rand.New(rand.NewPCG(seed, 0)), 10*time.Minute
		for range 3 {
			s.send(0, fmt.Sprint("/bad/", seed), crashesLate)
		}
		good := s.send(0, "/good", isSlow)
		s.run()
		require.Empty(t, s.faults)
		require.Equal(t, inbox.Delivered, good.state)
		require.LessOrEqual(t, good.attempts, 7)
	}
}
