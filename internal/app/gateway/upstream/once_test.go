package upstream

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestARefusedConnectionHasBegunNothing(t *testing.T) {
	nobody := &url.URL{Scheme: "http", Host: "127.0.0.1:" + testserver.FreePort(t)}
	require.ErrorIs(t, send(newOnce(t, Service{URL: nobody}, Options{}), "a"), errUnreachable)
}

func TestAnIdleConnectionThatTheServiceClosedIsNoFailure(t *testing.T) {
	var runs, connections atomic.Int64
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs.Add(1) }))
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		connections.Add(1)
		return ctx
	}
	s.Start()
	defer s.Close()
	o := onceFor(t, "http", s.Listener)
	for range 200 {
		require.NoError(t, send(o, ""))
		require.NoError(t, send(o, "a"))
		s.CloseClientConnections()
	}
	require.EqualValues(t, 400, runs.Load())
	require.Less(t, connections.Load(), int64(400), "connections are used again")
}

func TestARefusedCertificateHasBegunNothing(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				late := &lateAlert{Conn: c}
				_ = tls.Server(late, &tls.Config{Certificates: certified.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert}).Handshake()
				_, _ = io.Copy(io.Discard, c)
			}()
		}
	}()
	service := Service{URL: &url.URL{Scheme: "https", Host: l.Addr().String()}, TLS: certified.Client().Transport.(*http.Transport).TLSClientConfig}
	call := newCall(t.Context(), newOnce(t, service, Options{}), "a")
	_, err = drive(call, granted{})
	require.Equal(t, 1, call.failures, "another try is useless")
	require.ErrorIs(t, err, errUnreachable)
	require.ErrorContains(t, err, "certificate required")
}

// lateAlert delays the second flight of a server, as a network does. The client sends its request meanwhile.
type lateAlert struct {
	net.Conn
	writes int
}

func (c *lateAlert) Write(p []byte) (int, error) {
	if c.writes++; c.writes == 2 {
		time.Sleep(50 * time.Millisecond)
	}
	return c.Conn.Write(p)
}

func TestQuiet(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	other, err := l.Accept()
	require.NoError(t, err)
	w := &wire{Conn: c}
	require.True(t, w.quiet())
	other.Close()
	_, _ = io.ReadAll(c)
	require.False(t, w.quiet())
}

// Frames of HTTP/2 (RFC 9113, section 6).
const (
	headersFrame, resetFrame, settingsFrame, goAwayFrame = 1, 3, 4, 7
	protocolError, refusedStream                         = 1, 7
)

func frame(kind, flags byte, stream uint32, payload ...byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0, 0, byte(len(payload)), kind, flags}, stream), payload...)
}

// serveFrames answers each request with the frame that answer returns, or closes the connection for nil.
func serveFrames(c net.Conn, answer func(stream uint32) []byte) {
	defer c.Close()
	const prefaceBytes = 24
	_, _ = io.CopyN(io.Discard, c, prefaceBytes)
	_, _ = c.Write(frame(settingsFrame, 0, 0))
	for head := make([]byte, 9); ; {
		if _, err := io.ReadFull(c, head); err != nil {
			return
		}
		_, _ = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head)>>8))
		if head[3] == headersFrame {
			reply := answer(binary.BigEndian.Uint32(head[5:]))
			if reply == nil {
				return
			}
			_, _ = c.Write(reply)
		}
	}
}

func TestHTTP2RepeatsOnlyWhatTheServiceHasDeclined(t *testing.T) {
	refuse := func(s uint32) []byte { return frame(resetFrame, 0, s, 0, 0, 0, refusedStream) }
	for name, c := range map[string]struct {
		fail            func(stream uint32) []byte
		failures, sends int64
		ok, notBegun    bool
	}{
		"REFUSED_STREAM": {fail: refuse, failures: 1, sends: 2, ok: true},
		"always refused": {fail: refuse, failures: 100, sends: minTries, notBegun: true},
		"GOAWAY":         {fail: func(uint32) []byte { return frame(goAwayFrame, 0, 0, make([]byte, 8)...) }, failures: 1, sends: 2, ok: true},
		"PROTOCOL_ERROR": {fail: func(s uint32) []byte { return frame(resetFrame, 0, s, 0, 0, 0, protocolError) }, failures: 1, sends: 1},
		"closed":         {fail: func(uint32) []byte { return nil }, failures: 1, sends: 1},
	} {
		for _, body := range []string{"", "a"} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			var sends atomic.Int64
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					go serveFrames(conn, func(stream uint32) []byte {
						if sends.Add(1) <= c.failures {
							return c.fail(stream)
						}
						const endStreamAndHeaders, status200 = 5, 0x88
						return frame(headersFrame, endStreamAndHeaders, stream, status200)
					})
				}
			}()
			err = send(onceFor(t, "h2c", l), body)
			require.Equal(t, c.ok, err == nil, "%s: %v", name, err)
			require.Equal(t, c.notBegun, errors.Is(err, errNotBegun), "%s: %v", name, err)
			require.NotErrorIs(t, err, errUnreachable, name)
			require.Equal(t, c.sends, sends.Load(), name)
		}
	}
}
