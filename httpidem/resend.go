package httpidem

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
)

// noResend is the context of a request without a body. It keeps httputil.ReverseProxy from sending
// the request twice. If a connection breaks before the response, http.Transport sends such a request
// again, because it takes the key as a promise that the next server recognises a repeat.
//
// The transport has no setting for this. Removing the header breaks handlers and servers that read
// it. Pretending a body breaks those that check the length. So the request stays as it is, and a
// trace closes each connection that the transport takes for a second try.
type noResend struct {
	context.Context
	header http.Header
}

// traced has a value only for the private key of package httptrace.
var traced = httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{})

// Value returns a new trace for each call. The proxy asks once for each request that it passes on,
// and keeps the trace for all tries. So other requests of the handler are not affected.
func (c noResend) Value(key any) any {
	if traced.Value(key) == nil {
		return c.Context.Value(key)
	}
	var unanswered atomic.Bool
	return httptrace.WithClientTrace(c.Context, &httptrace.ClientTrace{
		WroteHeaderField: func(name string, values []string) {
			// HTTP/2 has names in lower case. It only repeats what the server has not begun.
			if (name == KeyHeader || name == "X-"+KeyHeader) && isOneOf(values, c.header[name]) {
				unanswered.Store(true)
			}
		},
		GotFirstResponseByte: func() { unanswered.Store(false) },
		GotConn: func(got httptrace.GotConnInfo) {
			if unanswered.Load() {
				got.Conn.Close()
			}
		},
	}).Value(key)
}

// isOneOf ignores a key that the handler has chosen: then it knows that the next server uses keys.
func isOneOf(sent, received []string) bool {
	return slices.ContainsFunc(sent, func(v string) bool { return slices.Contains(received, v) })
}
