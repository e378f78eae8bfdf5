package gateway

import (
	"context"
	"errors"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

var errGivenUp = errors.New("max-wait has passed")

// forward sends a request that the store has granted. It waits for the service's answer, also after the client
// has left or has got 504. Whatever happens, the next stage must settle the operation.
// It sets x.response, or else x.failed and x.ending: only the code that sends knows that a request never began.
func (rt *route) forward(x *exchange) error {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(x.request.Context()))
	forget := context.AfterFunc(rt.g.aborted, func() { cancel(nil) })
	x.cancel = func(cause error) {
		forget()
		cancel(cause)
	}
	giveUpAt := time.Now().Add(rt.MaxWait)
	x.giveUp = time.AfterFunc(rt.MaxWait, func() { cancel(errGivenUp) })
	x.op.Keep(func(error) {
		if rt.Mode == settings.Lease { // otherwise no other attempt takes over, and the answer is still worth storing
			cancel(operation.ErrOwnershipLost)
		}
	})
	if rt.Timeout < rt.MaxWait && !x.fromInbox {
		answered := make(chan struct{})
		late := time.AfterFunc(rt.Timeout, func() {
			defer close(answered)
			x.answerLate()
		})
		defer func() {
			if !late.Stop() {
				<-answered
			}
		}()
	}
	send := rt.once.Send
	if x.fromInbox { // a crash while it waited would leave an unknown outcome
		send = rt.once.SendNow
	}
	out := rt.outgoing(ctx, x)
	span := rt.g.beginCall(out, rt.Upstream, out.Header)
	res, err := send(out, x.body, rt.responseBuffer(x, giveUpAt))
	endCall(span, res)
	switch p := problemNoAnswer; {
	case err == nil:
		removeHopByHop(res.Header)
		x.response = res
		rt.warnOfProxy(x)
	case errors.Is(err, upstream.ErrNotBegun):
		x.ending, x.failed = operation.NeverBegan, &failure{problemNotSent, "released", err}
	default:
		if errors.Is(context.Cause(ctx), errGivenUp) {
			p.Status = http.StatusGatewayTimeout
		}
		x.ending, x.failed = operation.Aborted, &failure{p, "aborted", err}
	}
	return nil
}

// outgoing returns the request for the service.
func (rt *route) outgoing(ctx context.Context, x *exchange) *http.Request {
	out := x.request.Clone(ctx)
	out.RequestURI, out.Close, out.Body = "", false, nil
	h := out.Header
	wantsTrailers := strings.Contains(strings.ToLower(strings.Join(h["Te"], ",")), "trailers")
	if removeHopByHop(h); wantsTrailers {
		h["Te"] = []string{"trailers"}
	}
	if h["User-Agent"] == nil {
		h["User-Agent"] = []string{""} // net/http would add its own
	}
	rt.rewrite(&httputil.ProxyRequest{In: x.request, Out: out})
	h[operationHeader], h[fenceHeader] = []string{x.claim.ID}, []string{strconv.FormatInt(x.op.Fence, 10)}
	h["Accept-Encoding"] = []string{"identity"} // a later client may not accept the encodings of this one
	delete(h, "Grpc-Accept-Encoding")
	delete(h, "Grpc-Timeout") // the service would stop halfway, and no retry could get the answer
	return out
}

// removeHopByHop removes the headers that concern only one connection (RFC 9110, section 7.6.1).
func removeHopByHop(h http.Header) {
	for _, name := range append(httpop.ConnectionListed(h), hopByHop...) {
		delete(h, name)
	}
}

var hopByHop = []string{"Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}
