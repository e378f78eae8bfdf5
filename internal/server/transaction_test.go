package server

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/command/all"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Transactions move amounts between keys of several shards. At the same time, other
// sessions read all of these keys. The sum never changes.
func TestNobodySeesHalfATransaction(t *testing.T) {
	l := newLab(t)
	accounts := []string{"a", "b", "c", "d", "e", "f"}
	l.session().do(append([]string{"MSET"}, strings.Split(strings.Join(accounts, " 100 ")+" 100", " ")...)...)
	var wg sync.WaitGroup
	for n := range 3 {
		mover, reader := l.session(), l.session()
		wg.Go(func() {
			for i := range 300 {
				from, to, amount := accounts[(i+n)%6], accounts[(i*5+n+1)%6], strconv.Itoa(i%7)
				mover.do("MULTI")
				mover.do("DECRBY", from, amount)
				mover.do("INCRBY", to, amount)
				if reply := mover.do("EXEC"); !strings.HasPrefix(reply, "*2\r\n:") {
					t.Errorf("EXEC: %q", reply)
				}
			}
		})
		wg.Go(func() {
			for range 300 {
				sum := 0
				reply := strings.Split(reader.do(append([]string{"MGET"}, accounts...)...), "\r\n")
				for i := 2; i < len(reply); i += 2 {
					amount, _ := strconv.Atoi(reply[i])
					sum += amount
				}
				if sum != 600 {
					t.Errorf("the accounts hold %d: %q", sum, reply)
					return
				}
			}
		})
	}
	wg.Wait()
}

// While EXEC runs, no other client can use a key, even if only the last command names
// it.
func TestExecHoldsAllItsKeys(t *testing.T) {
	l := newLab(t)
	m, other := l.session(), l.session()
	m.do("SET", "last", "before")
	m.do("MULTI")
	m.do("SET", "first", "1")
	read := make(chan string, 1)
	row := *all.Commands.Lookup([]byte("ping"))
	row.Run = func(c *command.Ctx) error {
		go func() { read <- other.do("GET", "last") }()
		select {
		case reply := <-read:
			read <- reply
		case <-time.After(20 * time.Millisecond): // correct: the other client waits
		}
		c.Out.Simple("PONG")
		return nil
	}
	m.State().Multi.Add(&row, [][]byte{[]byte("ping")})
	m.do("SET", "last", "after")
	require.Equal(t, "*3\r\n+OK\r\n+PONG\r\n+OK\r\n", m.do("EXEC"))
	require.Equal(t, "$5\r\nafter\r\n", <-read)
}

// Many clients read, watch and write the same counter. No increment is lost.
func TestWatchedCounter(t *testing.T) {
	l := newLab(t)
	l.session().do("SET", "counter", "0")
	const sessions, steps = 4, 200
	var wg sync.WaitGroup
	for range sessions {
		m := l.session()
		wg.Go(func() {
			for done := 0; done < steps; {
				m.do("WATCH", "counter")
				_, text, _ := strings.Cut(m.do("GET", "counter"), "\r\n")
				n, err := strconv.Atoi(strings.TrimSpace(text))
				if err != nil {
					t.Error(err)
					return
				}
				m.do("MULTI")
				m.do("SET", "counter", strconv.Itoa(n+1))
				switch reply := m.do("EXEC"); reply {
				case "*1\r\n+OK\r\n":
					done++
				case "*-1\r\n":
				default:
					t.Errorf("EXEC: %q", reply)
					return
				}
			}
		})
	}
	wg.Wait()
	require.Equal(t, fmt.Sprintf("$3\r\n%d\r\n", sessions*steps), l.session().do("GET", "counter"))
	require.Zero(t, l.stats().Clients.WatchedKeys, "no watch is left")
}

// When a session ends, none of its watches remain.
func TestGoneSessionWatchesNothing(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.do("WATCH", "a", "b")
	require.EqualValues(t, 2, l.stats().Clients.WatchedKeys)
	m.Close()
	require.Zero(t, l.stats().Clients.WatchedKeys)
}

// The size of a queue is limited. A transaction over the limit is refused (I12).
func TestQueueIsBounded(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.QueryBufferLimit = 100_000 }))
	m := l.session()
	m.do("MULTI")
	require.Equal(t, "+QUEUED\r\n", m.do("SET", "k", strings.Repeat("x", 60_000)))
	require.Equal(t, "-ERR the transaction is larger than client-query-buffer-limit\r\n",
		m.do("SET", "k", strings.Repeat("x", 60_000)))
	require.Empty(t, m.State().Multi.Queue)
	require.Equal(t, "-EXECABORT Transaction discarded because of previous errors.\r\n", m.do("EXEC"))
	require.Equal(t, "$-1\r\n", m.do("GET", "k"))
}

// A short queue can read a long value any number of times. After that, its writes still run.
func TestRepliesOfATransactionAreBounded(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.MaxBulkBytes = 1000 }))
	m := l.session()
	value := strings.Repeat("v", 600)
	m.do("HSET", "h", "f", value)
	require.Equal(t, "+OK\r\n", m.do("MULTI"))
	for range 3 {
		m.do("HGET", "h", "f")
	}
	m.do("SET", "k", "v")
	long := "$600\r\n" + value + "\r\n"
	require.Equal(t, "*4\r\n"+long+long+"-ERR the reply would exceed proto-max-bulk-len\r\n+OK\r\n", m.do("EXEC"))
}

// The watched keys are limited too. If a client continues after that error, its EXEC
// runs nothing.
func TestWatchIsBounded(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.QueryBufferLimit = 10_000 }))
	m := l.session()
	b, c := strings.Repeat("b", 5_000), strings.Repeat("c", 5_000)
	for _, keys := range [][]string{{b, c}, {b + c}} {
		require.Equal(t, "-ERR the watched keys take more memory than client-query-buffer-limit\r\n",
			m.do(append([]string{"WATCH"}, keys...)...))
		m.do("MULTI")
		require.Equal(t, "*-1\r\n", m.do("EXEC"))
		require.Equal(t, "+OK\r\n", m.do("WATCH", c))
		m.do("MULTI")
		require.Equal(t, "*0\r\n", m.do("EXEC"))
	}
}

// EXEC is checked for room once. If it is refused, none of its commands run.
func TestExecNeedsRoom(t *testing.T) {
	l := newLab(t)
	limit := func(maxMemory int64) {
		tun := *l.srv.instance.Tunables()
		tun.MaxMemory = maxMemory
		l.srv.Retune(tun)
	}
	m := l.session()
	m.do("SET", "old", "1")
	m.do("MULTI")
	m.do("SET", "k", strings.Repeat("x", 10_000))
	m.do("INCR", "n")
	limit(1)
	require.Equal(t, "-EXECABORT Transaction discarded because of: OOM command not allowed when used memory > 'maxmemory'.\r\n", m.do("EXEC"))
	require.Equal(t, ":0\r\n", m.do("EXISTS", "k", "n"))

	// Completing an operation needs no room, but beginning one does.
	limit(0)
	m.do("IDEM", "begun", "BEGIN", "f", "o", "60000")
	limit(1)
	m.do("MULTI")
	m.do("IDEM", "begun", "COMPLETE", "f", "o", "result")
	m.do("IDEM", "new", "BEGIN", "f", "o", "60000")
	require.Equal(t, "*2\r\n:1\r\n-OOM command not allowed when used memory > 'maxmemory'.\r\n", m.do("EXEC"))
}

// CLIENT LIST and errors describe a transaction as in Redis.
func TestClientListShowsTransactions(t *testing.T) {
	l := newLab(t)
	m, other := l.session(), l.session()
	line := func() string { return other.do("CLIENT", "LIST", "ID", strconv.FormatInt(m.State().ID, 10)) }
	require.Contains(t, line(), " multi=-1 ")
	m.do("SET", "w", "1")
	m.do("WATCH", "w")
	m.do("MULTI")
	m.do("GET", "k")
	require.Contains(t, line(), " multi=1 ")
	require.Contains(t, line(), " flags=x ")
	require.NotContains(t, line(), " multi-mem=0 ")
	m.do("GET", "k")
	other.do("SET", "w", "2")
	m.do("GET", "k")
	require.Contains(t, line(), " flags=xd ")
	require.Equal(t, "*-1\r\n", m.do("EXEC"))
	require.Contains(t, line(), " flags=N ")
}

// EXEC waits until eviction has made room for all of its writes, as a single write
// does.
func TestExecWaitsForItsRoom(t *testing.T) {
	l := newLab(t)
	m, other := l.session(), l.session()
	m.fill(10_000, 100)
	m.do("MULTI")
	for i := range 7 {
		require.Equal(t, "+QUEUED\r\n", m.do("SET", "big"+strconv.Itoa(i), strings.Repeat("b", 100_000)))
	}
	limit := l.eng.Store.UsedBytes()
	l.srv.Retune(session.Tunables{MaxMemory: limit, Eviction: shard.AllKeysLRU, EvictionSamples: 5})

	m.feed(wire("EXEC"))
	require.Equal(t, ":0\r\n", other.do("EXISTS", "big0"), "eviction has not freed enough memory yet")
	require.NoError(t, m.Commit())
	require.Equal(t, "*7\r\n"+strings.Repeat("+OK\r\n", 7), string(m.Output()))
	require.LessOrEqual(t, l.eng.Store.UsedBytes(), limit)
	require.Equal(t, ":7\r\n", m.do("EXISTS", "big0", "big1", "big2", "big3", "big4", "big5", "big6"))
}
