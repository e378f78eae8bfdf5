package server

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
)

func TestProtocolErrorAnswersAndCloses(t *testing.T) {
	for _, c := range []struct{ sent, want string }{
		{"*1\r\n+x\r\n", "-ERR Protocol error: expected '$', got '+'\r\n"},
		{"*-x\r\n", "-ERR Protocol error: invalid multibulk length\r\n"},
		{"*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
		{"*1\r\n$536870913\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
		{"set a \"b\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n"},
		{strings.Repeat("x", 70_000), "-ERR Protocol error: too big inline request\r\n"},
	} {
		m := newLab(t).session()
		require.Equal(t, "+PONG\r\n"+c.want, m.ask("PING\r\n"+c.sent))
		require.True(t, m.Closed())
		require.ErrorIs(t, m.Feed([]byte("PING\r\n")), session.ErrClosed)
	}
}

func TestProtocolErrorKeepsQuietWhenTold(t *testing.T) {
	for _, c := range []struct{ before, want string }{
		{"CLIENT REPLY OFF\r\n", ""},
		{"CLIENT REPLY SKIP\r\n", ""},
		{"CLIENT REPLY SKIP\r\nPING\r\n", "-ERR Protocol error: expected '$', got '+'\r\n"},
	} {
		m := newLab(t).session()
		require.Equal(t, c.want, m.ask(c.before+"*1\r\n+x\r\n"), c.before)
		require.True(t, m.Closed())
	}
}

func TestProtocolErrorStopsWhatFollows(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.ask("*1\r\n+x\r\n" + wire("SET", "a", "1"))
	require.Equal(t, "$-1\r\n", l.session().do("GET", "a"))
}

func TestHTTPIsCutOffWithoutAReply(t *testing.T) {
	for _, sent := range []string{"POST / HTTP/1.1\r\n", "Host: example\r\n"} {
		l := newLab(t)
		m := l.session()
		require.Empty(t, m.ask(sent+"PING\r\n"))
		require.True(t, m.Closed())
		require.Contains(t, l.logs.String(), "SECURITY ATTACK")
	}
	m := newLab(t).session()
	require.Equal(t, "-ERR wrong number of arguments for 'get' command\r\n", m.ask("GET / HTTP/1.1\r\nHost: x\r\n"))
	require.True(t, m.Closed())
}

func TestAuthentication(t *testing.T) {
	l := newLab(t)
	l.srv.instance.Users.Require("secret")
	m := l.session()
	require.Equal(t, "-NOAUTH Authentication required.\r\n", m.do("GET", "a"))
	require.Equal(t, "-NOAUTH Authentication required.\r\n", m.do("PING"))
	require.Contains(t, m.do("AUTH", "wrong"), "-WRONGPASS")
	require.Equal(t, "-NOAUTH Authentication required.\r\n", m.do("GET", "a"))
	// After AUTH, the same pipeline may have arguments over the small limits.
	require.Equal(t, "+OK\r\n+OK\r\n", m.ask(wire("AUTH", "secret")+wire("SET", "a", strings.Repeat("v", 20_000))))
	require.Equal(t, ":20000\r\n", m.do("STRLEN", "a"))

	fresh := l.session()
	require.Equal(t, "-ERR Protocol error: unauthenticated bulk length\r\n", fresh.ask("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$16385\r\n"))
	fresh = l.session()
	require.Equal(t, "-ERR Protocol error: unauthenticated multibulk length\r\n", fresh.ask("*11\r\n"))

	// Without a password, every client may run commands.
	waiting := l.session()
	require.Equal(t, "-NOAUTH Authentication required.\r\n", waiting.do("GET", "a"))
	l.srv.instance.Users.Require("")
	require.Equal(t, ":20000\r\n", waiting.do("STRLEN", "a"))
}

func TestLoadingAnswers(t *testing.T) {
	l := newLab(t, func(s *setup) { s.loading = true })
	m := l.session()
	require.Equal(t, "-LOADING Redis is loading the dataset in memory\r\n", m.do("GET", "a"))
	require.Equal(t, "-LOADING Redis is loading the dataset in memory\r\n", m.do("WATCH", "a"))
	require.Contains(t, m.do("CLIENT", "ID"), ":")
	require.Equal(t, "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n", m.ask("MULTI\r\nCLIENT ID\r\nEXEC\r\n"))
	require.Contains(t, m.do("INFO", "persistence"), "loading:1")
	require.NoError(t, l.eng.Recover())
	require.Equal(t, "$-1\r\n", m.do("GET", "a"))
	require.Contains(t, m.do("INFO", "persistence"), "loading:0")
}

// A stop does not wait for a long load.
func TestStopDuringTheLoad(t *testing.T) {
	first := newLab(t)
	require.Equal(t, "+OK\r\n", first.session().do("SET", "a", "1"))
	require.NoError(t, first.eng.Close())
	disk := first.fs
	first.eng = nil

	reached, goOn := make(chan struct{}, 1), make(chan struct{})
	disk.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: "wal", Nth: 1, Before: func() {
		reached <- struct{}{}
		<-goOn
	}})
	l := newLab(t, func(s *setup) { s.files, s.loading, s.realTime = disk, true, true })
	l.start()
	<-reached
	l.stop()
	eventually(t, "the stop reached the engine", l.eng.Stopping)
	close(goOn)
	require.NoError(t, <-l.served, "an orderly stop")
	l.served = nil
	require.True(t, l.eng.Loading(), "it did not load to the end")
	require.Contains(t, l.logs.String(), "Stopped while the log was being loaded")
}

func TestReplyModes(t *testing.T) {
	m := newLab(t).session()
	require.Equal(t, "+PONG\r\n", m.ask("CLIENT REPLY SKIP\r\nPING\r\nPING\r\n"))
	require.Equal(t, "+PONG\r\n", m.ask("CLIENT REPLY SKIP\r\nNOSUCH\r\nPING\r\n"), "a refusal is a reply too")
	require.Equal(t, "+OK\r\n$1\r\n1\r\n", m.ask("CLIENT REPLY OFF\r\nSET a 1\r\nNOSUCH\r\nCLIENT REPLY ON\r\nGET a\r\n"))
}

func TestErrorRollsTheReplyBack(t *testing.T) {
	m := newLab(t).session()
	require.Equal(t, "+PONG\r\n-ERR value is not an integer or out of range\r\n+PONG\r\n",
		m.ask("PING\r\nSET a x\r\nINCR a\r\nPING\r\n")[:7]+m.ask("INCR a\r\nPING\r\n"))
	require.Equal(t, "-ERR value is not an integer or out of range\r\n", m.do("GETRANGE", "a", "x", "1"))
}

func TestQuitClosesAfterItsReply(t *testing.T) {
	l := newLab(t)
	m := l.session()
	require.Equal(t, "+OK\r\n+OK\r\n", m.ask("SET a 1\r\nQUIT\r\nSET a 2\r\n"))
	require.True(t, m.Closed())
	require.Equal(t, "$1\r\n1\r\n", l.session().do("GET", "a"))
}

// An inline request is unquoted in the read buffer. If it has to wait, it must not be
// unquoted a second time.
func TestInlineThatWaitsKeepsItsWords(t *testing.T) {
	m := newLab(t).session()
	require.Equal(t, "+OK\r\n+OK\r\n$3\r\na b\r\n", m.ask("SET x 1\r\nCLIENT SETNAME \"a-b\"\r\nECHO \"a b\"\r\n"))
	require.Equal(t, "+OK\r\n-ERR unknown subcommand 'x\"y'. Try CLIENT HELP.\r\n",
		m.ask("SET x 1\r\nCLIENT \"x\\\"y\" \"a'b\"\r\n"))
	require.Equal(t, "+OK\r\n*1\r\n$5\r\n \"k\" \r\n", m.ask("SET \" \\\"k\\\" \" 1\r\nKEYS \" \\\"*\"\r\n"))
}

func TestQueryBufferLimitCloses(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.QueryBufferLimit = 100_000 }))
	m := l.session()
	require.NoError(t, m.Feed([]byte("*2\r\n$4\r\nECHO\r\n$300000\r\n"+strings.Repeat("x", 99_000))))
	require.False(t, m.Closed())
	require.NoError(t, m.Feed([]byte(strings.Repeat("x", 10_000))))
	require.True(t, m.Closed())
	require.EqualValues(t, 1, l.stats().Counters[command.QueryLimitCloses])
}

// The server stops running a client's commands when its unread replies pile up (I12).
func TestOutputPausesExecution(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.OutputPauseBytes = 10_000 }))
	m := l.session()
	require.Equal(t, "+OK\r\n", m.do("SET", "k", strings.Repeat("v", 4000)))
	m.feed(strings.Repeat(wire("GET", "k"), 400))
	require.Less(t, len(m.Held()), 10_000+2*4100, "one reply over the limit, no more")
	require.EqualValues(t, 1+3, l.stats().Counters[command.CommandCalls])
	require.NoError(t, m.Commit())
	require.Len(t, m.Output(), 400*(4000+len("$4000\r\n\r\n")), "all replies come as the client reads")
}

// A single valid reply can be delivered, even if it is larger than the limits.
func TestLargeReplyIsDelivered(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.OutputPauseBytes, t.Output.HardBytes = 1000, 2000 }))
	m := l.session()
	big := strings.Repeat("v", 1_000_000)
	require.Equal(t, "+OK\r\n", m.do("SET", "k", big))
	require.Equal(t, "$1000000\r\n"+big+"\r\n+PONG\r\n", m.ask(wire("GET", "k")+"PING\r\n"))
	require.False(t, m.Closed())
}

func TestEndOfInputAnswersEverything(t *testing.T) {
	m := newLab(t).session()
	m.feed("SET a 1\r\nKEYS *\r\nGET a\r\nGET")
	require.False(t, m.Closed())
	m.End()
	require.NoError(t, m.Commit())
	require.Equal(t, "+OK\r\n*1\r\n$1\r\na\r\n$1\r\n1\r\n", string(m.Output()))
	require.True(t, m.Closed())
}

func TestHotCommandsAllocateNothing(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.do("SET", "key", "value")
	m.do("IDEM", "op", "BEGIN", "fp", "owner", "60000")
	m.do("IDEM", "done", "BEGIN", "fp", "owner", "60000")
	require.Equal(t, ":1\r\n", m.do("IDEM", "done", "COMPLETE", "fp", "owner", "result"))
	held := claimed(t, m.do("DEDUP", "held", "CLAIM", "60000"))
	m.ask("RPUSH list a b\r\nZADD sorted 1 a 2 b\r\nHSET hash a 1\r\n")
	for name, text := range map[string]string{
		"GET":            wire("GET", "key"),
		"GET of nothing": wire("GET", "none"),
		"SET existing":   wire("SET", "key", "VALUE"),
		"IDEM pending":   wire("IDEM", "op", "BEGIN", "fp", "other", "60000"),
		"IDEM conflict":  wire("IDEM", "op", "BEGIN", "fp2", "other", "60000"),
		"IDEM completed": wire("IDEM", "done", "BEGIN", "fp", "other", "60000"),
		"DEDUP inflight": wire("DEDUP", "held", "CLAIM", "60000"),
		"DEDUP stale":    wire("DEDUP", "held", "ACCEPT", "other"),
		"DEDUP RENEW":    wire("DEDUP", "held", "RENEW", held, "60000"),
		"DEDUP INFO":     wire("DEDUP", "held", "INFO"),
		"LRANGE":         wire("LRANGE", "list", "0", "-1"),
		"LPOS":           wire("LPOS", "list", "b"),
		"ZRANGE":         wire("ZRANGE", "sorted", "0", "-1"),
		"HGETALL":        wire("HGETALL", "hash"),
		"EVAL":           wire("EVAL", "return redis.call('SET', KEYS[1], redis.call('TIME')[1])", "1", "time"),
		"pipeline":       strings.Repeat(wire("GET", "key")+wire("SET", "key", "other"), 20),
	} {
		b := []byte(text)
		n := testing.AllocsPerRun(500, func() {
			if m.Feed(b) != nil || m.Commit() != nil || len(m.Output()) == 0 {
				t.Fatal("no reply")
			}
		})
		if n > 0 {
			t.Errorf("%s allocates %v times", name, n)
		}
	}
}

func TestCountersTellWhatHappened(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.ask("SET a 1\r\nGET a\r\nGET b\r\nGET\r\nINCR a\r\nNOSUCH\r\nSET a x\r\nINCR a\r\nCLIENT ID\r\n")
	st := l.stats()
	require.EqualValues(t, 7, st.Counters[command.CommandCalls])
	require.EqualValues(t, 1, st.Counters[command.KeyHits])
	require.EqualValues(t, 1, st.Counters[command.KeyMisses])
	require.EqualValues(t, 3, st.Snapshot.Changes)
	require.Equal(t, map[string]int64{"ERR": 3}, st.Traffic.Errors)
	require.EqualValues(t, 3, st.Counters[command.ErrorReplies])
	rows := map[string]command.CommandStat{}
	for _, r := range st.Traffic.Commands {
		rows[r.Name] = command.CommandStat{Calls: r.Calls, Rejected: r.Rejected, Failed: r.Failed}
	}
	require.Equal(t, map[string]command.CommandStat{
		"set": {Calls: 2}, "get": {Calls: 2, Rejected: 1}, "incr": {Calls: 2, Failed: 1}, "client|id": {Calls: 1},
	}, rows)
	require.EqualValues(t, 1, st.Counters[command.SocketReads])
	require.EqualValues(t, 2, st.Counters[command.SocketWrites], "CLIENT ID waits until the replies before it have left")
	require.NotZero(t, st.Counters[command.LoopRounds])

	m.ask("AUTH nobody x\r\nHELLO 3 AUTH nobody x\r\nAUTH x\r\nAUTH default x\r\n")
	require.EqualValues(t, 2, l.stats().Counters[command.AuthDenied], "neither a password that none was set for, nor one that is taken")

	m.do("CONFIG", "RESETSTAT")
	st = l.stats()
	require.Empty(t, st.Traffic.Errors)
	require.Zero(t, st.Counters[command.KeyHits])
	require.Zero(t, st.Counters[command.AuthDenied])
}

func TestMemoryAdmission(t *testing.T) {
	full := func(p func(t *session.Tunables)) *lab {
		l := newLab(t, tuned(p))
		m := l.session()
		for i := range 200 {
			m.do("SET", "k"+string(rune('0'+i%10))+string(rune('a'+i/10)), strings.Repeat("v", 1000))
		}
		return l
	}
	l := full(func(*session.Tunables) {})
	l.session().do("IDEM", "op", "BEGIN", "f", "o", "60000")
	held := claimed(t, l.session().do("DEDUP", "held", "CLAIM", "60000"))
	dropped := claimed(t, l.session().do("DEDUP", "dropped", "CLAIM", "60000"))
	used := l.eng.Store.UsedBytes()
	last := l.eng.Last()
	l.srv.Retune(session.Tunables{MaxMemory: used / 2})
	m := l.session()
	require.Equal(t, "-OOM command not allowed when used memory > 'maxmemory'.\r\n", m.do("SET", "new", "1"))
	require.Equal(t, last, l.eng.Last(), "refused before anything was appended")
	require.Contains(t, m.do("GET", "k0a"), "$1000")
	require.Equal(t, ":1\r\n", m.do("DEL", "k0a"), "a command that frees memory is accepted")
	const refused = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
	require.Equal(t, refused, m.do("IDEM", "new", "BEGIN", "f", "o", "60000"))
	require.Equal(t, ":1\r\n", m.do("IDEM", "op", "COMPLETE", "f", "o", "result"))
	require.Equal(t, "*2\r\n$9\r\ncompleted\r\n$6\r\nresult\r\n", m.do("IDEM", "op", "BEGIN", "f", "o", "60000"))
	require.Equal(t, refused, m.do("DEDUP", "new", "CLAIM", "60000"))
	require.Equal(t, ":1\r\n", m.do("DEDUP", "held", "RENEW", held, "70000"))
	require.Equal(t, ":1\r\n", m.do("DEDUP", "held", "ACCEPT", held))
	require.Equal(t, ":1\r\n", m.do("DEDUP", "dropped", "ABANDON", dropped))

	l.srv.Retune(session.Tunables{MaxMemory: used - 50_000, Eviction: shard.AllKeysRandom})
	require.Equal(t, "+OK\r\n", m.do("SET", "new", "1"))
	require.LessOrEqual(t, l.eng.Store.UsedBytes(), used-50_000+2000)
	require.NotZero(t, l.stats().Counters[command.EvictedKeys])
	require.Equal(t, l.eng.Last(), l.eng.Durable(), "evictions are committed with the write that needed them")
}

// A full disk refuses writes, but allows reads and deletes. The server recovers without
// help.
func TestFullDiskRefusesWrites(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.do("SET", "old", "1")
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: "wal", Err: syscall.ENOSPC, Sticky: true})
	some := strings.Repeat("v", 10_000)
	eventually(t, "the next segment cannot be prepared", func() bool {
		m.do("SET", "k", some)
		return l.eng.Log().SpaceErr() != nil
	})
	last := l.eng.Last()
	require.Contains(t, m.do("SET", "k", "2"), "-MISCONF Errors writing to the AOF file: ")
	require.Contains(t, m.do("IDEM", "op", "BEGIN", "fp", "me", "1000"), "-MISCONF")
	require.Equal(t, last, l.eng.Last())
	require.Equal(t, "$1\r\n1\r\n", m.do("GET", "old"))
	require.Equal(t, ":1\r\n", m.do("DEL", "old"))
	m.Tick()
	require.Contains(t, l.logs.String(), "Refusing writes that could grow the data; results and deletes still work: MISCONF")
}

// Parsing several requests before the first one runs must not change any result.
func TestParsingAheadDoesNotShow(t *testing.T) {
	ping := wire("PING")
	l := newLab(t, tuned(func(t *session.Tunables) { t.OutputPauseBytes = 5000 }))
	m := l.session()
	require.Equal(t, "+OK\r\n", m.do("SET", "k", strings.Repeat("v", 3000)))
	value := "$3000\r\n" + strings.Repeat("v", 3000) + "\r\n"

	require.Equal(t, strings.Repeat("+PONG\r\n", 3)+"-ERR Protocol error: invalid bulk length\r\n",
		l.session().ask(ping+ping+ping+"*1\r\n$x\r\n"+ping), "an error comes after the replies before it")

	// The session stops in the middle of a batch because of its output, with half a request behind it.
	half := wire("ECHO", "half")
	m.feed(strings.Repeat(wire("GET", "k"), 10) + half[:9])
	require.NoError(t, m.Commit())
	require.Equal(t, strings.Repeat(value, 10), string(m.Output()))
	require.Equal(t, "$4\r\nhalf\r\n", m.ask(half[9:]))

	// An inline request after the stop is not unquoted twice.
	require.Equal(t, value+value+"$5\r\na\"b c\r\n", m.ask(wire("GET", "k")+wire("GET", "k")+"echo \"a\\\"b c\"\r\n"))

	// What one request changes applies to the next.
	require.Equal(t, "+OK\r\n$-1\r\n+OK\r\n"+value, m.ask(wire("SELECT", "3")+wire("GET", "k")+wire("SELECT", "0")+wire("GET", "k")))
	require.Contains(t, m.ask(wire("GET", "none")+wire("HELLO", "3")+wire("GET", "none")), "$-1\r\n%")
	require.Equal(t, "_\r\n", m.do("GET", "none"))
	require.Equal(t, ":1\r\n"+strings.Repeat("+PONG\r\n", 100)+":2\r\n",
		m.ask(wire("INCR", "n")+strings.Repeat(ping, 100)+wire("INCR", "n")))
}
