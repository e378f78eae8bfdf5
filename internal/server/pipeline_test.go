package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// overUnix runs a test with connections over a Unix socket, whose buffers are small.
func overUnix(t *testing.T, test func(t *testing.T, l *lab, dial func() *peer), change ...func(s *setup)) {
	everywhere(t, func(t *testing.T, v variant) {
		path := testserver.SocketDir(t) + "/s"
		l := serve(t, v, append([]func(s *setup){func(s *setup) { s.options.UnixSocket = path }}, change...)...)
		test(t, l, func() *peer {
			c, err := net.Dial("unix", path)
			require.NoError(t, err)
			t.Cleanup(func() { c.Close() })
			return &peer{t: t, Conn: c, r: bufio.NewReader(c)}
		})
	})
}

// patient makes a test fail instead of hang. Call it before the first read.
func (p *peer) patient() *peer {
	p.Conn = movingConn{p.Conn}
	p.r.Reset(p.Conn)
	return p
}

// movingConn fails if its bytes stop moving. A whole transfer has no limit, because that depends on the machine.
type movingConn struct{ net.Conn }

func (c movingConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c movingConn) Write(b []byte) (written int, err error) {
	for piece := range slices.Chunk(b, 1<<20) {
		if err := c.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// echoes returns a pipeline of about sizeBytes, and its replies. It has commands that wait for earlier replies,
// inline requests, and requests that are longer than a read.
func echoes(sizeBytes int) (requests, replies string) {
	var in, out strings.Builder
	for i := 0; in.Len() < sizeBytes; i++ {
		text := fmt.Sprint(i, strings.Repeat("v", i*i*997%150_000))
		in.WriteString(wire("ECHO", text) + "CLIENT GETNAME\r\n")
		fmt.Fprintf(&out, "$%d\r\n%s\r\n$-1\r\n", len(text), text)
	}
	return in.String(), out.String()
}

// redis-py, redis-rb and phpredis write a whole pipeline before they read.
func TestPipelineIsWrittenBeforeItIsRead(t *testing.T) {
	test := func(sizeBytes int) func(*testing.T, *lab, func() *peer) {
		requests, replies := echoes(sizeBytes)
		return func(t *testing.T, l *lab, dial func() *peer) {
			p := dial()
			socket := p.Conn.(interface{ CloseWrite() error })
			p.patient().send(requests)
			require.NoError(t, socket.CloseWrite())
			p.expect(replies)
			p.expectEnd()
		}
	}
	t.Run("unix", func(t *testing.T) { overUnix(t, test(3<<20)) })
	t.Run("tls", func(t *testing.T) { overTLS(t, test(20<<20)) })
}

func TestPipelineGivesItsMemoryBack(t *testing.T) {
	requests, replies := echoes(3 << 20)
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		p := dial().patient()
		p.send(requests)
		eventually(t, "CLIENT LIST shows what waits", func() bool { return l.clientSizes()[0]["qbuf"] > 1<<20 })
		p.expect(replies)
		eventually(t, "the buffers are gone", func() bool { return l.clientSizes()[0]["tot-mem"] < 10<<10 })
		require.Equal(t, "+PONG", p.do("PING"))
	})
}

// The client reads the replies before QUIT only after it has written the rest.
func TestPipelineWithQuit(t *testing.T) {
	requests, replies := echoes(3 << 20)
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		p := dial().patient()
		p.send(requests + wire("QUIT") + requests)
		p.expect(replies + "+OK\r\n")
		p.expectEnd()

		p = dial().patient()
		big := strings.Repeat("v", 900_000) // more than the socket takes, but no reason to pause
		p.send(wire("ECHO", big) + "*x\r\n" + requests)
		p.expect("$900000\r\n" + big + "\r\n-ERR Protocol error: invalid multibulk length\r\n")
		p.expectEnd()
	})
}

// Messages can fill the socket too.
func TestPipelineBehindUnreadMessages(t *testing.T) {
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		p, big := dial().patient(), strings.Repeat("v", 2<<20)
		require.Equal(t, "[subscribe c :1]", p.do("SUBSCRIBE", "c"))
		require.Equal(t, ":1", dial().do("PUBLISH", "c", big))
		p.expect("*3\r\n$7\r\nmessage\r\n")
		p.send(wire("PING", big) + wire("PING", "last"))
		require.Equal(t, "c", p.reply())
		require.True(t, p.reply() == big)
		require.True(t, p.reply() == "[pong "+big+"]")
		require.Equal(t, "[pong last]", p.reply())
	})
}

// What a client sends ahead has a limit (I12).
func TestPipelineOverTheLimit(t *testing.T) {
	requests, _ := echoes(8 << 20)
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		for first, why := range map[string]string{"PING": "without reading its replies", "BLPOP q 0": "behind a command that waits"} {
			_, err := io.WriteString(dial().patient(), first+"\r\n"+requests)
			require.Error(t, err)
			require.Contains(t, l.logs.String(), "It sent more than client-query-buffer-limit "+why)
		}
		eventually(t, "both are counted", func() bool { return l.stats().Counters[command.QueryLimitCloses] == 2 })
		l.noQueueIsLeft(t)
	}, tuned(func(t *session.Tunables) { t.QueryBufferLimit = 2 << 20 }))
}

func TestPipelineWithoutLogin(t *testing.T) {
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		require.Equal(t, "+OK", dial().do("ACL", "SETUSER", "default", "resetpass", ">secret"))
		_, err := io.WriteString(dial().patient(), strings.Repeat(wire("GET", strings.Repeat("k", 20)), 100_000))
		require.Error(t, err)
		require.Contains(t, l.logs.String(), "It has not logged in")
	})
}

// The end of a connection comes behind all that its client has sent.
func TestClientLeavesBehindAWaitingCommand(t *testing.T) {
	behind := wire("SET", "behind", strings.Repeat("v", 1<<20))
	test := func(t *testing.T, l *lab, dial func() *peer) {
		other := l.dial()
		other.do("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM")
		other.do("IDEM", "payment", "BEGIN", "f", "o", maxWaitMilli)
		other.do("DEDUP", "message", "CLAIM", maxWaitMilli)
		for _, waits := range []string{
			"BLPOP list 0", "XREADGROUP GROUP g c BLOCK 0 STREAMS stream >", "IDEM payment AWAIT f " + maxWaitMilli,
			"DEDUP message CLAIM 1000 WAIT " + maxWaitMilli, "WAIT 1 0", "CLIENT PAUSE 3600000 WRITE\r\nLPOP list",
		} {
			p := dial().patient()
			p.send(waits + "\r\n")
			l.waitUntilBlocked(t, 1)
			p.send(behind)
			p.Close()
			l.waitUntilBlocked(t, 0)
		}
		l.noQueueIsLeft(t)
		require.Equal(t, "+OK", other.do("CLIENT", "UNPAUSE"))
		require.Equal(t, ":1", other.do("RPUSH", "list", "element"))
		require.Equal(t, ":1", other.do("EXISTS", "list", "behind"))
	}
	t.Run("unix", func(t *testing.T) { overUnix(t, test) })
	t.Run("tls", func(t *testing.T) { overTLS(t, test) })
	t.Run("tcp", func(t *testing.T) {
		everywhere(t, func(t *testing.T, v variant) {
			l := serve(t, v)
			test(t, l, l.dial)
		})
	})
}

// Requests that arrive while a command waits run after it. They do not disturb its timeout.
func TestPipelineBehindAWaitingCommand(t *testing.T) {
	requests, replies := echoes(1 << 20)
	overUnix(t, func(t *testing.T, l *lab, dial func() *peer) {
		p := dial().patient()
		p.send("BLPOP list 3600\r\n" + requests + "BLPOP list 0.01\r\n" + requests)
		require.Equal(t, ":1", dial().do("RPUSH", "list", "element"))
		require.Equal(t, "[list element]", p.reply())
		p.expect(replies + "*-1\r\n" + replies)
	})
}

// The server has had the whole pipeline for longer than the timeout, but its client is reading the replies.
func TestPipelineThatIsReadIsNotIdle(t *testing.T) {
	l := newLab(t)
	m := l.session()
	requests, _ := echoes(3 << 20)
	m.feed(requests)
	l.clock.AdvanceMilli(10_000)
	require.NoError(t, m.Commit())
	require.Zero(t, l.clientSizes()[0]["idle"])
}

// On a slow network, a client writes its pipeline for longer than the soft output limit lets a reply wait.
func TestPipelineThatIsStillWrittenIsNotClosed(t *testing.T) {
	l := newLab(t, tuned(func(t *session.Tunables) { t.Output = session.OutputLimit{SoftBytes: 1, SoftSec: 2} }))
	m := l.session()
	requests, _ := echoes(2 << 20)
	for range 5 {
		m.feed(requests)
		m.runFor(l, 1000)
	}
	require.NotContains(t, l.logs.String(), "output buffer limits")
	m.runFor(l, 3000)
	require.Contains(t, l.logs.String(), "output buffer limits", "it neither writes nor reads")
}
