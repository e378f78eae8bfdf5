package server

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func (l *lab) nothingLent() {
	l.t.Helper()
	eventually(l.t, "all loans returned", func() bool { return l.eng.Store.Lent() == shard.Lent{} })
}

// bigValue is larger than the socket buffers of a client that has small ones and does
// not read. Linux gives the server's side at most 4 MiB.
var bigValue = strings.Repeat("0123456789abcdef", 6<<20/16)

// dialSlow is dial for a client with a small read buffer.
func (l *lab) dialSlow() *peer {
	p := l.dial()
	require.NoError(l.t, p.Conn.(*net.TCPConn).SetReadBuffer(16<<10))
	return p
}

// A client that reads slowly gets the value as it was at the GET, even if it is changed
// or deleted meanwhile. After that its memory is free.
func TestSlowReaderGetsWhatItAskedFor(t *testing.T) {
	testsize.Slow(t)
	reply := fmt.Sprintf("$%d\r\n%s\r\n", len(bigValue), bigValue)
	for _, c := range []struct{ name, ask, change string }{
		{"replaced", wire("GET", "k"), wire("SET", "k", "other")},
		{"deleted", wire("GET", "k"), wire("DEL", "k")},
		{"edited", wire("GETRANGE", "k", "0", "-1"), wire("SETRANGE", "k", "6291000", "xyz")},
		{"appended to", wire("GETEX", "k", "EX", "100"), wire("APPEND", "k", "xyz")},
		{"renamed over", wire("GET", "k"), wire("SET", "a", "b") + wire("RENAME", "a", "k")},
		{"renamed away", wire("GET", "k"), wire("RENAME", "k", "z") + wire("DEL", "z")},
		{"moved", wire("GET", "k"), wire("MOVE", "k", "1") + wire("SELECT", "1") + wire("DEL", "k")},
		{"copied", wire("GET", "k"), wire("COPY", "k", "c") + wire("DEL", "k", "c")},
		{"expired", wire("GET", "k"), wire("PEXPIREAT", "k", "1")},
		{"taken away by its own command", wire("GETDEL", "k"), wire("SET", "k", "new")},
		{"replaced by its own command", wire("GETSET", "k", "new"), wire("PING")},
		{"replaced by SET GET", wire("SET", "k", "new", "GET"), wire("PING")},
		{"flushed", wire("GET", "k"), wire("FLUSHALL") + wire("SET", "k", "new")},
		{"swapped and moved", wire("GET", "k"), wire("SWAPDB", "0", "1") + wire("SELECT", "1") + wire("FLUSHDB")},
	} {
		t.Run(c.name, func(t *testing.T) {
			everywhere(t, func(t *testing.T, v variant) {
				if c.name != "replaced" && (v.backend == plain || v.loops > 1) {
					t.Skip("like the other loops")
				}
				l := serve(t, v, inMemory)
				other := l.dial()
				require.Equal(t, "+OK", other.do("SET", "k", bigValue))
				slow := l.dialSlow()
				slow.send(c.ask)
				eventually(t, "the loan", func() bool { return l.eng.Store.Lent().Loans == 1 })
				other.send(c.change + wire("ECHO", "changed"))
				for line := ""; line != "changed\r\n"; {
					var err error
					line, err = other.r.ReadString('\n')
					require.NoError(t, err)
				}
				require.Equal(t, int64(1), l.eng.Store.Lent().Loans)
				slow.expect(reply)
				l.nothingLent()
			})
		})
	}
}

// A connection that ends while a lent value is being sent returns it.
func TestEndedReaderReturnsLoans(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory)
		other := l.dial()
		require.Equal(t, "+OK", other.do("SET", "k", bigValue))
		for _, killed := range []bool{false, true} {
			slow := l.dialSlow()
			slow.send(strings.Repeat(wire("GET", "k"), 5))
			eventually(t, "the loan", func() bool { return l.eng.Store.Lent().Loans > 0 })
			require.LessOrEqual(t, l.eng.Store.Lent().Loans, int64(1), "executed on over unread replies")
			if killed {
				require.Equal(t, ":1", other.do("CLIENT", "KILL", "ADDR", slow.LocalAddr().String()))
			} else {
				_, err := io.CopyN(io.Discard, slow.r, 1<<20)
				require.NoError(t, err)
				slow.Close()
			}
			require.Equal(t, ":1", other.do("DEL", "k"))
			require.Equal(t, "+OK", other.do("SET", "k", bigValue))
			l.nothingLent()
		}
	})
}

// A lent value is returned at once if its reply is discarded.
func TestReplyTakenBackReturnsLoans(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.MaxBulkBytes = 1 << 20 }))
	m := l.session()
	big := strings.Repeat("v", 300_000)
	require.Equal(t, "+OK\r\n", m.do("SET", "k", big))
	require.Equal(t, "-ERR the values together exceed the maximum string size (proto-max-bulk-len)\r\n",
		m.do("MGET", "k", "k", "k", "k"))
	require.Equal(t, shard.Lent{}, l.eng.Store.Lent())
	require.Empty(t, m.ask(wire("CLIENT", "REPLY", "SKIP")+wire("GET", "k")))
	require.Empty(t, m.ask(wire("CLIENT", "REPLY", "OFF")+wire("GET", "k")))
	require.Equal(t, shard.Lent{}, l.eng.Store.Lent())
	require.Equal(t, "+OK\r\n", m.do("CLIENT", "REPLY", "ON"))
	require.Equal(t, fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$-1\r\n", len(big), big), m.do("MGET", "k", "none"))
	require.Equal(t, shard.Lent{}, l.eng.Store.Lent())
}

// A reply with a lent value waits for the log like any other, and counts as output.
func TestLentReplyWaitsAndCounts(t *testing.T) {
	l := newLab(t)
	m, other := l.session(), l.session()
	big := strings.Repeat("v", 200_000)
	m.feed(wire("SET", "k", big) + wire("GET", "k"))
	require.Empty(t, m.Output(), "left before it was durable")
	require.Equal(t, int64(1), l.eng.Store.Lent().Loans)
	require.Greater(t, len(m.Held()), len(big))
	require.Contains(t, other.do("CLIENT", "LIST", "ID", fmt.Sprint(m.State().ID)), fmt.Sprintf(" obl=%d ", len(m.Held())))
	require.NoError(t, m.Commit())
	require.Equal(t, fmt.Sprintf("+OK\r\n$%d\r\n%s\r\n", len(big), big), string(m.Output()))
	require.Equal(t, shard.Lent{}, l.eng.Store.Lent())
}

// Reading large values in a loop creates no garbage.
func TestLargeValuesAllocateNothing(t *testing.T) {
	l := newLab(t, inMemory)
	m := l.session()
	const size = 4 << 20
	set, get := []byte(wire("SET", "k", strings.Repeat("v", size))), []byte(wire("GET", "k"))
	run := func() {
		if m.Feed(set) != nil || m.Feed(get) != nil || m.Commit() != nil || len(m.Output()) < size {
			panic("no reply")
		}
	}
	for range 3 {
		run()
	}
	require.Less(t, testing.AllocsPerRun(5, run), 10.0) // the cost of a session without a socket, but no buffer
	var before, after uint64 = heapAllocated(), 0
	for range 5 {
		run()
	}
	after = heapAllocated()
	require.Less(t, after-before, uint64(size))
}

// heapAllocated returns how many bytes were ever allocated on the Go heap.
func heapAllocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
