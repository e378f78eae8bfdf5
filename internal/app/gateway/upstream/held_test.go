package upstream

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// outage is a lease whose renewals a test stops.
type outage struct {
	waits, lapsed atomic.Bool
	over          chan struct{}
	err           error // of AwaitLease, when over is closed
}

func newOutage() *outage { return &outage{over: make(chan struct{})} }

func (o *outage) Lapsed() bool { return o.lapsed.Load() }

func (o *outage) AwaitLease(ctx context.Context) error {
	if !o.waits.Load() {
		return nil
	}
	select {
	case <-o.over:
		return o.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *outage) lapse()  { o.lapsed.Store(true); o.stall() }
func (o *outage) stall()  { o.waits.Store(true) }
func (o *outage) renew()  { close(o.over) }
func (o *outage) lose()   { o.err = errStale; o.renew() }
func (o *outage) forget() { o.lapsed.Store(false); o.renew() } // as when the operation ends

func heldCall(t *testing.T, o *Once, body string) *Call {
	call := newCall(t.Context(), o, body)
	call.Buffer.IsError = func(res *http.Response) bool { return res.StatusCode >= http.StatusBadRequest }
	return call
}

// acting plays a script for a payment whose head has arrived, with a second between two steps. A step is a text that the
// service sends, or a change of the lease. got has the body that the service has read until the connection ended.
func acting(lease *outage, script ...any) (_ behaviour, got <-chan string) {
	read := make(chan string, 1)
	return func(_ *fake, c net.Conn, r *http.Request) bool {
		done := make(chan struct{})
		go func() {
			defer close(done)
			body, _ := io.ReadAll(r.Body)
			read <- string(body)
		}()
		for _, step := range script {
			time.Sleep(time.Second)
			if change, ok := step.(func(*outage)); ok {
				change(lease)
			} else {
				fmt.Fprint(c, step)
			}
		}
		time.Sleep(time.Second / 2)
		c.Close()
		<-done
		return false
	}, read
}

var lapse, stall, renew, lose, forget = (*outage).lapse, (*outage).stall, (*outage).renew, (*outage).lose, (*outage).forget

// half is a response that lacks the end of its body, "te".
func half(status int) string {
	return fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 4\r\n\r\nla", status)
}

func TestABodyThatIsHeldBackNeverFollowsAnError(t *testing.T) {
	for name, c := range map[string]struct {
		script []any
		delay  Delay
	}{
		"a renewal in the body of an error":  {[]any{lapse, receipt, half(500), renew, "te"}, HeldBack},
		"a renewal in the head of an error":  {[]any{lapse, receipt, half(408)[:25], renew, half(408)[25:] + "te"}, HeldBack},
		"a renewal after one byte":           {[]any{lapse, receipt, "H", renew, half(408)[1:] + "te"}, HeldBack},
		"the lease forgets its lapse":        {[]any{lapse, receipt, half(408), forget, "te"}, HeldBack},
		"another owner cuts no error off":    {[]any{lapse, receipt, half(500), lose, "te"}, HeldBack},
		"a success without the body":         {[]any{lapse, receipt, half(200) + "te"}, HeldBack},
		"a renewal before the answer":        {[]any{lapse, receipt, renew, half(409) + "te"}, SentLate},
		"a renewal after a hint":             {[]any{lapse, receipt, "HTTP/1.1 103 Hint\r\nLink: </a>\r\n\r\n", renew, half(201) + "te"}, SentLate},
		"a renewal in the body of a success": {[]any{lapse, receipt, half(200), renew, "te"}, SentLate},
		"a lapse after the body":             {[]any{receipt, lapse, half(500) + "te"}, OnTime},
		"an error without a lapse":           {[]any{stall, receipt, half(409), renew, "te"}, OnTime},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, likeGthread, func(t *testing.T, f *fake) {
				lease, call := newOutage(), heldCall(t, f.once, "amount=1")
				service, got := acting(lease, c.script...)
				f.next <- service
				_, err := drive(call, lease)
				require.NoError(t, err)
				require.Equal(t, "late", bodyOf(t, call.Response))
				require.Equal(t, c.delay, call.Delay)
				if c.delay == HeldBack {
					require.Zero(t, timed(func() { require.Empty(t, <-got) }), "the connection ends at once")
				} else {
					require.Equal(t, "amount=1", <-got)
				}
			})
		})
	}
}

func TestAHeadThatBreaksOffEndsTheWaitOfABody(t *testing.T) {
	inBubble(t, likeGunicorn, func(t *testing.T, f *fake) {
		lease := newOutage()
		service, got := acting(lease, lapse, receipt, "HTTP/1.1 40", renew)
		f.next <- service
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := drive(newCall(ctx, f.once, "a"), lease)
		requireUnknown(t, err)
		require.NoError(t, ctx.Err())
		require.Empty(t, <-got)
	})
}

// net/http has not read the first byte of the answer yet, as on a busy machine.
func TestALateBodyWaitsForAnAnswerThatIsStillInTheKernel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, service := listenOnSocket(t)
		w := new(wire)
		_, err := w.dial(t.Context(), service.Socket, "")
		require.NoError(t, err)
		defer w.release()
		peer, err := l.Accept()
		require.NoError(t, err)
		defer peer.Close()
		fmt.Fprint(peer, "H")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		n, err := holdBody(ctx, bytes.NewReader([]byte("a")), &scripted{lapsed: func() bool { return true }}, w).Read(make([]byte, 1))
		require.Zero(t, n)
		require.ErrorIs(t, err, errLapsed)
	})
}

func TestAHandlerDoesNotTakeABodyThatIsHeldBackForAnEmptyOne(t *testing.T) {
	for _, secure := range []bool{false, true} {
		f, lease, ended := newFake(t, secure, likeGunicorn), newOutage(), make(chan error, 1)
		f.next <- func(_ *fake, c net.Conn, _ *http.Request) bool {
			lease.lapse()
			fmt.Fprint(c, receipt+half(400)+"te")
			_, err := io.ReadAll(c)
			ended <- err
			return false
		}
		call := heldCall(t, f.once, "a")
		_, err := drive(call, lease)
		require.NoError(t, err)
		require.Equal(t, HeldBack, call.Delay)
		require.ErrorIs(t, <-ended, syscall.ECONNRESET)
	}
}

// The error is longer than the window, so the gateway must still write to get all of it.
func TestAnErrorOverHTTP2ArrivesWholeIfTheBodyWasHeldBack(t *testing.T) {
	lease, page := newOutage(), strings.Repeat("a", 2*StreamWindowBytes)
	lease.stall()
	s := startGo(t, func(w http.ResponseWriter, _ *http.Request) {
		lease.lapse()
		http.Error(w, page, http.StatusInternalServerError)
	})
	call := heldCall(t, onceFor(t, "h2c", s.Listener), "a")
	call.Buffer.WholeBytes, call.Buffer.Reserve = 1<<20, func(int) bool { return true }
	_, err := drive(call, lease)
	require.NoError(t, err)
	require.Equal(t, HeldBack, call.Delay)
	require.Len(t, bodyOf(t, call.Response), len(page)+1)
}

// A stream gives the memory of the request's body back, but not before that body has left.
func TestABodyIsGoneOnlyWhenItIsSent(t *testing.T) {
	inBubble(t, likeGthread, func(t *testing.T, f *fake) {
		lease, call := newOutage(), heldCall(t, f.once, "amount=1")
		service, got := acting(lease, stall, receipt, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", renew, "0\r\n\r\n")
		f.next <- service
		var gone []bool
		call.Buffer.Record = func(res *http.Response, body io.Reader) (io.Reader, int) {
			gone = append(gone, call.DropBody())
			defer func() { gone = append(gone, call.DropBody()) }()
			return recordAll(res, body)
		}
		_, err := drive(call, lease)
		require.NoError(t, err)
		require.Equal(t, []bool{false, true}, gone)
		require.Equal(t, "amount=1", <-got)
	})
	require.True(t, (&Call{Body: []byte("short")}).DropBody())
}

func TestAConnectionStaysUsableAfterALateBodyHasLeft(t *testing.T) {
	inBubble(t, likeGthread, func(t *testing.T, f *fake) {
		lease := newOutage()
		f.next <- after(func(*fake, net.Conn) { lease.lapse(); lease.renew() }, answering(nil, empty(409)))
		_, err := drive(heldCall(t, f.once, "a"), lease)
		require.NoError(t, err)
		before := f.connections.Load()
		pay(t, f.once)
		require.Equal(t, before, f.connections.Load())
	})
}
