package server

import (
	"fmt"
	"regexp"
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

// docs/operating/sizing.md promises that the memory of a completed record does not depend on its result.
func TestEveryKindOfCompletedRecordFitsTheSizingTable(t *testing.T) {
	const mostEntryBytes = 96
	l := newLab(t, onDisk, func(s *setup) { s.results.AfterBytes = 32 << 20 })
	s, key := l.session(), strings.Repeat("k", 37)
	check := func(kind string) {
		l.eng.Mover.Flush()
		require.EqualValues(t, 1, l.eng.Store.Memory().Records, kind)
		require.LessOrEqual(t, l.eng.Store.Memory().RecordBytes, int64(mostEntryBytes), kind)
		s.do("FLUSHALL")
	}
	claim := func(options ...string) (token string) {
		return regexp.MustCompile(`[0-9a-f]{32}`).FindString(s.do(append([]string{"DEDUP", key, "CLAIM", "1000"}, options...)...))
	}
	s.do("ONCE", key, "1000")
	check("ONCE")
	require.NotContains(t, s.do("DEDUP", key, "ACCEPT", claim()), "-")
	check("DEDUP without a result")
	for _, resultBytes := range []int{0, 2, 34, 35, 100, 1000} {
		for _, fingerprint := range []string{"f", strings.Repeat("f", 64)} {
			result := strings.Repeat("r", resultBytes)
			s.do("IDEM", key, "BEGIN", fingerprint, "o", "1000")
			s.do("IDEM", key, "COMPLETE", fingerprint, "o", result)
			check("IDEM " + fingerprint + " " + result)
			s.do("DEDUP", key, "ACCEPT", claim("FINGERPRINT", fingerprint), "RESULT", result)
			check("DEDUP " + fingerprint + " " + result)
		}
	}
}

// A write does not wait for the mover, because a renewal behind it on the same connection would wait too.
func TestABurstOfResultsStopsOnlyNewOperationsUntilTheyHaveMoved(t *testing.T) {
	const limitBytes = 1 << 20
	l := newLab(t, onDisk, tuned(func(t *session.Tunables) { t.MaxMemory, t.Checkpoint.MaxMemoryBytes = limitBytes, limitBytes }))
	s := l.session()
	for _, key := range []string{"a", "b", "c"} {
		require.Contains(t, s.do("IDEM", key, "BEGIN", "f", "me", "600000"), "acquired")
	}
	for _, key := range []string{"a", "b", "c"} {
		require.Contains(t, s.do("IDEM", key, "COMPLETE", "f", "me", strings.Repeat("-", limitBytes/2)), ":1")
	}
	require.Equal(t, refusedOOM, s.do("IDEM", "new", "BEGIN", "f", "me", "600000"))
	require.Contains(t, s.do("IDEM", "a", "BEGIN", "f", "other", "600000"), "completed")
	l.tickUntil(s, "the results move", func() bool { return l.eng.ResultStatus().Records == 3 })
	require.Contains(t, s.do("IDEM", "new", "BEGIN", "f", "other", "600000"), "acquired")
}
