package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
)

// No tick runs here, so the mover is as far behind as it can be.
func TestResultsOfOpenOperationsDoNotPileUpAtTheMemoryLimit(t *testing.T) {
	const limitBytes, operations, resultBytes = 1 << 20, 30, 500 << 10
	l := newLab(t, onDisk, tuned(func(t *session.Tunables) {
		t.MaxMemory, t.Checkpoint.MaxMemoryBytes, t.Compaction.UrgentBytes, t.IdleBufferBytes = limitBytes, limitBytes, limitBytes, 1<<10
	}))
	s := l.session()
	for i := range operations {
		require.Contains(t, s.do("IDEM", fmt.Sprint(i), "BEGIN", "f", "me", "600000"), "acquired")
	}
	beforeBytes := l.eng.Store.ArenaBytes()
	for i := range operations {
		require.Contains(t, s.do("IDEM", fmt.Sprint(i), "COMPLETE", "f", "me", strings.Repeat("-", resultBytes)), ":1")
		require.Less(t, l.eng.Store.ArenaBytes(), beforeBytes+3*resultBytes)
	}
}

func TestCompactionIgnoresItsThresholdNearTheMemoryLimit(t *testing.T) {
	l := newLab(t, inMemory)
	m := l.session()
	fillAndDelete(m)
	heldBytes := l.eng.Store.ArenaBytes()
	rules := session.CompactionRules{Enabled: true, IgnoreBytes: 1 << 20, LowerPercent: 100_000, MaxShare: 25, UrgentBytes: heldBytes}
	l.compactBy(rules)
	m.Tick()
	require.Zero(t, l.eng.Store.Compaction())
	rules.UrgentBytes /= 2
	l.compactBy(rules)
	l.tickUntil(m, "memory falls", func() bool { return l.eng.Store.ArenaBytes() < heldBytes/3*2 })
}
