package tlsconn

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	signingTime = time.Second
	timeLimit   = 10 * time.Second
)

// port is a server whose handshakes compute one at a time, and need signingTime for that. It runs in a bubble of synctest.
type port struct {
	t          *testing.T
	handshakes *Handshakes
	config     *tls.Config
	signed     chan string // the names that the clients have sent, in the order of their signatures
}

func atPort(t *testing.T, test func(t *testing.T, p *port)) {
	own := certificate() // outside the bubble, whose time is another
	synctest.Test(t, func(t *testing.T) {
		p := &port{t: t, handshakes: NewHandshakes(1, timeLimit), signed: make(chan string, 100)}
		p.config = &tls.Config{SessionTicketsDisabled: true, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			p.signed <- hello.ServerName
			time.Sleep(signingTime)
			return &own, nil
		}}
		test(t, p)
		time.Sleep(2 * timeLimit)
		p.handshakes.turns.mu.Lock()
		defer p.handshakes.turns.mu.Unlock()
		require.Equal(t, 1, p.handshakes.turns.free, "a turn was lost, or ended twice")
		require.Zero(t, p.handshakes.turns.waiting.Len())
	})
}

// visit is a connection to a port.
type visit struct {
	server, client net.Conn
	ended          chan error // gets the result of the server's handshake
}

func (p *port) accept() *visit {
	v := &visit{ended: make(chan error, 1)}
	v.server, v.client = pipe(p.t)
	go func() {
		_, err := p.handshakes.Run(v.server, p.config)
		v.ended <- err
	}()
	return v
}

// dial returns when the server computes or waits for a turn.
func (p *port) dial(name string, version uint16) *visit {
	v, config := p.accept(), clientConfig(version)
	config.ServerName = name
	received := newStream() // like a socket's buffer. In a bare pipe, two ends that both write would wait for each other
	go func() { _, _ = io.Copy(received, v.client); received.close() }()
	go func() { _ = tls.Client(buffered{v.client, received}, config).Handshake() }()
	synctest.Wait()
	return v
}

type buffered struct {
	net.Conn
	received *stream
}

func (b buffered) Read(p []byte) (int, error) { return b.received.Read(p) }

func (p *port) signatures() (names []string) {
	for len(p.signed) > 0 {
		names = append(names, <-p.signed)
	}
	return names
}

// Each handshake ends directly after its own signature, although others wait for theirs.
func TestTheNewestAndTheOldestHandshakeAlternateAndWaitOnlyOnce(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		atPort(t, func(t *testing.T, p *port) {
			began := time.Now()
			a, b, c, d := p.dial("a", version), p.dial("b", version), p.dial("c", version), p.dial("d", version)
			for i, v := range []*visit{a, d, b, c} {
				require.NoError(t, <-v.ended)
				require.Equal(t, time.Duration(i+1)*signingTime, time.Since(began))
			}
		})
	}
}

// Hapax closes a socket for CLIENT KILL, and when it stops.
func TestAClosedSocketLeavesAtOnceWithoutASignature(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		began := time.Now()
		p.dial("first", tls.VersionTLS13)
		patient, gone, killed := p.dial("patient", tls.VersionTLS13), p.dial("gone", tls.VersionTLS13), p.dial("killed", tls.VersionTLS13)
		gone.client.Close()
		killed.server.Close()
		require.Error(t, <-gone.ended)
		require.Error(t, <-killed.ended)
		require.Zero(t, time.Since(began))
		require.NoError(t, <-patient.ended)
		require.Equal(t, []string{"first", "patient"}, p.signatures())
	})
}

func TestNewClientsDoNotStarveAnOldOne(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		p.dial("first", tls.VersionTLS13)
		old := p.dial("old", tls.VersionTLS13)
		time.Sleep(signingTime / 2)
		for range timeLimit / signingTime {
			p.dial("new", tls.VersionTLS13)
			time.Sleep(signingTime)
		}
		require.NoError(t, <-old.ended)
	})
}

// An older and a newer client always wait, so the one between them never gets a turn.
func TestAWaiterLeavesAtItsDeadline(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		p.dial("first", tls.VersionTLS13)
		time.Sleep(signingTime / 4) // so that no turn ends at the instant of a deadline
		for range timeLimit / signingTime {
			p.dial("older", tls.VersionTLS13)
		}
		old := p.dial("old", tls.VersionTLS13)
		time.Sleep(signingTime / 2)
		for range timeLimit / signingTime {
			require.Empty(t, old.ended)
			p.dial("new", tls.VersionTLS13)
			time.Sleep(signingTime)
		}
		require.Len(t, old.ended, 1)
		require.ErrorIs(t, <-old.ended, os.ErrDeadlineExceeded)
		require.NotContains(t, p.signatures(), "old")
	})
}

// The wait for a turn changes the socket's deadline, and must set it back.
func TestAClientThatFallsSilentAfterItsTurnTimesOut(t *testing.T) {
	hello := connect(t, serverConfig(), clientConfig(tls.VersionTLS13)).up.first
	atPort(t, func(t *testing.T, p *port) {
		began := time.Now()
		p.dial("first", tls.VersionTLS13)
		v := p.accept()
		_, err := v.client.Write(hello)
		require.NoError(t, err)
		go func() { _, _ = io.Copy(io.Discard, v.client) }()
		require.ErrorIs(t, <-v.ended, os.ErrDeadlineExceeded)
		require.Equal(t, timeLimit, time.Since(began))
	})
}

// splitter sends the first record as two.
type splitter struct {
	net.Conn
	done bool
}

func (s *splitter) Write(p []byte) (int, error) {
	if s.done {
		return s.Conn.Write(p)
	}
	s.done = true
	const firstBytes = 10
	rest := p[headerBytes+firstBytes:]
	_, err := s.Conn.Write(slices.Concat(p[:3], []byte{0, firstBytes}, p[headerBytes:][:firstBytes],
		p[:3], []byte{byte(len(rest) >> 8), byte(len(rest))}, rest))
	return len(p), err
}

func TestAHelloInTwoRecordsArrivesWhole(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		began := time.Now()
		p.dial("first", tls.VersionTLS13)
		p.dial("second", tls.VersionTLS13)
		v := p.accept()
		go func() { _ = tls.Client(&splitter{Conn: v.client}, clientConfig(tls.VersionTLS13)).Handshake() }()
		require.NoError(t, <-v.ended)
		require.Equal(t, 3*signingTime, time.Since(began), "its second record has waited for a turn too")
	})
}

// The clients send no key share for the server's curve, so the server asks each for a second hello.
func TestASecondHelloWaitsForATurnToo(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		p.config.CurvePreferences = []tls.CurveID{tls.CurveP384}
		began := time.Now()
		for _, v := range []*visit{p.dial("a", tls.VersionTLS13), p.dial("b", tls.VersionTLS13), p.dial("c", tls.VersionTLS13)} {
			require.NoError(t, <-v.ended)
		}
		require.Equal(t, 3*signingTime, time.Since(began))
	})
}

func TestAWaiterKeepsALimitedNumberOfBytes(t *testing.T) {
	atPort(t, func(t *testing.T, p *port) {
		p.dial("first", tls.VersionTLS13)
		v := p.dial("hasty", tls.VersionTLS13)
		go func() { _, _ = v.client.Write(make([]byte, 1<<20)) }()
		require.ErrorIs(t, <-v.ended, errNeverWaits)
	})
}
