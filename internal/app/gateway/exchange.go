package gateway

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hapaxkv/hapax/internal/app/fields"
	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/webhook"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// exchange is one request, and the writer of its response. It limits how long a write may take, and
// collects what the log says about the request.
type exchange struct {
	g       *generation
	w       http.ResponseWriter
	control *http.ResponseController
	request *http.Request // its context has the exchange
	conn    *clientConn
	path    string // escaped, as the service gets it
	upload  upload
	route   *route // nil if there is none
	began   time.Time

	// A protected request has these.
	body    []byte
	caller  string
	key     string
	reading fields.Reading // that found the key
	event   webhook.Event
	claim   httpop.Claim
	prepaid *allowance // has paid for a new key, which the request has not used yet
	attempt attempt.Attempt
	left    chan struct{} // with HTTP/2, it is closed when the client has its 504
	late    bool          // the client has its 504, and gets nothing more
	live    *liveResponse // nil unless the client has got the head before the response was stored

	statusURL *url.URL // as the client has sent it, if the request is for a status-path

	holdings

	call trace.Span // of a request that passes, until the service answers

	failed    error // why a request that passes got no response
	usesStore bool  // it counts in storeUsers

	status  int
	outcome string
	err     error
	users   atomic.Int32 // goroutines that have not called report
}

type exchangeKey struct{}

func (g *generation) newExchange(w http.ResponseWriter, r *http.Request) *exchange {
	x := &exchange{g: g, w: w, control: http.NewResponseController(w), began: time.Now(), outcome: "passed"}
	x.conn, x.path = r.Context().Value(connKey{}).(*clientConn), upstream.PathOf(r.URL)
	x.users.Store(1)
	x.buffer, x.writeTurn, x.place = x.share(&g.buffers), x.share(&g.writes), x.share(&g.secondHalf)
	x.request = r.WithContext(context.WithValue(g.beginRequest(r), exchangeKey{}, x))
	g.cleanHeader(r)
	if r.ContentLength != 0 && r.ProtoMajor == 1 { // net/http reads the body even of a refused request
		_ = x.control.SetReadDeadline(x.began.Add(g.config.ClientTimeout))
	}
	return x
}

func exchangeOf(r *http.Request) *exchange { return r.Context().Value(exchangeKey{}).(*exchange) }

// Header implements http.ResponseWriter.
func (x *exchange) Header() http.Header { return x.w.Header() }

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if status >= http.StatusOK {
		if x.finishHeader(x.w.Header()); !x.late && x.live == nil { // after a 504 or the head of a stream, the operation goes on
			x.leave()
		}
	} else if !x.request.ProtoAtLeast(1, 1) { // HTTP/1.0 has no 1xx
		return
	}
	x.status = status
	x.w.WriteHeader(status)
}

func (x *exchange) finishHeader(h http.Header) {
	if h["Content-Type"] == nil {
		h["Content-Type"] = nil // net/http would guess one
	}
	delete(h, outcomeHeader)
	if x.answersEarly() {
		h.Set("Connection", "close")
		x.conn.unread.Store(true)
	}
	if x.g.leaving.Load() { // the client's next request goes to another gateway, and cannot cross our close
		h.Set("Connection", "close")
	}
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (written int, err error) {
	if x.request.ProtoMajor == 1 {
		return x.w.Write(p)
	}
	const frameBytes = 16 << 10
	defer x.endWrite()
	for frame := range slices.Chunk(p, frameBytes) {
		x.beginWrite()
		n, err := x.w.Write(frame)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// FlushError is called by http.ResponseController.
func (x *exchange) FlushError() error {
	x.beginWrite()
	defer x.endWrite()
	return x.control.Flush()
}

// Hijack implements http.Hijacker, for WebSockets.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.status = http.StatusSwitchingProtocols
	x.conn.tunnel.Store(true)
	return x.control.Hijack()
}

// beginWrite limits how long a stream of HTTP/2 waits for its client. clientConn does that for a whole connection.
func (x *exchange) beginWrite() {
	if x.request.ProtoMajor > 1 {
		_ = x.control.SetWriteDeadline(time.Now().Add(x.g.config.ClientTimeout))
	}
}

// endWrite lets a stream pause. With HTTP/2, a deadline resets the stream even while nothing is written.
func (x *exchange) endWrite() {
	if x.request.ProtoMajor > 1 {
		_ = x.control.SetWriteDeadline(time.Time{})
	}
}

// AnswerLate implements attempt.Client. It sends 504 while the operation goes on.
func (x *exchange) AnswerLate() {
	if x.late {
		return
	}
	x.late = true
	if x.left == nil {
		x.Header().Set("Connection", "close") // a next request on this connection would have to wait
		x.render(problemLate)
		_ = x.FlushError()
	} else {
		x.render(problemLate) // no flush: gRPC needs the headers to end the stream
		close(x.left)
	}
}

// end is called when the handler returns.
func (x *exchange) end() {
	x.upload.detach()
	delete(x.Header(), http.TrailerPrefix+outcomeHeader)
	x.beginWrite() // net/http sends the rest of the response after the handler
	x.report()
}

// report writes the line of the log, when the last user of x calls it. The line has no query, no header
// and no body, because these can hold secrets.
func (x *exchange) report() {
	if x.users.Add(-1) > 0 {
		return
	}
	r, took, name := x.request, time.Since(x.began), ""
	if x.route != nil {
		name = x.route.name
	}
	x.endRequest()
	x.g.metrics.count(name, x.outcome, x.status, took)
	level := slog.LevelInfo
	if x.status >= http.StatusInternalServerError || x.err != nil && x.outcome != "refused" {
		level = slog.LevelWarn
	}
	line := slog.NewRecord(x.began.Add(took), level, "request", 0)
	line.AddAttrs(slog.String("client", r.RemoteAddr), slog.String("method", r.Method), slog.String("path", r.URL.EscapedPath()),
		slog.Int("status", x.status), slog.String("outcome", x.outcome), slog.Int64("us", took.Microseconds()))
	if x.claim.ID != "" {
		line.AddAttrs(slog.String("operation", x.claim.ID))
	}
	if x.claim.ID != "" && x.event.ID != "" { // the event is verified
		line.AddAttrs(slog.String("sender_id", x.event.ID))
	}
	if x.err != nil {
		line.AddAttrs(slog.String("reason", withoutQuotes(x.err.Error())))
	}
	_ = x.g.log.Handler().Handle(context.Background(), line)
}
