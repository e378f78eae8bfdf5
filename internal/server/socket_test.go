package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestManyClientsAtOnce(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		const clients, each = 20, 50
		var all sync.WaitGroup
		for i := range clients {
			p := l.dial()
			all.Go(func() {
				for n := range each {
					key := fmt.Sprintf("k%d-%d", i, n)
					if got := p.do("SET", key, key); got != "+OK" {
						t.Errorf("SET: %s", got)
					}
					if got := p.do("GET", key); got != key {
						t.Errorf("GET: %s", got)
					}
					p.do("INCR", "sum")
				}
			})
		}
		all.Wait()
		p := l.dial()
		require.Equal(t, strconv.Itoa(clients*each), p.do("GET", "sum"))
		require.Equal(t, ":"+strconv.Itoa(clients*each+1), p.do("DBSIZE"))
	})
}

// All loops run pipelines of writes to the same few keys. So the keys that one loop has
// parsed and prefetched are changed by another.
func TestPipelinesMeetOnTheSameKeys(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory)
		var all sync.WaitGroup
		for i := range 8 {
			p := l.dial()
			all.Go(func() {
				for n := range 20 {
					var sent, want strings.Builder
					for k := range 30 {
						sent.WriteString(wire("SET", "k"+strconv.Itoa(k), strings.Repeat("v", n*k)) + wire("INCR", "n"+strconv.Itoa(i)))
						want.WriteString("+OK\r\n:" + strconv.Itoa(n*30+k+1) + "\r\n")
					}
					p.send(sent.String())
					p.expect(want.String())
				}
			})
		}
		all.Wait()
		require.Equal(t, ":38", l.dial().do("DBSIZE"))
	})
}

// A pipeline of 100,000 commands is answered in order and in limited memory. Another
// client gets its replies meanwhile.
func TestLongPipelineStarvesNobody(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		long, short := l.dial(), l.dial()
		const commands = 100_000
		var sent sync.WaitGroup
		sent.Go(func() {
			b := []byte(strings.Repeat(wire("INCR", "n"), 1000))
			for range commands / 1000 {
				if _, err := long.Conn.Write(b); err != nil {
					t.Errorf("write: %v", err)
				}
			}
		})
		long.expect(":1\r\n")
		for range 10 {
			require.Equal(t, "+PONG", short.do("PING"))
		}
		for n := 2; n <= commands; n++ {
			long.expect(":" + strconv.Itoa(n) + "\r\n")
		}
		sent.Wait()
	})
}

func TestBarrierPipelineOverSockets(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		p.send(strings.Repeat(wire("SET", "a", "1")+wire("DBSIZE")+wire("CLIENT", "GETNAME")+wire("GET", "a"), 100))
		p.expect(strings.Repeat("+OK\r\n:1\r\n$-1\r\n$1\r\n1\r\n", 100))
		require.Equal(t, "+PONG", p.do("PING"), "and input is watched again")
	})
}

func TestBytesOneAtATime(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		for _, c := range []byte(wire("SET", "a", "12345") + "get a\r\n" + wire("STRLEN", "a")) {
			p.send(string([]byte{c}))
		}
		p.expect("+OK\r\n$5\r\n12345\r\n:5\r\n")
	})
}

func TestLargeValues(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		for _, size := range []int{0, 1, session.ReadBytes/2 - 1, session.ReadBytes, session.ReadBytes + 1, 5_000_000} {
			value := strings.Repeat("v", size)
			require.Equal(t, "+OK", p.do("SET", "k", value))
			var sent sync.WaitGroup // a client that sends much has to read at the same time
			sent.Go(func() { p.send(wire("GET", "k") + wire("SET", "k2", value) + wire("STRLEN", "k2")) })
			p.expect(fmt.Sprintf("$%d\r\n%s\r\n+OK\r\n:%d\r\n", size, value, size))
			sent.Wait()
		}
	})
}

// Large requests of several clients arrive in the same rounds.
func TestLargeValuesAtOnce(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		value := strings.Repeat("v", 300_000)
		var all sync.WaitGroup
		for range 8 {
			p := l.dial()
			all.Go(func() {
				for range 3 {
					p.send(wire("SET", "k", value) + wire("STRLEN", "k"))
					p.expect("+OK\r\n:300000\r\n")
				}
			})
		}
		all.Wait()
	})
}

// A client that closes its sending side after its requests gets all replies.
func TestHalfClosed(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		// No pause: the input ends while many replies are still unsent.
		l := serve(t, v, tuned(func(t *session.Tunables) { t.OutputPauseBytes = 1 << 30 }))
		big := strings.Repeat("v", 1<<20)
		require.Equal(t, "+OK", l.dial().do("SET", "big", big))
		bigReply := "$1048576\r\n" + big + "\r\n"
		for _, c := range []struct{ sent, want string }{
			{strings.Repeat(wire("GET", "big"), 20), strings.Repeat(bigReply, 20)}, // more than the socket takes at once
			{"", ""},
			{"PING\r\n", "+PONG\r\n"},
			{"SET a 1\r\nDBSIZE\r\nINCR a\r\nDBSIZE\r\nGET a\r\nGE", "+OK\r\n:2\r\n:2\r\n:2\r\n$1\r\n2\r\n"},
			{strings.Repeat("PING\r\n", 50_000), strings.Repeat("+PONG\r\n", 50_000)},
		} {
			p := l.dial()
			var sent sync.WaitGroup
			sent.Go(func() {
				_, _ = io.WriteString(p.Conn, c.sent)
				_ = p.Conn.(*net.TCPConn).CloseWrite()
			})
			p.expect(c.want)
			p.expectEnd()
			sent.Wait()
		}
		eventually(t, "closed connections are forgotten", func() bool { return l.stats().Clients.Connected == 1 })
	})
}

func TestResetIsForgotten(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		for range 20 {
			p := l.dial()
			p.send("PING\r\nGET ")
			_ = p.Conn.(*net.TCPConn).SetLinger(0)
			p.Close()
		}
		require.Equal(t, "+PONG", l.dial().do("PING"))
		eventually(t, "one is left", func() bool { return l.stats().Clients.Connected == 1 })
	})
}

func TestMaxClients(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, tuned(func(t *session.Tunables) { t.MaxClients = 3 }))
		peers := []*peer{l.dial(), l.dial(), l.dial()}
		for _, p := range peers {
			require.Equal(t, "+PONG", p.do("PING"))
		}
		over := l.dial()
		over.expect("-ERR max number of clients reached\r\n")
		over.expectEnd()
		peers[0].Close()
		eventually(t, "the place is free", func() bool { return l.stats().Clients.Connected == 2 })
		require.Equal(t, "+PONG", l.dial().do("PING"))
		require.Contains(t, peers[1].do("INFO", "stats"), "rejected_connections:1")
	})
}

func TestProtectedModeLetsLoopbackIn(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, tuned(func(t *session.Tunables) { t.ProtectedMode = true }))
		require.Equal(t, "+PONG", l.dial().do("PING"))
	})
}

func TestUnixSocket(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		path := testserver.SocketDir(t) + "/s"
		l := serve(t, v, func(s *setup) {
			s.options.UnixSocket, s.options.UnixSocketPerm, s.options.NoTCP = path, 0o700, true
		})
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.EqualValues(t, 0o700, info.Mode().Perm())
		c, err := net.Dial("unix", path)
		require.NoError(t, err)
		defer c.Close()
		p := &peer{t: t, Conn: c, r: bufio.NewReader(c)}
		list := p.do("CLIENT", "LIST")
		require.Contains(t, list, "addr="+path+":0")
		require.Contains(t, list, "flags=U")
		require.NoError(t, l.halt())
		_, err = os.Stat(path)
		require.ErrorIs(t, err, os.ErrNotExist, "an orderly stop takes its socket file away")
	})
}

func TestIdleTimeout(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, func(s *setup) { s.realTime, s.options.Tunables.TimeoutSec = false, 1 })
		p := l.dial()
		require.Equal(t, "+PONG", p.do("PING"))
		l.passTimeUntil("it is closed", func() bool { return l.stats().Clients.Connected == 0 })
		p.expectEnd()
	})
}

// A client that requests much and never reads takes little memory and is not closed.
func TestNeverReadingClientsStaySmall(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		require.Equal(t, "+OK", p.do("SET", "big", strings.Repeat("v", 1<<20)))
		const clients = 10
		for range clients {
			l.dial().send(strings.Repeat(wire("GET", "big"), 400))
		}
		eventually(t, "all are stopped by their output", func() bool {
			stopped := 0
			for _, c := range l.clientSizes() {
				if c["obl"] > 0 {
					stopped++
				}
			}
			return stopped == clients
		})
		for _, c := range l.clientSizes() {
			require.Less(t, c["omem"]+c["qbuf"]+c["qbuf-free"], 5<<20)
		}
		require.Equal(t, "+PONG", p.do("PING"))
	})
}

// When the same client begins to read, it gets all replies.
func TestSlowReaderGetsEverything(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		value := strings.Repeat("v", 1<<20)
		require.Equal(t, "+OK", p.do("SET", "big", value))
		p.send(strings.Repeat(wire("GET", "big"), 50) + wire("DBSIZE"))
		for range 50 {
			p.expect("$1048576\r\n" + value + "\r\n")
		}
		p.expect(":1\r\n")
	})
}

func TestOutputLimitCloses(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, tuned(func(t *session.Tunables) {
			t.Output.HardBytes = 100_000
			t.OutputPauseBytes = 16 << 20
		}))
		p := l.dial()
		require.Equal(t, "+OK", p.do("SET", "big", strings.Repeat("v", 1<<20)))
		lazy := l.dial()
		lazy.send(strings.Repeat(wire("GET", "big"), 30))
		eventually(t, "the client that does not read is closed", func() bool {
			return strings.Contains(l.logs.String(), "output buffer limits") && l.stats().Clients.Connected == 1
		})
		require.Contains(t, p.do("INFO", "hapax"), "output_limit_closes:1")
	})
}

// A reply over all limits is delivered, even to a slow client.
func TestOneLargeReplyIsNoBacklog(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory, tuned(func(t *session.Tunables) { t.Output.HardBytes, t.OutputPauseBytes = 100_000, 50_000 }))
		require.Equal(t, "+OK", l.dial().do("SET", "big", bigValue))
		p := l.dialSlow()
		p.send(wire("GET", "big"))
		eventually(t, "the sockets are full", func() bool {
			return slices.ContainsFunc(l.clientSizes(), func(c map[string]int) bool { return c["obl"] > 0 })
		})
		p.expect(fmt.Sprintf("$%d\r\n%s\r\n", len(bigValue), bigValue))
		require.Equal(t, "+PONG", p.do("PING"))
	})
}

func TestSoftOutputLimitCloses(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inMemory, func(s *setup) {
			s.realTime, s.options.Tunables.Output = false, session.OutputLimit{SoftBytes: 100_000, SoftSec: 1}
		})
		require.Equal(t, "+OK", l.dial().do("SET", "big", bigValue))
		lazy := l.dialSlow()
		lazy.send(wire("GET", "big"))
		l.passTimeUntil("closed", func() bool {
			return strings.Contains(l.logs.String(), "output buffer limits") && l.stats().Clients.Connected == 1
		})
	})
}

// 200 connections declare a million arguments of 512 MB each.
func TestDeclarationsReserveNothing(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		const received = 40_000
		peers := make([]*peer, 200)
		for i := range peers {
			peers[i] = l.dial()
			peers[i].send("*1000000\r\n$536870912\r\nabc")
		}
		for _, p := range peers { // the second read uses the request's own buffer
			p.send(strings.Repeat("x", received))
		}
		eventually(t, "all is read", func() bool {
			reading := 0
			for _, c := range l.clientSizes() {
				if c["qbuf"] > received {
					reading++
				}
				if held := c["qbuf"] + c["qbuf-free"]; held > 2*session.ReadBytes {
					t.Errorf("holds %d", held)
				}
			}
			return reading == len(peers) || t.Failed()
		})
		require.Equal(t, "+PONG", l.dial().do("PING"))
	})
}

func TestForeignProtocols(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		hello := "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("\xab", 500)
		for name, sent := range map[string]string{
			"HTTP":   "POST / HTTP/1.1\r\nHost: x\r\n\r\n",
			"TLS":    hello + "\n" + hello,
			"random": strings.Repeat("\x00\xff*$\r\n\x01", 20_000),
		} {
			p := l.dial()
			// The server may close the connection before it has read everything. That is accepted too.
			_, _ = io.WriteString(p.Conn, sent)
			_ = p.Conn.(*net.TCPConn).CloseWrite()
			rest, _ := io.ReadAll(p.r)
			for line := range strings.SplitSeq(strings.TrimSuffix(string(rest), "\r\n"), "\r\n") {
				require.True(t, line == "" || line[0] == '-', "%s: %q", name, line)
			}
		}
		require.Equal(t, "+PONG", l.dial().do("PING"))
	})
}

func TestServeRecoversAndAnswersMeanwhile(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, func(s *setup) { s.loading = true })
		p := l.dial()
		eventually(t, "loaded", func() bool {
			got := p.do("SET", "a", "1")
			require.True(t, got == "+OK" || strings.HasPrefix(got, "-LOADING"), got)
			return got == "+OK"
		})
	})
}

// The request waits at the port before the server has looked at its directory.
func TestAServerWithLittleDataNeverAnswersLoading(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		var disk *vfstest.Faulty
		for _, request := range [][]string{{"PING"}, {"INCR", "a"}, {"INCR", "a"}} { // new, empty, and with a key
			l := newLab(t, v.choose, func(s *setup) { s.files, s.loading = disk, true })
			require.NoError(t, l.srv.Listen())
			p := l.dial()
			_, err := io.WriteString(p.Conn, strings.Join(request, " ")+"\r\n")
			require.NoError(t, err)
			l.serve()
			reply, err := p.r.ReadString('\n')
			require.NoError(t, err)
			require.Regexp(t, `^(\+PONG|:[12])\r`, reply)
			l.close()
			disk, l.eng = l.fs, nil
		}
	})
}

func TestAServerWithMuchDataAnswersLoading(t *testing.T) {
	for _, where := range []string{"in the log", "in a snapshot"} {
		first := newLab(t)
		require.Equal(t, "+OK\r\n", first.session().do("SET", "b", strings.Repeat("v", 3<<20)))
		if where == "in a snapshot" {
			require.NoError(t, first.eng.Snapshots.Take(cause.Save))
		}
		first.close()
		first.eng = nil
		asked := make(chan struct{})
		first.fs.Inject(vfstest.Fault{Op: vfstest.OpRename, Path: datadir.ManifestName, Before: func() { <-asked }}) // the last step of a recovery
		l := serve(t, variants()[0], func(s *setup) { s.files, s.loading = first.fs, true })
		reply := l.dial().do("GET", "none")
		close(asked)
		require.Contains(t, reply, "-LOADING", where)
	}
}

func TestOrderlyStop(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p, idle := l.dial(), l.dial()
		require.Equal(t, "+PONG", idle.do("PING"))
		require.Equal(t, "+OK", p.do("SET", "a", "1"))
		require.NoError(t, l.halt())
		p.expectEnd()
		idle.expectEnd()
		require.Equal(t, l.eng.Last(), l.eng.Synced())
		_, err := net.DialTimeout("tcp", l.srv.Addrs()[0].String(), time.Second)
		require.Error(t, err, "no longer listening")
	})
}

func TestShutdownCommand(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		p.send("SET a 1\r\nSHUTDOWN\r\nSET a 2\r\n")
		p.expect("+OK\r\n")
		require.NoError(t, <-l.served)
		l.served = nil
		p.expectEnd()
		require.Equal(t, "$1\r\n1\r\n", l.session().do("GET", "a"))
	})
}

func TestListenErrors(t *testing.T) {
	l := newLab(t)
	require.NoError(t, l.srv.Listen())
	require.Error(t, l.srv.Listen(), "once")
	port := l.srv.Addrs()[0].(*net.TCPAddr).Port

	other, err := New(Options{Binds: []string{"127.0.0.1"}, Port: port}, l.eng)
	require.NoError(t, err)
	require.ErrorContains(t, other.Listen(), fmt.Sprintf("127.0.0.1 port %d", port))

	other, err = New(Options{Binds: []string{"-203.0.113.77", "127.0.0.1"}}, l.eng)
	require.NoError(t, err)
	require.NoError(t, other.Listen(), "an address marked as optional may be missing")
	require.Len(t, other.Addrs(), 1)
	other.closeListeners()

	l.srv.closeListeners()
}
