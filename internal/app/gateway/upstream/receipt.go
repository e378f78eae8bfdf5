package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync/atomic"
	"syscall"
)

var expectContinue = []string{"100-continue"}

// hearing is what has arrived before a response.
type hearing struct{ anyByte, continued atomic.Bool }

// listen returns a context for one request. It hides the trace of ReverseProxy, which would pass on the receipt.
func listen(ctx context.Context) (context.Context, *hearing) {
	h := &hearing{}
	return httptrace.WithClientTrace(untraced{ctx}, &httptrace.ClientTrace{
		GotFirstResponseByte: func() { h.anyByte.Store(true) },
		Got1xxResponse: func(status int, _ textproto.MIMEHeader) error {
			if status == http.StatusContinue {
				h.continued.Store(true)
			}
			return nil
		},
	}), h
}

type untraced struct{ context.Context }

func (c untraced) Value(key any) any {
	value := c.Context.Value(key)
	if _, ok := value.(*httptrace.ClientTrace); ok {
		return nil
	}
	return value
}

// answer is what matters about a response.
type answer struct {
	status    int
	asked     bool   // the request had a body and Expect: 100-continue
	continued bool   // 100 came first, over HTTP/1
	server    string // the product in the header Server, in lower case

	// Only for a probe.
	body               []byte // its beginning
	limited, forwarded bool   // the headers show a rate limit, or a proxy
}

// anonymous is the product of a response that has neither Server nor Date.
const anonymous = "-"

// answer sums up res. Over HTTP/2 a 100 is no receipt, because a server may queue the frame while its handler runs.
func (h *hearing) answer(res *http.Response, asked bool) answer {
	product, _, _ := strings.Cut(res.Header.Get("Server"), "/")
	if product == "" && res.Header["Date"] == nil {
		product = anonymous
	}
	return answer{status: res.StatusCode, asked: asked, continued: h.continued.Load() && res.ProtoMajor == 1, server: strings.ToLower(product)}
}

// confirm returns nil if a missing receipt proves that r has not begun. A deploy may have put another kind of
// server at the address, which has run r and died. So confirm waits until the address sends receipts again.
//
// A peer that has read the headers and has gone with its port may have been a forwarder. The service behind it
// can then still find the headers in its listen queue.
//
// A receipt can also be lost on its way, while a handler that needs no body runs. So the service must be seen to be down,
// which explains the end of the connection. Only the user can know that each handler waits for its body.
// A Unix socket is reset only if its peer has left bytes unread, so no handler can have got the whole head. Over TCP,
// anything on the way can send a reset.
func (o *Once) confirm(r *http.Request, end ending) error {
	explained := o.options.Receipt != nil && *o.options.Receipt || o.service.Socket != "" && end == endedByReset
	for try := 0; ; try++ {
		if err := pause(r.Context(), try); err != nil {
			return fmt.Errorf("the service has not come back: %w", err)
		}
		c, err := o.dial(r.Context())
		if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" && try == 0 && end == endedByClose {
			return errors.New("a forwarder may have passed on the headers before it stopped")
		}
		var s *server
		if err == nil {
			s, err = o.greet(c, r)
		}
		if err != nil {
			explained = explained || showsServiceDown(err)
			continue
		}
		var distrusted bool
		if o.note(func(f *findings) { distrusted = f.distrusted }); distrusted || !s.receipts {
			return errors.New("a server without receipts has answered at this address")
		}
		if !explained {
			return errors.New("the service was not seen to be down, so the receipt may have been lost. " +
				"If each handler reads the body before it acts, set upstream-receipt: true")
		}
		return nil
	}
}

// showsServiceDown reports whether the address has refused a connection, or has closed it without an answer, as a
// forwarder does. Silence shows nothing: the network may be at fault, or the only worker may be running the request.
func showsServiceDown(err error) bool {
	if failure, ok := errors.AsType[*net.OpError](err); ok && failure.Op == "dial" {
		return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT)
	}
	return !errors.Is(err, errSilent) && !errors.Is(err, errSlowHandshake)
}
