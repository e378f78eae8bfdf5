package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/transport"
)

func TestExpiryRestsOnlyUntilADeadlineOrAWrite(t *testing.T) {
	l := newLab(t)
	m := l.session()
	for i := range 200 {
		m.ask(fmt.Sprintf("SET lasting:%d x EX 86400\r\n", i))
	}
	rest := func() {
		t.Helper()
		for range 4 {
			m.Tick()
		}
		rounds := l.eng.Store.ExpiryRounds()
		m.Tick()
		require.Equal(t, rounds, l.eng.Store.ExpiryRounds(), "the walk goes on")
	}
	expiredAfter := func(milli int64) [2]int64 {
		l.clock.AdvanceMilli(milli)
		m.Tick()
		counters := l.stats().Counters
		return [2]int64{counters[command.ExpiredKeys], counters[command.ExpiredFields]}
	}

	m.ask("SET key x EX 10\r\nHSET hash a 1 b 2\r\nHEXPIRE hash 20 FIELDS 1 a\r\n")
	rest()
	require.Equal(t, [2]int64{1, 0}, expiredAfter(10_001))
	rest()
	require.Equal(t, [2]int64{1, 1}, expiredAfter(10_000))
	rest()
	m.ask("PEXPIRE lasting:7 5\r\n")
	require.Equal(t, [2]int64{2, 1}, expiredAfter(6))
}

// eventLoops makes a server believe that it has event loops, while the test runs its ticks.
type eventLoops struct{ transport.Transport }

func (eventLoops) Name() string { return "epoll" }

func TestPauseIsLongOnlyIfEveryRequestEndsIt(t *testing.T) {
	pauseMilli := func(loops int, request string) int64 {
		l := newLab(t, func(s *setup) { s.options.IOLoops = loops })
		m := l.session()
		for range 4 {
			m.Tick()
		}
		m.ask(request)
		before := l.srv.transport.Swap(new(transport.Transport(eventLoops{})))
		defer l.srv.transport.Store(before)
		m.Tick()
		return l.srv.compactor.tickMilli - l.eng.Clock.NowMilli()
	}
	got := []int64{pauseMilli(1, "PING\r\n"), pauseMilli(2, "PING\r\n"), pauseMilli(1, "MEMORY PURGE\r\n")}
	require.Equal(t, []int64{idleMilli, 100, 100}, got)
}
