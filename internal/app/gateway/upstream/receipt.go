package upstream

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync/atomic"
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
