// Package ginidem adapts the httpidem middleware to gin.
//
// It keeps all promises of httpidem. Middleware that writes responses for gin.Context.Errors
// must be registered after this one, so that it runs inside. Anything that an outer handler
// writes later is not part of the stored response.
//
// Config.Scope only sees the http.Request. Put the caller into the request's context, or read
// the request's headers. Values from gin.Context.Set are not visible there.
package ginidem

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"
)

// Middleware adapts the result of httpidem.New. If httpidem refuses or replays a request, the
// handlers do not run and the chain is aborted.
func Middleware(once func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		outerWriter, outerRequest, outerPattern := c.Writer, c.Request, c.Request.Pattern
		ran, untouched := false, false
		rest := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ran, untouched = true, w == http.ResponseWriter(outerWriter)
			r.Pattern = outerPattern
			if r != outerRequest {
				c.Request = r
				defer func() { c.Request = outerRequest }()
			}
			if untouched {
				c.Next() // the request does not run as an operation
				return
			}
			captured := &writer{ResponseWriter: w, ctx: r.Context(), status: outerWriter.Status(), sizeBytes: unwritten} // the status is 404 if there is no route
			c.Writer = captured
			defer func() { c.Writer = outerWriter }()
			c.Next()
			captured.WriteHeaderNow() // gin sends a status without a body only at the end
		})
		outerRequest.Pattern = c.FullPath() // Config.Route can read it
		once(rest).ServeHTTP(outerWriter, outerRequest)
		if !untouched {
			outerWriter.WriteHeaderNow() // otherwise gin adds its own text to an empty 404
		}
		if !ran {
			outerRequest.Pattern = outerPattern
			c.Abort()
		}
	}
}

const unwritten = -1

// writer is a gin.ResponseWriter on top of httpidem's writer. Like gin's own writer, it keeps
// the status until something is written.
type writer struct {
	http.ResponseWriter
	ctx       context.Context // of the handler
	status    int
	sizeBytes int // size of the body; unwritten until the header is written
}

var _ gin.ResponseWriter = (*writer)(nil)

func (w *writer) WriteHeader(status int) {
	if status > 0 && !w.Written() {
		w.status = status
	}
}

func (w *writer) WriteHeaderNow() {
	if !w.Written() {
		w.sizeBytes = 0
		w.ResponseWriter.WriteHeader(w.status)
	}
}

func (w *writer) Write(p []byte) (int, error) {
	w.WriteHeaderNow()
	n, err := w.ResponseWriter.Write(p)
	w.sizeBytes += n
	return n, err
}

func (w *writer) WriteString(s string) (int, error) {
	w.WriteHeaderNow()
	n, err := io.WriteString(w.ResponseWriter, s)
	w.sizeBytes += n
	return n, err
}

func (w *writer) Status() int   { return w.status }
func (w *writer) Size() int     { return w.sizeBytes }
func (w *writer) Written() bool { return w.sizeBytes != unwritten }

func (w *writer) Flush() {
	w.WriteHeaderNow()
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// CloseNotify reports that the client has disconnected only if the response is a stream. Any other
// operation continues.
func (w *writer) CloseNotify() <-chan bool {
	gone := make(chan bool, 1)
	context.AfterFunc(w.ctx, func() {
		if errors.Is(context.Cause(w.ctx), context.Canceled) {
			gone <- true
		}
	})
	return gone
}

func (w *writer) Pusher() http.Pusher { return nil }

// Unwrap gives http.ResponseController access to httpidem's writer.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
