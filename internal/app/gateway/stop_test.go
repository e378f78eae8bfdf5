package gateway

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func startWithHost(t *testing.T, s *service, file string, host Host) *running {
	g := newGateway(t, &redis.Options{Addr: newStore(t).Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file)
	for _, rt := range g.routes {
		rt.service.Timeout = patience
	}
	g.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return g.Run(ctx, host) })
	return g
}

func TestAGatewayServesDuringStopDelay(t *testing.T) {
	t.Parallel()
	interrupts := make(chan os.Signal, 1)
	g := startWithHost(t, newService(t, nil), "admin: 127.0.0.1:0\nstop-delay: 1d\n"+oneRoute(shared), Host{Interrupts: interrupts})
	defer close(interrupts)
	go g.stop()
	g.logged("stopping after stop-delay")
	answerOf(g.client.Get(g.logged(`admin=(\S+)`)+"/readyz")).is(t, 503, "stopping")
	answerOf(g.client.Get(g.logged(`admin=(\S+)`)+"/readyz?exclude=store")).is(t, 503, "stopping")
	_, r := g.open("POST / HTTP/1.1\r\nHost: a\r\nIdempotency-Key: k\r\n\r\n")
	res, err := http.ReadResponse(r, nil)
	answerOf(res, err).is(t, 201, "run 1")
	require.True(t, res.Close, "the client must take another connection")
}

// A download and a response that is too long to store go on without the store. An operation keeps it.
func TestTheOwnStoreIsReleasedWhenNoOperationNeedsIt(t *testing.T) {
	t.Parallel()
	arrived, paid, sent, released := make(chan struct{}), make(chan struct{}), make(chan struct{}), make(chan struct{})
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pay" {
			close(arrived)
			<-paid
			return
		}
		fmt.Fprint(w, "begin ")
		w.(http.Flusher).Flush()
		<-sent
		fmt.Fprint(w, "end")
	})
	g := startWithHost(t, s, "stop-timeout: 1d\n"+oneRoute(shared+", max-response: 1"), Host{StopStore: sync.OnceFunc(func() { close(released) })})
	var long []*http.Response
	for _, method := range []string{"GET", "POST"} {
		_, r := g.open(method + " /long HTTP/1.1\r\nHost: a\r\nIdempotency-Key: long\r\n\r\n")
		res, err := http.ReadResponse(r, nil)
		require.NoError(t, err)
		long = append(long, res)
	}
	payment := g.inBackground(func() answer { return g.pay("k") })
	<-arrived
	go g.stop()
	g.logged("msg=Stopping")
	select {
	case <-released:
		t.Error("the store was released during an operation")
	case <-time.After(crossingTime + 100*time.Millisecond):
	}
	close(paid)
	(<-payment).is(t, 200, "")
	<-released
	close(sent)
	for _, res := range long {
		answerOf(res, nil).is(t, 200, "begin end")
	}
}

// net/http alone would close this connection without an answer.
func TestAnAcceptedConnectionGetsAnAnswerDuringAStop(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	synctest.Test(t, func(t *testing.T) {
		g := startInBubble(t, s, func(http.ResponseWriter, *http.Request) {}, oneRoute(shared))
		c, r := g.open("GET / HTTP/1.1\r\n")
		late := g.inBackground(func() answer {
			time.Sleep(2 * time.Second)
			_, _ = io.WriteString(c, "Host: a\r\n\r\n")
			return answerOf(http.ReadResponse(r, nil))
		})
		g.stop()
		(<-late).is(t, 200, "")
	})
}

// With a shared store, no directory makes the next gateway wait.
func TestTheNextGatewayWaitsForAPortThatStillTakesWebhooks(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	store, file := newStore(t), "stop-timeout: 1d\nroutes: [{upstream: UPSTREAM, path: /pay, "+shared+"}, {upstream: UPSTREAM, "+withInbox+"}]"
	old := startOn(t, store, s.URL, file)
	payment := old.inBackground(func() answer { return old.pay("k") })
	<-arrived
	go old.stop()
	old.logged("msg=Stopping")
	old.accepts("a")

	next := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file)
	next.config.Listen = strings.TrimPrefix(old.url, "http://")
	go func() {
		next.logged("Waiting for the port")
		release()
	}()
	next.run(new(net.Dialer).DialContext, func(ctx context.Context) error { return next.Run(ctx, Host{}) })
	(<-payment).is(t, 200, "late")
	next.settled(0, 1, 0)
}
