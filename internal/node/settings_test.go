package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/node/peers"
)

// The leader may still have the lease that this node gave it before it restarted with a shorter timeout.
func TestShorterTimeoutCountsOnlyAfterTheOldLease(t *testing.T) {
	source := clock.NewManual(1)
	n := &Node{o: Options{TimeoutMilli: 300, Clock: clock.New(source, nil)}, startNano: source.MonoNano()}
	n.id.Store(1)
	answers := func(other string) []peers.Hello {
		return []peers.Hello{
			{Node: 1, Settings: map[string]string{timeoutSetting: "300"}},
			{Node: 2, Settings: map[string]string{timeoutSetting: other}},
			{Node: 3}, // has told nothing
		}
	}
	require.False(t, n.mayBreakLease(answers("300")))
	source.AdvanceMilli(4699)
	require.True(t, n.mayBreakLease(answers("5000")))
	source.AdvanceMilli(1)
	require.False(t, n.mayBreakLease(answers("5000")))
}
