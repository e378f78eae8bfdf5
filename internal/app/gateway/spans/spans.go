// Package spans describes the gateway's requests, deliveries and calls as spans of OpenTelemetry.
//
// A span never has a query, a body, a caller, a key or the text of an error, because these can hold secrets. The package
// assumes that somebody else exports the spans: package tracing does, and only the binary links its exporters.
package spans

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/app/gateway/caller"
	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const tracerName = "github.com/hapaxkv/hapax/gateway"

// Options says how a gateway traces.
type Options struct {
	Provider   trace.TracerProvider
	Propagator propagation.TextMapPropagator
	Methods    []string // that may name a span, so that clients cannot invent names. Nil for the standard ones
	Store      store.Location
}

var standardMethods = strings.Fields("GET HEAD POST PUT PATCH DELETE OPTIONS TRACE CONNECT QUERY")

// Tracer starts spans as the semantic conventions of OpenTelemetry describe them. The zero value starts none.
type Tracer struct {
	starter trace.Tracer
	options Options
	ofStore []attribute.KeyValue
}

// NewTracer returns a tracer that starts spans.
func NewTracer(o Options) Tracer {
	if o.Methods == nil {
		o.Methods = standardMethods
	}
	ofStore := append(serverAt(o.Store.Host, o.Store.Port), semconv.DBSystemNameKey.String(o.Store.System), semconv.DBNamespace(o.Store.Database))
	return Tracer{o.Provider.Tracer(tracerName, trace.WithSchemaURL(semconv.SchemaURL)), o, slices.Clip(ofStore)}
}

// noSpan does nothing.
var noSpan = trace.SpanFromContext(context.Background())

// BeginRequest returns the context of r, with the span of the request.
func (t *Tracer) BeginRequest(r *http.Request, trustForwarded bool) context.Context {
	if t.starter == nil {
		return r.Context()
	}
	name, about := t.methodOf(r)
	peer, peerPort := splitAddress(r.RemoteAddr)
	client, site, scheme := peer, r.Host, "http"
	if r.TLS != nil {
		scheme = "https"
	}
	if trustForwarded { // these describe the request as its client has sent it
		client, site = cmp.Or(firstItem(r, "X-Forwarded-For"), client), cmp.Or(firstItem(r, "X-Forwarded-Host"), site)
		scheme = cmp.Or(firstItem(r, "X-Forwarded-Proto"), scheme)
	}
	host, port := splitAddress(site)
	about = append(about, serverAt(host, cmp.Or(port, usualPorts[scheme]))...)
	about = append(about, semconv.URLScheme(scheme), semconv.URLPath(upstream.PathOf(r.URL)), semconv.ClientAddress(client),
		semconv.NetworkPeerAddress(peer), semconv.NetworkPeerPort(peerPort), protocolVersion(r.ProtoMajor, r.ProtoMinor))
	if agent := r.UserAgent(); agent != "" {
		about = append(about, semconv.UserAgentOriginal(spanText(agent)))
	}
	ctx, _ := t.starter.Start(t.options.Propagator.Extract(r.Context(), traceHeaders(r.Header)), name, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(about...))
	return caller.WithObserver(ctx, func(r *http.Request) func(*http.Response) { // of an auth service or an issuer
		return t.BeginCall(r, upstream.Service{URL: r.URL})
	})
}

// methodOf returns the name of a span, and the attributes of the method.
func (t *Tracer) methodOf(r *http.Request) (name string, _ []attribute.KeyValue) {
	if slices.Contains(t.options.Methods, r.Method) {
		return r.Method, []attribute.KeyValue{semconv.HTTPRequestMethodKey.String(r.Method)}
	}
	return "HTTP", []attribute.KeyValue{semconv.HTTPRequestMethodOther, semconv.HTTPRequestMethodOriginal(spanText(r.Method))}
}

// spanText bounds a text of the client. One invalid byte would make the exporter drop a whole batch of spans.
func spanText(text string) string {
	const maxBytes = 512
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxBytes)], "\uFFFD"))
}

// firstItem returns what the first of several proxies has written into a header.
func firstItem(r *http.Request, header string) string {
	first, _, _ := strings.Cut(r.Header.Get(header), ",")
	return spanText(strings.TrimSpace(first))
}

// splitAddress returns the port 0 if the address has none.
func splitAddress(address string) (host string, port int) {
	u := url.URL{Host: address}
	port, _ = strconv.Atoi(u.Port())
	return u.Hostname(), port
}

// serverAt takes the port 0 for a Unix socket.
func serverAt(host string, port int) []attribute.KeyValue {
	switch {
	case host == "":
		return nil
	case port == 0:
		return []attribute.KeyValue{semconv.ServerAddress(host)}
	}
	return []attribute.KeyValue{semconv.ServerAddress(host), semconv.ServerPort(port)}
}

func protocolVersion(major, minor int) attribute.KeyValue {
	if major > 1 {
		return semconv.NetworkProtocolVersion(strconv.Itoa(major))
	}
	return semconv.NetworkProtocolVersion("1." + strconv.Itoa(minor))
}

// EndRequest ends the span of BeginRequest. A 4xx is never an error of a server's span, not even for an unknown outcome.
// template is the path of the route, or "". If the path that the client has sent has a key, template replaces it.
func (t *Tracer) EndRequest(r *http.Request, template string, keyInPath bool, status int, outcome, operationID string) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}
	if keyInPath {
		span.SetAttributes(semconv.URLPath(template))
	}
	if name, _ := t.methodOf(r); template != "" {
		span.SetName(name + " " + template)
		span.SetAttributes(semconv.HTTPRoute(template))
	}
	describe(span, outcome, operationID)
	if _, alarms := failure.Alarming[outcome]; alarms && status < http.StatusBadRequest || outcome == "left" {
		markFailed(span, outcome)
	}
	endHTTP(span, status, http.StatusInternalServerError)
}

func describe(span trace.Span, outcome, operationID string) {
	if span.SetAttributes(attribute.String("hapax.outcome", outcome)); operationID != "" {
		span.SetAttributes(attribute.String("hapax.operation.id", operationID))
	}
}

// BeginDelivery starts a trace of its own, because a delivery can come days after its event.
func (t *Tracer) BeginDelivery(inboxName string, d inbox.Delivery, c *httpop.Claim) (end func(attempt.Kind, inbox.Outcome)) {
	if t.starter == nil {
		return func(attempt.Kind, inbox.Outcome) {}
	}
	ctx, span := t.starter.Start(c.Request.Context(), "process "+inboxName, trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithLinks(linkTo(d.Event)), trace.WithAttributes(
			attribute.String("messaging.system", "hapax"), attribute.String("messaging.operation.name", "process"),
			attribute.String("messaging.operation.type", "process"), attribute.String("messaging.destination.name", inboxName),
			attribute.String("messaging.message.id", d.ID), attribute.Int("hapax.delivery.attempt", d.Progress.Count+1)))
	c.Request = c.Request.WithContext(ctx)
	AddToLabel(c)
	return func(kind attempt.Kind, o inbox.Outcome) {
		if kind == attempt.Replayed {
			LinkToFirstRequest(c)
		}
		describe(span, string(o), c.ID)
		if o != inbox.Accepted && o != inbox.Duplicate {
			markFailed(span, string(o))
		}
		span.End()
	}
}

// BeginCall starts the span of a request to another service, and names it in r as the parent. end takes nil if there was no response.
func (t *Tracer) BeginCall(r *http.Request, to upstream.Service) (end func(*http.Response)) {
	if t.starter == nil {
		return func(*http.Response) {}
	}
	name, about := t.methodOf(r)
	about = append(about, semconv.URLFull(to.Scheme()+"://"+to.URL.Host+upstream.PathOf(r.URL)))
	if host, port := splitAddress(to.URL.Host); to.Socket == "" {
		about = append(about, serverAt(host, cmp.Or(port, usualPorts[to.Scheme()]))...)
	} else {
		about = append(about, semconv.ServerAddress(to.Socket), semconv.NetworkTransportUnix)
	}
	ctx, span := t.starter.Start(r.Context(), name, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(about...))
	inject(ctx, t.options.Propagator, r.Header)
	return func(res *http.Response) {
		if res == nil {
			markFailed(span, "no-response")
			span.End()
		} else if span.IsRecording() {
			span.SetAttributes(protocolVersion(res.ProtoMajor, res.ProtoMinor))
			endHTTP(span, res.StatusCode, http.StatusBadRequest)
		}
	}
}

var usualPorts = map[string]int{"http": 80, "https": 443}

// TraceBody lets the span of r fail if the body of its response, which passes, breaks off.
func TraceBody(r *http.Request, res *http.Response) {
	if span := trace.SpanFromContext(r.Context()); span.IsRecording() && res.StatusCode >= http.StatusOK { // the body of a 101 is a connection
		res.Body = tracedBody{res.Body, span}
	}
}

type tracedBody struct {
	io.ReadCloser
	request trace.Span
}

func (b tracedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, context.Canceled) { // a client may leave at any time
		markFailed(b.request, "aborted")
	}
	return n, err
}

func endHTTP(span trace.Span, status, firstError int) {
	if span.IsRecording() && status != 0 {
		if span.SetAttributes(semconv.HTTPResponseStatusCode(status)); status >= firstError {
			markFailed(span, strconv.Itoa(status))
		}
	}
	span.End()
}

func markFailed(span trace.Span, errorType string) {
	span.SetAttributes(semconv.ErrorTypeKey.String(errorType))
	span.SetStatus(codes.Error, "")
}

// BeginStoreCall starts a span only within that of a request or a delivery, so work in the background makes none.
func (t *Tracer) BeginStoreCall(ctx context.Context, call string) (context.Context, trace.Span) {
	if t.starter == nil || !trace.SpanFromContext(ctx).IsRecording() {
		return ctx, noSpan
	}
	name := call
	if t.options.Store.System == store.PostgreSQL { // the number of a server's database would only confuse, as with Redis
		name += " " + t.options.Store.Database
	}
	return t.starter.Start(ctx, name, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(append(t.ofStore, semconv.DBOperationName(call))...))
}

// EndStoreCall ends the span of a call to the store, and returns err. The type of an error is the store's own code, if it has answered.
func EndStoreCall(span trace.Span, err error) error {
	if err != nil && span.IsRecording() {
		code := store.ErrorCode(err)
		if markFailed(span, cmp.Or(code, string(operation.KindOf(err)))); code != "" {
			span.SetAttributes(semconv.DBResponseStatusCode(code))
		}
	}
	span.End()
	return err
}

// AddToLabel never displaces a part of the label, because operators search by it. So in strict mode, a replay
// has no link to its first request if the label exceeds 39 bytes.
func AddToLabel(c *httpop.Claim) {
	id := trace.SpanContextFromContext(c.Request.Context())
	if !id.IsSampled() {
		return
	}
	maxBytes := 512
	if c.Mode == operation.Strict { // see operation.Attempt.Owner
		maxBytes = 95
	}
	if label := c.Label + " trace=" + id.TraceID().String() + "-" + id.SpanID().String(); len(label) <= maxBytes {
		c.Label = label
	}
}

// LinkToFirstRequest needs one more call, because the reply to a claim has no label.
func LinkToFirstRequest(c *httpop.Claim) {
	span := trace.SpanFromContext(c.Request.Context())
	if !span.IsRecording() {
		return
	}
	first, _ := c.Look(c.ID) // a link is not worth an error
	if ids := attempt.TraceInLabel.FindStringSubmatch(first.Label); ids != nil {
		span.AddLink(linkIn(http.Header{traceHeader: {"00-" + ids[1] + "-" + ids[2] + "-01"}}))
	}
}

// AddToEvent lets the stored event name the span of its request.
func (t *Tracer) AddToEvent(r *http.Request, e *inbox.Event) {
	if t.starter != nil {
		inject(r.Context(), propagation.TraceContext{}, e.Header)
	}
}

// LinkToFirstEvent is LinkToFirstRequest for a duplicate in the inbox.
func LinkToFirstEvent(r *http.Request, get func() (inbox.Entry, *inbox.Event, error)) {
	if span := trace.SpanFromContext(r.Context()); span.IsRecording() {
		if _, first, _ := get(); first != nil {
			span.AddLink(linkTo(first))
		}
	}
}

func linkTo(e *inbox.Event) trace.Link { return linkIn(e.Header) }

// linkIn returns an empty link, which the SDK drops, if the header names no span.
func linkIn(h http.Header) trace.Link {
	return trace.LinkFromContext(propagation.TraceContext{}.Extract(context.Background(), traceHeaders(h)))
}
