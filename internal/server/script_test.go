package server

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/clustertest"
)

const endless = "while true do end"

// suspended waits until a script has been suspended.
func (l *lab) suspended(t *testing.T) {
	t.Helper()
	eventually(t, "a script is suspended", l.eng.Store.Suspended)
}

// Neither a loop nor a connection keeps the stack of a deep script. The variants run one at a time,
// because the stacks of the whole process count.
func TestStackOfAScriptIsFreed(t *testing.T) {
	stackBytes := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.StackInuse
	}
	for _, v := range variants() {
		t.Run(v.String(), func(t *testing.T) {
			p := serve(t, v).dial()
			before := stackBytes()
			require.Contains(t, p.do("EVAL", "local function f() return 1 + f() end f()", "0"), "stack overflow")
			p.do("PING") // the round of the script has ended
			require.Less(t, stackBytes(), before+1<<20)
		})
	}
}

// An endless script silences nobody, and anybody can end it.
func TestEndlessScript(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, tuned(func(t *session.Tunables) { t.BusyMilli = 1 }))
		mad, others := l.dial(), []*peer{l.dial(), l.dial(), l.dial(), l.dial()}
		for _, before := range []string{"", "MULTI"} {
			if before != "" {
				mad.send(wire("MULTI") + wire("GET", "k") + wire("EVAL", endless, "0") + wire("EXEC"))
			} else {
				mad.send(wire("EVAL", endless, "0"))
			}
			l.suspended(t)
			others = append(others, l.dial())
			for _, p := range others {
				require.Equal(t, "here", p.do("ECHO", "here"))
				eventually(t, "BUSY", func() bool { return strings.HasPrefix(p.do("GET", "k"), "-BUSY") })
				requests := []string{"PING", "SCAN 0", "SET k v", "EVAL return 0", "SHUTDOWN"}
				p.send(strings.Join(requests, "\r\n") + "\r\n")
				for _, request := range requests {
					require.Contains(t, p.reply(), "-BUSY", request)
				}
			}
			require.Equal(t, "+OK", others[0].do("SCRIPT", "KILL"))
			if before != "" {
				mad.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$-1\r\n")
			}
			require.Contains(t, mad.reply(), "-ERR Script killed by user with SCRIPT KILL.")
			for _, p := range others {
				require.Equal(t, "+OK", p.do("SET", "k", "v"))
			}
			require.Equal(t, ":1", mad.do("DEL", "k"))
		}
	})
}

// A replica ends a script that takes long, because it must go on to follow the leader.
func TestEndlessScriptOnAReplica(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		f := clustertest.New(false)
		l := serve(t, v, inCluster(f))
		f.Lead(clustertest.NodeB)
		require.Equal(t, "-ERR the script took over 100 ms, which only the leader of the cluster allows. Run it there.",
			l.dial().do("EVAL_RO", endless, "0"))
	})
}

// Others wait for a script that takes long, and see all of its changes or none. A snapshot waits too.
func TestNobodySeesHalfAScript(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		long, reader, saver, popper := l.dial(), l.dial(), l.dial(), l.dial()
		popper.send(wire("BLPOP", "list", "0"))
		l.waitUntilBlocked(t, 1)
		// It goes on until a signal that needs no key.
		long.send(wire("EVAL", `
			redis.call('SET', 'a', 1)
			redis.call('RPUSH', 'list', 'x')
			while redis.call('PUBSUB', 'NUMSUB', 'go')[2] == 0 do end
			return redis.call('SET', 'b', 1)`, "0") + wire("GET", "b"))
		l.suspended(t)
		reader.send(wire("MGET", "a", "b"))
		saver.send(wire("SAVE"))
		require.Contains(t, l.dial().do("SCRIPT", "KILL"), "-UNKILLABLE")
		l.dial().do("SUBSCRIBE", "go")
		long.expect("+OK\r\n$1\r\n1\r\n")
		reader.expect("*2\r\n$1\r\n1\r\n$1\r\n1\r\n")
		saver.expect("+OK\r\n")
		popper.expect("*2\r\n$4\r\nlist\r\n$1\r\nx\r\n")
	})
}

// A script is one unit, also with keys that it did not declare. Each text runs twice, because its second
// run locks in another way.
func TestScriptWithUndeclaredKeys(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		writer, reader := l.dial(), l.dial()
		writer.do("MSET", "a", "0", "c", "0")
		const runs, reads = 100, 100
		for i := range runs {
			writer.send(wire("EVAL", `redis.call('INCR', KEYS[1]) redis.call('INCR', 'c')
				for i = 1, 100 do redis.call('GET', 'c') end
				redis.call('DECR', 'c') return redis.call('DECR', KEYS[1]) --`+strconv.Itoa(i/2), "1", "a"))
			reader.send(strings.Repeat(wire("GET", "ca"[i/2%2:][:1]), reads))
			reader.expect(strings.Repeat("$1\r\n0\r\n", reads))
			writer.expect(":0\r\n")
		}
	})
}

// Nothing of a script is in the log before all of it is. SHUTDOWN NOSAVE does not wait for the script.
func TestCrashDuringAScript(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		other := l.dial()
		other.do("SET", "a", "0")
		l.dial().send(wire("EVAL", "redis.call('SET', 'a', 1) "+endless, "0"))
		l.suspended(t)
		other.send(wire("SHUTDOWN", "NOSAVE"))
		require.NoError(t, <-l.served)
		l.served = nil
		require.NoError(t, l.eng.Close())
		l.eng = nil

		again := newLab(t, func(s *setup) { s.files = l.fs })
		require.Equal(t, "$1\r\n0\r\n", again.session().do("GET", "a"))
	})
}

// A script writes more than the log's segments hold, one short record after the other.
func TestScriptWritesMuch(t *testing.T) {
	l := newLab(t)
	const times = 50_000
	require.Equal(t, "$5\r\n50000\r\n", l.session().do("EVAL", `for i = 1, ARGV[1] do redis.call('INCR', 'n') end return redis.call('GET', 'n')`, "0", strconv.Itoa(times)))
}

// Memory that is full stops a script before its first write, not in the middle.
func TestScriptWithoutMemory(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.MaxMemory = 1 }))
	s := l.session()
	require.Contains(t, s.do("EVAL", "return redis.call('SET', 'a', 1)", "0"), "-OOM command not allowed")
	require.Equal(t, ":0\r\n", s.do("EVAL", "return redis.call('DEL', 'a')", "0"))
	require.Equal(t, "+OK\r\n", s.do("EVAL", "redis.call('DEL', 'a') return redis.call('SET', 'a', 1)", "0"))
	require.Contains(t, s.do("EVAL", "#!lua\nreturn 1", "0"), "-OOM command not allowed")
	require.Equal(t, "+OK\r\n", s.do("EVAL", "#!lua flags=allow-oom\nreturn redis.call('SET', 'a', 1)", "0"))
}

// Each call of a script needs the rights of the client's user.
func TestRightsInScripts(t *testing.T) {
	s := newLab(t).session()
	s.do("ACL", "SETUSER", "ann", "on", "nopass", "+@all", "-del", "~mine:*")
	require.Equal(t, "+OK\r\n", s.do("AUTH", "ann", ""))
	require.Equal(t, "+OK\r\n", s.do("EVAL", "return redis.call('SET', 'mine:1', 1)", "0"))
	require.Contains(t, s.do("EVAL", "return redis.call('SET', 'other', 1)", "0"), "-ERR ACL failure in script: No permissions to access a key script: ")
	require.Contains(t, s.do("EVAL", "return redis.call('DEL', 'mine:1')", "0"), "-ERR ACL failure in script: User ann has no permissions to run the 'del' command")
	require.Equal(t, "*2\r\n:1\r\n$-1\r\n", s.do("EVAL", "return {redis.acl_check_cmd('GET', 'mine:1'), redis.acl_check_cmd('GET', 'other')}", "0"))
	require.Equal(t, "-NOPERM No permissions to access a key\r\n", s.do("EVAL", "return 1", "1", "other"))
}
