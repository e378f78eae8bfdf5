package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func send(o *Once, body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // as max-wait does
	defer cancel()
	return sendWith(ctx, o, body)
}

func sendWith(ctx context.Context, o *Once, body string) error {
	_, err := drive(newCall(ctx, o, body), granted{})
	return err
}

func newCall(ctx context.Context, o *Once, body string) *Call {
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+o.service.URL.Host, nil)
	r.Header.Set("Idempotency-Key", "k")
	r.ContentLength = int64(len(body))
	return &Call{Once: o, Request: r, Body: []byte(body), Buffer: Buffer{WholeBytes: 1 << 10}, Waits: true}
}

// pay sends a payment that must get an answer, and returns that.
func pay(t *testing.T, o *Once) *http.Response {
	t.Helper()
	return answerTo(t, newCall(t.Context(), o, "a"))
}

func answerTo(t *testing.T, c *Call) *http.Response {
	t.Helper()
	_, err := drive(c, granted{})
	require.NoError(t, err)
	return c.Response
}

// timed returns how long f takes on a bubble's clock.
func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// drive puts these into the error of a request that has provably had no effect.
var (
	errNotBegun    = errors.New("not begun")
	errUnreachable = fmt.Errorf("%w, and not sent", errNotBegun)
)

// drive takes the steps of a call until it ends, as package attempt does.
func drive(c *Call, lease Lease) (lapses int, _ error) {
	defer c.Close()
	for {
		switch c.Verdict {
		case Lapsed:
			lapses++
			fallthrough
		case Unconnected:
			if !c.Reuse() {
				c.Connect()
			}
		case Connected:
			c.Offer(lease)
		case NotSent:
			return lapses, errors.Join(errUnreachable, c.Err)
		case NotBegun:
			return lapses, errors.Join(errNotBegun, c.Err)
		default:
			return lapses, c.Err
		}
	}
}

type granted struct{}

func (granted) Lapsed() bool                     { return false }
func (granted) AwaitLease(context.Context) error { return nil }

// newOnce closes the idle connections at the end of the test, which would take idleTime.
func newOnce(t *testing.T, s Service, options Options) *Once {
	o := NewOnce(s, options)
	t.Cleanup(func() { closeIdle(o) })
	return o
}

func closeIdle(o *Once) {
	for c := o.takeOldest(); c != nil; c = o.takeOldest() {
		_ = c.Close()
	}
}

func onceFor(t *testing.T, scheme string, l net.Listener) *Once {
	return newOnce(t, Service{URL: &url.URL{Scheme: scheme, Host: l.Addr().String()}}, Options{})
}
