package upstream

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// scripted is a lease that gives the answers of a test.
type scripted struct {
	lapsed func() bool
	stale  func() bool
	yields int
}

var errStale = errors.New("stale")

func (p *scripted) Lapsed() bool { return p.lapsed != nil && p.lapsed() }

func (p *scripted) AwaitLease(context.Context) error {
	if p.stale != nil && p.stale() {
		return errStale
	}
	return nil
}

func (p *scripted) send(o *Once, bodyBytes int) (err error) {
	r, _ := http.NewRequest(http.MethodPost, "http://"+o.service.URL.Host, nil)
	r.ContentLength = int64(bodyBytes)
	p.yields, err = drive(&Call{Once: o, Request: r, Body: make([]byte, bodyBytes), Buffer: Buffer{WholeBytes: 1 << 10}}, p)
	return err
}

// The lease ends between Offer's own check and the write of net/http's goroutine. That is no failure of the service, so
// it may happen more often than minTries.
func TestTheHeadIsCheckedAtItsWrite(t *testing.T) {
	var runs, checks atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs.Add(1) }))
	p := &scripted{lapsed: func() bool { return checks.Add(1)%2 == 0 && checks.Load() <= 10 }}
	require.NoError(t, p.send(onceFor(t, "http", s.Listener), 1))
	s.Close()
	require.Equal(t, 5, p.yields)
	require.EqualValues(t, 1, runs.Load())
}

func TestABodyIsCheckedIfTheReceiptNeverComes(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	headRead, bodyRead := make(chan bool), make(chan error)
	go func() {
		c, _ := l.Accept()
		r, _ := http.ReadRequest(bufio.NewReader(c))
		close(headRead)
		_, err := io.ReadAll(r.Body)
		c.Close()
		bodyRead <- err
	}()
	o := onceFor(t, "http", l)
	o.transport.ExpectContinueTimeout = time.Millisecond
	c, err := o.dial(t.Context())
	require.NoError(t, err)
	c.receipts = true
	r, _ := http.NewRequest(http.MethodPost, "http://service", nil)
	r.ContentLength = 1
	call := Call{Once: o, Request: r, Body: []byte("a"), connection: c}
	call.Offer(&scripted{stale: func() bool { return !<-headRead }})
	require.ErrorIs(t, <-bodyRead, syscall.ECONNRESET, "a handler must not take the end for an empty body")
	require.ErrorIs(t, call.Err, errStale)
	require.Equal(t, MayHaveBegun, call.Verdict)
}

// The service reads slowly, and the lease is lost meanwhile.
func TestTheEndOfALongBodyIsChecked(t *testing.T) {
	for _, scheme := range []string{"http", "h2c"} {
		begun, read := make(chan bool), make(chan error, 1)
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			close(begun)
			_, err := io.ReadAll(r.Body)
			read <- err
		}))
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
		var checks atomic.Int64
		p := &scripted{stale: func() bool { return checks.Add(1) > 1 && !<-begun }}
		err := p.send(onceFor(t, scheme, s.Listener), shortBodyBytes+1)
		require.ErrorIs(t, err, errStale, scheme)
		require.NotErrorIs(t, err, errNotBegun, scheme)
		require.Error(t, <-read, scheme)
		require.Zero(t, p.yields, scheme)
		s.Close()
	}
}

// The process is paused right after AwaitLease has returned, and loses its key.
func TestABodyWaitsAgainIfTheLeaseHasJustEnded(t *testing.T) {
	waits := 0
	lease := &scripted{lapsed: func() bool { return true }, stale: func() bool { waits++; return waits > 1 }}
	body := holdBody(t.Context(), bytes.NewReader([]byte("a")), lease, &wire{http2: true})
	body.answered = true // so it does not look at the socket
	n, err := body.Read(make([]byte, 1))
	require.Zero(t, n)
	require.ErrorIs(t, err, errStale)
}
