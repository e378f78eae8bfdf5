package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// ErrNotBegun is in the error of a request that has provably had no effect.
var ErrNotBegun = errors.New(inbox.NotBegunAnswer)

// ErrUnreachable is an ErrNotBegun for a request of which the service has got no byte. So the request cannot be the cause.
var ErrUnreachable = fmt.Errorf("%w", ErrNotBegun)

// Once sends the requests that the gateway protects.
//
// http.Transport cannot do this. It repeats requests by itself, over HTTP/2 even after the service has
// read them, and its errors do not say whether anything was sent. So Once has its own pool. Each
// connection carries one request at a time, also with HTTP/2. Then all bytes that are written belong to
// this request, and a broken connection makes only one outcome unknown.
type Once struct {
	service      Service
	options      Options
	transport    *http.Transport
	probeTimeout time.Duration

	*knowledge
	idle []*connection // the last one was used last. mu guards it
}

// knowledge is what a Once has learned about its service.
type knowledge struct {
	mu       sync.Mutex
	findings findings
	logged   map[summary]bool
}

// Options are the settings of a route that concern Once.
type Options struct {
	Probe   bool          // use the probe and the receipt
	Receipt *bool         // with Probe: whether to ask for receipts. nil leaves it to the kind of server
	Timeout time.Duration // how long a client waits. A request that has not begun is sent again for at most half of it
	Log     *slog.Logger  // needed with Probe
	// SignOfProxy returns the name of a header of a response that shows a proxy, or "".
	SignOfProxy func(http.Header) string
}

// NewOnce connects when it is first used.
func NewOnce(s Service, options Options) *Once {
	t := s.transport(true)
	t.ExpectContinueTimeout = receiptTimeout
	t.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: StreamWindowBytes}
	k := &knowledge{logged: map[summary]bool{}, findings: findings{unwanted: options.Receipt != nil && !*options.Receipt}}
	return &Once{service: s, options: options, transport: t, probeTimeout: probeTimeout, knowledge: k}
}

// LearnFrom makes o share the findings of other, which has the same URL. Call it before o is used. The connections stay
// apart, because they may have other certificates.
// With another choice of receipts, o finds out anew.
func (o *Once) LearnFrom(other *Once) {
	if a, b := o.options.Receipt, other.options.Receipt; a == b || a != nil && b != nil && *a == *b {
		o.knowledge = other.knowledge
	}
}

const (
	// maxPatience is how long a request that has not begun is sent again. In a longer outage requests fail
	// at once, because waiting ones would use up max-operations for all routes.
	maxPatience = 5 * time.Second
	// minTries is how often a request is offered in any case to a service that accepts connections.
	minTries = 3
)

// Send sends r with this body. It returns when it has the whole response, or more than b.WholeBytes of its
// body. So a response that breaks off before that is an error. See Whole.
func (o *Once) Send(r *http.Request, body []byte, b Buffer, p Permit) (*http.Response, error) {
	return o.send(r, body, b, p, min(maxPatience, o.options.Timeout/2))
}

// SendNow is Send for a caller that retries by itself. It does not wait for a service that is unreachable.
func (o *Once) SendNow(r *http.Request, body []byte, b Buffer, p Permit) (*http.Response, error) {
	return o.send(r, body, b, p, 0)
}

func (o *Once) send(r *http.Request, body []byte, b Buffer, p Permit, patience time.Duration) (*http.Response, error) {
	var firstFailure time.Time
	for try, kind := 1, ErrUnreachable; ; {
		c, err := o.connection(r, len(body) > 0, try == 1, p)
		if err == nil {
			lease, denied := p.Connected()
			if denied != nil {
				_ = c.Close()
				return nil, denied
			}
			res, v, failure := o.offer(c, r, body, lease)
			if v == leaseLapsed {
				if err := p.Yield(); err != nil {
					return nil, err
				}
				continue
			}
			if failure == nil {
				res.Request = r
				return o.read(c, res, b)
			}
			if err = failure; v == mayHaveBegun {
				return nil, err
			} else if v == notBegun {
				kind = ErrNotBegun
			}
		}
		now, overdue := time.Now(), false
		if try == 1 {
			firstFailure = now
		}
		o.note(func(f *findings) {
			f.failed(now)
			overdue = f.downFor(patience, now) || now.Sub(firstFailure) >= patience
		})
		if overdue && (c == nil || try >= minTries) || permanent(err) || pause(r.Context(), try-1) != nil {
			return nil, fmt.Errorf("%w: %w", kind, err)
		}
		try++
	}
}

// pause waits before another try, longer after each one.
func pause(ctx context.Context, earlierPauses int) error {
	select {
	case <-time.After(10 * time.Millisecond << min(earlierPauses, 4)):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// connection returns a connection that is reserved for r.
func (o *Once) connection(r *http.Request, hasBody, reuse bool, p Permit) (*connection, error) {
	if err := context.Cause(r.Context()); err != nil {
		return nil, err
	}
	o.note(func(f *findings) { reuse = reuse && !f.needsUnusedConnection(hasBody) })
	if reuse {
		if c := o.reuse(); c != nil {
			return c, nil
		}
	}
	p.Connecting()
	return o.connect(r, hasBody)
}

// offer sends r once. After an error, c is closed and the verdict is any but receiptMissing.
func (o *Once) offer(c *connection, r *http.Request, body []byte, lease Lease) (*http.Response, verdict, error) {
	if c.announces && !c.afterProbe && canAnnounce(r.Method) {
		rest, err := announce(c, r)
		if err != nil {
			_ = c.Close()
			return nil, notSent, err
		}
		r = rest
	}
	if c.receipts {
		o.note(func(f *findings) { c.receipts = !f.distrusted })
	}
	if lease.Lapsed() { // the wire checks too, but a 408 that has come during the wait would count as the answer
		_ = c.Close()
		return nil, leaseLapsed, errLapsed
	}
	out, unsent, heard := outgoing(r, body, c.receipts)
	out.Close = c.single // if the gateway closed first, it would run out of ports in TIME_WAIT
	asked, before := c.receipts && len(body) > 0, c.wire.beginRequest(lease)
	if asked || len(body) > shortBodyBytes || c.wire.http2 && len(body) > 0 { // any other body leaves together with the head
		c.body = holdBody(r.Context(), unsent, lease, c.wire)
		out.Body = c.body
	}
	res, err := c.RoundTrip(out)
	if err == nil {
		a := heard.answer(res, asked)
		o.note(func(f *findings) { f.answered(a, c.afterProbe, time.Now()) })
		c.afterProbe = false
		if asked && !a.continued && a.status == http.StatusExpectationFailed { // RFC 9110, section 10.1.1
			_, _ = c.Close(), res.Body.Close()
			return nil, notBegun, errors.New("the service has refused Expect: 100-continue")
		}
		return res, mayHaveBegun, nil
	}
	defer c.Close()
	sentBytes := c.wire.closeAndCount() - before
	switch {
	case c.wire.lapsed.Load():
		return nil, leaseLapsed, errLapsed
	case c.body != nil && c.body.refused.Load() && sentBytes > 0:
		return nil, mayHaveBegun, err
	}
	v, err := o.judge(c, r, err, sentBytes, failedRequest{
		written: sentBytes > 0 && !certificateRefused(err), declined: declined(err),
		withheld: asked && unsent.Len() == len(body), heard: heard.anyByte.Load(),
	})
	return nil, v, err
}

// judge says whether the service may have begun a request that has failed with err. It closes c.
func (o *Once) judge(c *connection, r *http.Request, err error, sentBytes int64, f failedRequest) (verdict, error) {
	o.note(func(f *findings) { f.failed(time.Now()) })
	if f.written && r.Context().Err() == nil {
		f.ending = c.wire.ending(err, sentBytes)
	}
	_ = c.Close()
	if v := f.verdict(); v != receiptMissing {
		return v, err
	}
	if doubt := o.confirm(r, f.ending); doubt != nil {
		return mayHaveBegun, fmt.Errorf("%w. The receipt is missing, but %w", err, doubt)
	}
	return notBegun, err
}

// outgoing returns a copy of r for one try, because the connection of an earlier try may still read its own.
func outgoing(r *http.Request, body []byte, receipts bool) (out *http.Request, unsent *bytes.Reader, heard *hearing) {
	ctx, heard := listen(r.Context())
	out, unsent = r.WithContext(ctx), bytes.NewReader(body)
	if len(body) == 0 { // with nothing to withhold, a lost receipt would mislead about any handler
		return out, unsent, heard
	}
	out.Body = io.NopCloser(unsent)
	if receipts {
		out.Header = maps.Clone(r.Header)
		out.Header["Expect"] = expectContinue
	}
	return out, unsent, heard
}

// note reads or changes the findings, and logs each new summary once.
func (o *Once) note(change func(*findings)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.findings)
	if line := o.findings.summary(); line.text != "" && !o.logged[line] {
		o.logged[line] = true
		o.options.Log.Info(line.text, "server", line.server)
	}
}
