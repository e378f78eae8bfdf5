package attempt

import (
	"context"
	"errors"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// ResponsePatience is how long a response waits in its connection for memory. Then it moves to a temporary file.
// It is shorter than the time after which puma gives up a write, 10 s.
const ResponsePatience = 8 * time.Second

var errGivenUp = errors.New("max-wait has passed")

// forward sends the request, once the store has granted it. It waits for the service's answer, also after the client
// has left or has got 504. Without an answer it sets the ending: only the code that sends knows that a request never began.
func (a *Attempt) forward(body []byte) Outcome {
	rt, o := a.Route, Outcome{Began: time.Now()}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(a.Claim.Request.Context()))
	forget := context.AfterFunc(rt.Aborted, func() { cancel(nil) })
	a.cancel = func(cause error) {
		forget()
		cancel(cause)
	}
	a.giveUp = time.AfterFunc(rt.MaxWait, func() { cancel(errGivenUp) })
	if rt.Timeout < rt.MaxWait && a.Client != nil {
		answered := make(chan struct{})
		late := time.AfterFunc(rt.Timeout, func() {
			defer close(answered)
			a.Client.AnswerLate()
		})
		defer func() {
			if !late.Stop() {
				<-answered
			}
		}()
	}
	buffer := a.responseBuffer(len(body), o.Began.Add(rt.MaxWait))
	if rt.Stream {
		buffer.Watch, buffer.Record = a.watch, a.record
	}
	p := &a.permit
	if *p = (permit{Attempt: a, out: a.outgoing(ctx)}); a.op != nil {
		p.use()
	}
	defer func() {
		p.stopTimer()
		*p = permit{} // it refers to a stored response
	}()
	send := rt.Once.Send
	if a.Client == nil {
		send = rt.Once.SendNow
	}
	if a.response, o.Err = send(p.out, body, buffer, p); p.endSpan != nil {
		p.endSpan(a.response)
	}
	switch o.Took = time.Since(o.Began); {
	case o.Err == nil:
		removeHopByHop(a.response.Header)
		rt.warnOfProxy(p.out, a.response)
		o.Kind, o.Response = Answered, a.response
	case errors.Is(o.Err, errNotGranted):
		return p.denied
	case errors.Is(o.Err, upstream.ErrNotBegun) && errors.Is(context.Cause(ctx), operation.ErrOwnershipLost):
		if p.op != nil {
			_ = p.Yield() // a stale token needs no call
		}
		return Outcome{Kind: Denied, State: operation.InProgress} // Run claims again
	case errors.Is(o.Err, upstream.ErrUnreachable):
		o.Kind, o.Ending = Unreachable, operation.NeverBegan
	case errors.Is(o.Err, upstream.ErrNotBegun):
		o.Kind, o.Ending = Declined, operation.NeverBegan
	case errors.Is(context.Cause(ctx), errGivenUp), errors.Is(o.Err, live.ErrSilent):
		o.Kind, o.Ending = TimedOut, operation.Aborted
	default:
		o.Kind, o.Ending = Broken, operation.Aborted
	}
	return o
}

// responseBuffer lets a long response wait for memory. The wait does not count against max-wait, because the service
// has answered. After it, the response overdraws the budget, because the operation must end. But it stays in its file
// until the store can take it, so only a few do so at a time. A stop ends both waits.
func (a *Attempt) responseBuffer(requestBytes int, giveUpAt time.Time) upstream.Buffer {
	rt := a.Route
	return upstream.Buffer{
		WholeBytes: rt.MaxResponseBytes, IsError: rt.isError,
		Reserve: func(bytes int) bool {
			if left := time.Until(giveUpAt); a.giveUp.Stop() {
				defer a.giveUp.Reset(left)
			}
			return a.Buffer.GrowTo(rt.Stopping, memory.Begun, memory.CostOf(requestBytes+bytes), ResponsePatience)
		},
		Insist: func(bytes int, inFile bool) {
			if inFile {
				a.WriteTurn.AwaitTurn(rt.Stopping, bytes, rt.MaxWait)
			}
			a.Buffer.Force(memory.CostOf(requestBytes + bytes))
		},
	}
}

// outgoing returns the request for the service.
func (a *Attempt) outgoing(ctx context.Context) *http.Request {
	out := a.Claim.Request.Clone(ctx)
	out.RequestURI, out.Close, out.Body = "", false, nil
	h := out.Header
	wantsTrailers := strings.Contains(strings.ToLower(strings.Join(h["Te"], ",")), "trailers")
	if removeHopByHop(h); wantsTrailers {
		h["Te"] = []string{"trailers"}
	}
	if h["User-Agent"] == nil {
		h["User-Agent"] = []string{""} // net/http would add its own
	}
	a.Route.Rewrite(httputil.ProxyRequest{In: a.Claim.Request, Out: out})
	h["Accept-Encoding"] = []string{"identity"} // a later client may not accept the encodings of this one
	delete(h, "Grpc-Accept-Encoding")
	delete(h, "Grpc-Timeout") // the service would stop halfway, and no retry could get the answer
	if a.Route.GRPCRules {
		delete(h, "Connect-Accept-Encoding")
		delete(h, "Connect-Timeout-Ms")
	}
	return out
}

// removeHopByHop removes the headers that concern only one connection (RFC 9110, section 7.6.1).
func removeHopByHop(h http.Header) {
	for _, name := range append(httpop.ConnectionListed(h), hopByHop...) {
		delete(h, name)
	}
}

var hopByHop = []string{"Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}
