package upstream

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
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
		s := startGo(t, func(_ http.ResponseWriter, r *http.Request) {
			close(begun)
			_, err := io.ReadAll(r.Body)
			read <- err
		})
		var checks atomic.Int64
		p := &scripted{stale: func() bool { return checks.Add(1) > 1 && !<-begun }}
		err := p.send(onceFor(t, scheme, s.Listener), shortBodyBytes+1)
		require.ErrorIs(t, err, errStale, scheme)
		require.NotErrorIs(t, err, errNotBegun, scheme)
		require.Error(t, <-read, scheme)
		require.Zero(t, p.yields, scheme)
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

// A service closes a connection that stays silent, and may send 408 first. That is no answer to the request.
func TestALapseDuringTheWaitForAClaimSendsNothing(t *testing.T) {
	inBubble(t, likeGo, func(t *testing.T, f *fake) {
		call := newCall(t.Context(), f.once, "a")
		call.Connect()
		fmt.Fprint(f.newest.Load(), empty(408))
		synctest.Wait()
		call.Offer(&scripted{lapsed: func() bool { return true }})
		require.Equal(t, Lapsed, call.Verdict)
	})
}

// In HTTP/2 the head leaves alone, and the body may wait for a window.
func TestAShortBodyIsCheckedOverHTTP2(t *testing.T) {
	begun, read := make(chan bool), make(chan error, 1)
	s := startGo(t, func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		_, err := io.ReadAll(r.Body)
		read <- err
	})
	requireUnknown(t, (&scripted{stale: func() bool { return !<-begun }}).send(onceFor(t, "h2c", s.Listener), 1))
	require.Error(t, <-read)
}

func TestALongBodyArrivesWhole(t *testing.T) {
	body := strings.Repeat("0123456789", 5_000)
	s := startGo(t, func(w http.ResponseWriter, r *http.Request) {
		got, _ := io.ReadAll(r.Body)
		_ = http.NewResponseController(w).Flush()
		fmt.Fprint(w, string(got) == body)
	})
	for _, scheme := range []string{"http", "h2c"} {
		for _, record := range []Recorder{nil, recordAll} {
			call := newCall(t.Context(), onceFor(t, scheme, s.Listener), body)
			call.Buffer.Record = record
			require.Equal(t, "true", bodyOf(t, answerTo(t, call)), scheme)
		}
	}
}

// To hold it back would leave the outcome unknown for no gain.
func TestAShortBodyLeavesWithItsHead(t *testing.T) {
	inBubble(t, likeGo, func(t *testing.T, f *fake) {
		require.NoError(t, (&scripted{stale: func() bool { return true }}).send(f.once, shortBodyBytes))
	})
}

func TestARequestWithoutABodyKeepsItsLengthOverHTTP2(t *testing.T) {
	s := startGo(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.ContentLength) })
	require.Equal(t, "0", bodyOf(t, answerTo(t, newCall(t.Context(), onceFor(t, "h2c", s.Listener), ""))))
}
