package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
)

// fillAndDelete writes keys and deletes nine of ten, so that the slabs are mostly
// empty.
func fillAndDelete(m *mem) {
	for i := range 20_000 {
		require.Equal(m.t, "+OK\r\n", m.do("SET", fmt.Sprint("key", i), strings.Repeat("v", 300)))
	}
	for i := range 20_000 {
		if i%10 != 0 {
			require.Equal(m.t, ":1\r\n", m.do("DEL", fmt.Sprint("key", i)))
		}
	}
}

func (l *lab) compactBy(r session.CompactionRules) {
	t := *l.srv.instance.Tunables()
	t.Compaction = r
	l.srv.Retune(t)
}

func (l *lab) tickUntil(m *mem, what string, done func() bool) {
	l.t.Helper()
	for began := time.Now(); !done(); {
		require.Less(l.t, time.Since(began), time.Minute, "it never came to that: %s", what)
		if next := m.Tick(); l.clock != nil {
			l.clock.AdvanceMilli(int64(next))
		}
	}
}

// Memory of deleted keys is compacted when that is enabled. CONFIG SET enables it at
// once, and INFO shows it.
func TestCompactionRuns(t *testing.T) {
	l := newLab(t)
	m := l.session()
	fillAndDelete(m)
	waste := func() int64 { w, _ := l.eng.Store.Waste(); return w }
	before := waste()
	for range 50 {
		m.Tick()
	}
	require.Zero(t, l.eng.Store.Compaction().Passes, "compaction is off")
	l.compactBy(session.CompactionRules{Enabled: true, IgnoreBytes: 1 << 20, LowerPercent: 10, UpperPercent: 50, MinShare: 1, MaxShare: 25})
	l.tickUntil(m, "memory falls", func() bool { return waste() < before/2 })
	require.NotZero(t, l.eng.Store.Compaction().KeysMoved)
	l.tickUntil(m, "a round ends", func() bool { return !l.srv.compactor.running })
	info := m.do("INFO", "memory", "stats")
	require.Contains(t, info, "active_defrag_running:0\r\n")
	require.NotContains(t, info, "active_defrag_hits:0\r\n")
	require.NotContains(t, info, "active_defrag_key_hits:0\r\n")
	require.Equal(t, "+OK\r\n", m.do("CONFIG", "RESETSTAT"))
	require.Contains(t, m.do("INFO", "stats"), "active_defrag_hits:0\r\n")
	require.NoError(t, l.eng.Store.Check())
	require.Contains(t, m.do("GET", "key10"), strings.Repeat("v", 300))
}

// MEMORY PURGE compacts even if compaction is disabled. It also returns empty slabs
// that would otherwise be kept for reuse.
func TestPurge(t *testing.T) {
	l := newLab(t, inMemory)
	m := l.session()
	fillAndDelete(m)
	waste := func() int64 { w, _ := l.eng.Store.Waste(); return w }
	before := waste()
	require.Equal(t, "+OK\r\n", m.do("MEMORY", "PURGE"))
	l.tickUntil(m, "memory falls", func() bool { return waste() < before/2 && !l.srv.compactor.running })
	passes := l.eng.Store.Compaction().Passes
	require.NotZero(t, passes)
	for range 50 {
		m.Tick()
	}
	require.Equal(t, passes, l.eng.Store.Compaction().Passes, "a purge is one round")
	require.NoError(t, l.eng.Store.Check())
}

// Compaction's share of a processor grows with the waste, between the two limits.
func TestCompactionShare(t *testing.T) {
	r := session.CompactionRules{LowerPercent: 10, UpperPercent: 50, MinShare: 5, MaxShare: 25}
	f := func(waste, live, want int64) {
		t.Helper()
		require.Equal(t, want, shareFor(&r, waste, live))
	}
	f(0, 100, 5)
	f(10, 100, 5)
	f(30, 100, 15)
	f(50, 100, 25)
	f(500, 100, 25)
	f(1, 0, 25)
	r = session.CompactionRules{LowerPercent: 10, UpperPercent: 5, MinShare: 30, MaxShare: 20}
	f(20, 100, 30)
}

// During a compaction round there are more ticks, but the other background work does
// not run more often.
func TestCompactionPauses(t *testing.T) {
	l := newLab(t, inMemory)
	m := l.session()
	fillAndDelete(m)
	l.compactBy(session.CompactionRules{Enabled: true, IgnoreBytes: 1, UpperPercent: 1, MinShare: 10, MaxShare: 10})
	next := m.Tick()
	require.True(t, l.srv.compactor.running || l.eng.Store.Compaction().Passes > 0)
	if l.srv.compactor.running {
		require.LessOrEqual(t, next, 2, "a slice of 0.1 ms is a tenth of the time")
	}
	whole := l.srv.compactor.tickMilli
	m.Tick()
	if l.srv.compactor.running {
		require.Equal(t, whole, l.srv.compactor.tickMilli, "a whole tick came early")
	}
}
