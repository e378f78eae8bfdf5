package tlsconn

import (
	"crypto/tls"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// splits cut what a client sends into pieces.
var splits = map[string]func() int{
	"whole":     whole,
	"each byte": func() int { return 1 },
	"random":    func() int { return 1 + rand.IntN(1<<rand.IntN(16)) },
}

var versions = map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13}

// eachSplit runs f for each version and each way to cut the stream.
func eachSplit(t *testing.T, f func(t *testing.T, version uint16, split func() int)) {
	for name, version := range versions {
		for way, split := range splits {
			t.Run(name+" "+way, func(t *testing.T) {
				t.Parallel()
				f(t, version, split)
			})
		}
	}
}

// text returns n bytes that are not all the same.
func text(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i * 7 >> 3)
	}
	return b
}

func TestEverySplit(t *testing.T) {
	t.Parallel()
	eachSplit(t, func(t *testing.T, version uint16, split func() int) {
		l := connect(t, serverConfig(), clientConfig(version))
		for _, size := range []int{1, 40, 9_999, 10_000, 16 << 10, 100_000, 3} {
			sent := text(size)
			for part := range slices.Chunk(sent, 1+size/3) {
				_, err := l.client.Write(part)
				require.NoError(t, err)
			}
			got, err := l.receive(split)
			require.Equal(t, ErrWouldBlock, err)
			require.Equal(t, sent, got)
			l.reply(sent)
		}
		require.NoError(t, l.client.CloseWrite())
		_, err := l.receive(split)
		require.Equal(t, io.EOF, err)
		l.reply([]byte("the client still reads"))
		l.server.End()
		l.send()
		_, err = l.client.Read(make([]byte, 1))
		require.Equal(t, io.EOF, err)
	})
}

// slow is a server's end of a connection. After its first answer it waits until the client
// has sent everything.
type slow struct {
	end
	answered bool
	sent     <-chan struct{}
}

func (s *slow) Write(p []byte) (int, error) {
	s.answered = true
	return s.end.Write(p)
}

func (s *slow) Read(p []byte) (int, error) {
	if s.answered {
		<-s.sent
	}
	return s.end.Read(p)
}

// With TLS 1.3, requests can arrive together with the end of the handshake. They stay in the
// socket.
func TestHandshakeReadsNoRequest(t *testing.T) {
	t.Parallel()
	l := &link{t: t, up: newStream(), down: newStream()}
	l.client = tls.Client(end{in: l.down, out: l.up}, clientConfig(tls.VersionTLS13))
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, err := l.client.Write([]byte("PING"))
		assert.NoError(t, err)
	}()
	var err error
	l.server, err = NewHandshakes(1, time.Minute).Run(&slow{in: l.up, out: l.down, sent: sent}, serverConfig())
	require.NoError(t, err)
	got, err := l.receive(whole)
	require.Equal(t, ErrWouldBlock, err)
	require.Equal(t, "PING", string(got))
}

func TestSessionsResume(t *testing.T) {
	t.Parallel()
	for name, version := range versions {
		t.Run(name, func(t *testing.T) {
			server, client := serverConfig(), clientConfig(version)
			client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			client.ServerName = "hapax"
			for _, resumed := range []bool{false, true} {
				l := connect(t, server, client)
				require.Equal(t, resumed, l.client.ConnectionState().DidResume)
				l.reply([]byte("the client finds its ticket before this"))
			}
		})
	}
}

// The peer may change its key at any time, and ask for a new key of the server.
func TestKeyUpdate(t *testing.T) {
	t.Parallel()
	for way, split := range splits {
		t.Run(way, func(t *testing.T) {
			s := connectSealer(t, tls.VersionTLS13)
			for records := range 3 {
				s.send(dataRecord, "old key, ")
				s.updateKey(records + 1)
				s.send(dataRecord, "new key")
				got, err := s.receive(split)
				require.Equal(t, ErrWouldBlock, err)
				require.Equal(t, "old key, new key", string(got))
				s.reply([]byte("with the server's new key"))
			}
			s.updateKey(1)
			got, err := s.receive(split)
			require.Equal(t, ErrWouldBlock, err)
			require.Empty(t, got)
		})
	}
}

// refused checks that what the client has sent ends the connection, and that the client gets
// the reason as an alert.
func (l *link) refused(alert string) {
	l.t.Helper()
	_, err := l.receive(whole)
	require.Error(l.t, err)
	require.NotEqual(l.t, ErrWouldBlock, err)
	require.Error(l.t, l.server.Write([]byte("x")))
	l.server.End()
	l.send()
	_, err = l.client.Read(make([]byte, 1))
	require.ErrorContains(l.t, err, alert)
}

func TestRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, alert string
		send        func(s *sealer)
	}{
		{"renegotiation", "unexpected message", func(s *sealer) {
			s.send(handshakeRecord, string(s.up.first[headerBytes:])) // the first ClientHello again
		}},
		{"changed record", "bad record MAC", func(s *sealer) {
			s.send(dataRecord, "PING")
			s.up.b[len(s.up.b)-1] ^= 1
		}},
		{"no TLS", "protocol version", func(s *sealer) {
			_, _ = s.up.Write([]byte("PING\r\n" + strings.Repeat("x", maxPayloadBytes)))
		}},
		{"too long, refused by its header", "record overflow", func(s *sealer) {
			_, _ = s.up.Write([]byte{dataRecord, 3, 3, 0xff, 0xff})
		}},
		{"endless empty records", "unexpected message", func(s *sealer) {
			for range 100 {
				s.send(dataRecord, "")
			}
		}},
	} {
		for name, version := range versions {
			t.Run(c.name+" "+name, func(t *testing.T) {
				t.Parallel()
				s := connectSealer(t, version)
				c.send(s)
				s.refused(c.alert)
			})
		}
	}
}

// A client that asks for new keys and never reads the answers cannot fill the memory (I12).
func TestAnswersToANeverReadingClientAreLimited(t *testing.T) {
	t.Parallel()
	s := connectSealer(t, tls.VersionTLS13)
	for range maxPendingBytes {
		s.updateKey(1)
		s.send(dataRecord, "\n") // crypto/tls limits updates without data between them
		if _, err := s.receive(whole); err != ErrWouldBlock {
			require.Equal(t, errNeverReads, err)
			return
		}
	}
	require.Fail(t, "no limit")
}

// A record that does not end is never given out, not even in part.
func TestUnfinishedRecord(t *testing.T) {
	t.Parallel()
	l := connect(t, serverConfig(), clientConfig(tls.VersionTLS13))
	_, err := l.client.Write(text(1000))
	require.NoError(t, err)
	l.up.b = l.up.b[:len(l.up.b)-1]
	got, err := l.receive(whole)
	require.Equal(t, ErrWouldBlock, err)
	require.Empty(t, got)
}

// A record takes memory only for what has arrived of it, whatever length it declares (I12).
func TestDeclaredLengthReservesNothing(t *testing.T) {
	t.Parallel()
	l := connect(t, serverConfig(), clientConfig(tls.VersionTLS13))
	_, _ = l.up.Write([]byte{dataRecord, 3, 3, maxPayloadBytes >> 8, maxPayloadBytes & 0xff})
	_, err := l.receive(whole)
	require.Equal(t, ErrWouldBlock, err)
	require.Len(t, l.server.wire.partial, headerBytes)
	require.Less(t, cap(l.server.wire.partial), 100)
}

// Nobody needs memory for output that was sent.
func TestSentOutputIsReleased(t *testing.T) {
	t.Parallel()
	l := connect(t, serverConfig(), clientConfig(tls.VersionTLS13))
	require.NoError(t, l.server.Write(text(WriteBytes)))
	for len(l.server.Pending()) > 0 {
		part := l.server.Pending()[:min(1000, len(l.server.Pending()))]
		_, _ = l.down.Write(part)
		l.server.Sent(len(part))
	}
	require.Nil(t, l.server.wire.out)
	got := make([]byte, WriteBytes)
	_, err := io.ReadFull(l.client, got)
	require.NoError(t, err)
	require.Equal(t, text(WriteBytes), got)
}
