package session

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
)

// quietServer is a server whose clients need no signal.
type quietServer struct{ Server }

func (quietServer) Signal() {}

// loopLab is a session that runs as in an event loop. Each redis.log takes a millisecond.
type loopLab struct {
	*lab
	clock *clock.Manual
	ex    *Executor
	s     *Session
}

func newLoopLab(t *testing.T) *loopLab {
	l := &loopLab{clock: clock.NewManual(1_800_000_000_000)}
	l.clock.AdvanceMilli(1000)
	l.lab = newLab(t, l.clock)
	l.Server = quietServer{}
	l.Logf = func(loglevel.Level, string, ...any) { l.clock.AdvanceMilli(1) }
	l.Retune(Tunables{SlowlogMicro: 1000, SlowlogMaxLen: 10})
	l.ex, l.s = l.NewExecutor(ByLoop), &l.session().s
	t.Cleanup(l.ex.Close)
	return l
}

func (l *loopLab) send(text string) { l.ex.serve(l.s, []byte(text)) }

func takesMilli(n int) string { return wire("EVAL", strings.Repeat("redis.log(0, '') ", n), "0") }

// Scripts have the time of the loop: never a later one, which the next command would take back, and never
// an earlier one, at which their request was not sent yet (I10).
func TestScriptsHaveTheTimeOfTheLoop(t *testing.T) {
	l := newLoopLab(t)
	both := wire("EVAL", "return redis.call('PTTL', 'k')", "0") + wire("PTTL", "k")
	l.send(wire("SET", "k", "v", "PX", "100"))
	l.clock.AdvanceMilli(10)
	l.send(both)
	l.clock.AdvanceMilli(10)
	l.ex.ReadClock()
	l.send(both)
	require.Equal(t, "+OK\r\n:100\r\n:100\r\n:80\r\n:80\r\n", string(l.s.out))
}

// Only one EVAL in 16 is timed. A slow one among the others ends the turn of its pipeline, and is in SLOWLOG.
func TestSlowScriptInAPipeline(t *testing.T) {
	l := newLoopLab(t)
	l.send(takesMilli(0) + strings.Repeat(takesMilli(2), 10))
	require.Equal(t, "$-1\r\n$-1\r\n", string(l.s.out))
	require.True(t, l.s.TurnOver())
	require.Equal(t, ":1\r\n", l.session().ask(wire("SLOWLOG", "LEN")))
}

// An EXEC of short scripts is suspended like one long script.
func TestExecOfShortScriptsIsSuspended(t *testing.T) {
	l := newLoopLab(t)
	l.send(wire("MULTI") + strings.Repeat(takesMilli(1), 10) + wire("EXEC"))
	require.True(t, l.ex.HasScript())
	for !l.ex.ResumeScript() {
	}
}

// The second brief script does not use the coroutine. A long one after it does, so it is suspended.
func TestLoopRunsOnlyBriefScriptsItself(t *testing.T) {
	l := newLoopLab(t)
	l.send(wire("EVAL", "return ARGV[1]", "0", "a") + wire("EVAL", "return ARGV[1]", "0", "b"))
	require.Equal(t, "$1\r\na\r\n$1\r\nb\r\n", string(l.s.out))
	require.Equal(t, "a", string(l.ex.coroutine.request.args[3]))
	l.session().ask(takesMilli(10)) // so that it is known
	l.send(takesMilli(10))
	require.True(t, l.ex.HasScript())
	for !l.ex.ResumeScript() {
	}
}

// receive passes text to a session in reads, as a loop does.
func (l *loopLab) receive(s *Session, text string) {
	shared := make([]byte, ReadBytes)
	for text != "" {
		n := copy(s.Space(shared), text)
		l.ex.Receive(s, shared, n)
		text = text[n:]
	}
}

// A suspended script reads a large argument where it has arrived. No other request may be read into that buffer meanwhile.
func TestSuspendedScriptKeepsItsLargeArgument(t *testing.T) {
	const sizeBytes = 2 * keptScratchBytes
	for name, meanwhile := range map[string]func(*loopLab){
		"its client waits":      func(*loopLab) {},
		"its client sends more": func(l *loopLab) { l.receive(l.s, wire("ECHO", strings.Repeat("c", sizeBytes))) },
		"its client has gone":   func(l *loopLab) { l.s.Release(&l.ex.Buffers) },
	} {
		t.Run(name, func(t *testing.T) {
			l, argument := newLoopLab(t), strings.Repeat("a", sizeBytes)
			script := strings.Repeat("redis.log(0, '') ", 10) + "redis.call('SET', 'k', ARGV[1])"
			l.receive(l.s, wire("EVAL", script, "0", argument))
			require.True(t, l.ex.HasScript())
			require.Less(t, cap(l.ex.coroutine.bytes), sizeBytes, "the argument was copied")
			meanwhile(l)
			l.receive(&l.session().s, wire("ECHO", strings.Repeat("b", sizeBytes)))
			require.True(t, string(l.ex.coroutine.request.args[3]) == argument, "another request has overwritten the argument")
			for !l.ex.ResumeScript() {
			}
			require.True(t, strings.Contains(l.session().ask(wire("GET", "k")), argument))
		})
	}
}
