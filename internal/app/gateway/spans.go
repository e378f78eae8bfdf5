package gateway

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// A span has no query, no body, no caller, no key and no text of an error, because these can hold secrets.

const tracerName = "github.com/hapaxkv/hapax/gateway"

// Trace turns on traces. Call it before the gateway serves.
func (g *Gateway) Trace(spans trace.TracerProvider, headers propagation.TextMapPropagator) {
	g.tracer, g.propagator = spans.Tracer(tracerName), headers
}

// noSpan does nothing.
var noSpan = trace.SpanFromContext(context.Background())

func spanOf(x *exchange) trace.Span { return trace.SpanFromContext(x.request.Context()) }

// beginRequest returns the context of r, with the span of the request.
func (g *Gateway) beginRequest(r *http.Request) context.Context {
	if g.tracer == nil {
		return r.Context()
	}
	name, method := methodOf(r)
	scheme, version := "http", strings.TrimPrefix(r.Proto, "HTTP/")
	if r.TLS != nil {
		scheme = "https"
	}
	if r.ProtoMajor > 1 {
		version = strconv.Itoa(r.ProtoMajor)
	}
	client, _, _ := net.SplitHostPort(r.RemoteAddr)
	ctx, _ := g.tracer.Start(g.propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header)), name,
		trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(method, semconv.URLScheme(scheme), semconv.URLPath(pathOf(r.URL)),
			semconv.ServerAddress(hostOf(r)), semconv.ClientAddress(client), semconv.NetworkProtocolVersion(version)))
	return ctx
}

var knownMethods = strings.Split(usualMethods+", TRACE, CONNECT", ", ")

// methodOf keeps clients from inventing names of spans.
func methodOf(r *http.Request) (name string, _ attribute.KeyValue) {
	if slices.Contains(knownMethods, r.Method) {
		return r.Method, semconv.HTTPRequestMethodKey.String(r.Method)
	}
	return "HTTP", semconv.HTTPRequestMethodKey.String("_OTHER")
}

// endRequest ends the span of beginRequest.
func (x *exchange) endRequest() {
	span := spanOf(x)
	if !span.IsRecording() {
		return
	}
	if name, _ := methodOf(x.request); x.route != nil {
		span.SetName(name + " " + x.route.Path)
		span.SetAttributes(semconv.HTTPRoute(x.route.Path))
	}
	x.describe(span, x.outcome)
	if _, alarms := alarming[x.outcome]; alarms && x.status < http.StatusInternalServerError {
		markFailed(span, x.outcome)
	}
	endHTTP(span, x.status, http.StatusInternalServerError)
}

func (x *exchange) describe(span trace.Span, outcome string) {
	if span.SetAttributes(attribute.String("hapax.outcome", outcome)); x.claim.ID != "" {
		span.SetAttributes(attribute.String("hapax.operation.id", x.claim.ID))
	}
}

// beginDelivery starts a trace of its own, because a delivery can come days after its event.
func (rt *route) beginDelivery(d inbox.Delivery) context.Context {
	if rt.g.tracer == nil {
		return rt.g.aborted
	}
	ctx, _ := rt.g.tracer.Start(rt.g.aborted, "process "+rt.InboxName(), trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithLinks(linkTo(d.Event)), trace.WithAttributes(
			attribute.String("messaging.system", "hapax"), attribute.String("messaging.operation.name", "process"),
			attribute.String("messaging.operation.type", "process"), attribute.String("messaging.destination.name", rt.InboxName()),
			attribute.String("messaging.message.id", d.ID), attribute.Int("hapax.delivery.attempt", d.Progress.Count+1)))
	return ctx
}

func (x *exchange) endDelivery(o inbox.Outcome) {
	if span := spanOf(x); span.IsRecording() {
		if x.describe(span, string(o)); o != inbox.Accepted && o != inbox.Duplicate {
			markFailed(span, string(o))
		}
		span.End()
	}
}

// beginCall starts the span of a request to the service or the reconciler, and names it in the header h as the parent.
func (g *Gateway) beginCall(r *http.Request, to upstream.Service, h http.Header) trace.Span {
	if g.tracer == nil {
		return noSpan
	}
	name, method := methodOf(r)
	where := []attribute.KeyValue{method, semconv.URLFull(to.Scheme() + "://" + to.URL.Host + pathOf(r.URL))}
	if to.Socket != "" {
		where = append(where, semconv.ServerAddress(to.Socket), semconv.NetworkTransportUnix)
	} else {
		port, _ := strconv.Atoi(to.URL.Port())
		where = append(where, semconv.ServerAddress(to.URL.Hostname()), semconv.ServerPort(cmp.Or(port, usualPorts[to.Scheme()])))
	}
	ctx, span := g.tracer.Start(r.Context(), name, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(where...))
	g.propagator.Inject(ctx, propagation.HeaderCarrier(h))
	return span
}

var usualPorts = map[string]int{"http": 80, "https": 443}

// endCall takes nil if there was no response.
func endCall(span trace.Span, res *http.Response) {
	if res != nil {
		endHTTP(span, res.StatusCode, http.StatusBadRequest)
		return
	}
	markFailed(span, "no-response")
	span.End()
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

// beginStoreCall starts a span only within another one, so work in the background makes none.
func beginStoreCall(ctx context.Context, name string) (context.Context, trace.Span) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, noSpan
	}
	return parent.TracerProvider().Tracer(tracerName).Start(ctx, name, trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(semconv.DBSystemNameKey.String("hapax"), semconv.DBOperationName(name)))
}

// endSpan ends the span of a call to the store, and returns err.
func endSpan(span trace.Span, err error) error {
	if err != nil {
		markFailed(span, string(operation.KindOf(err)))
	}
	span.End()
	return err
}

// traceInLabel is how a record names the request that has begun it. The label is the only part of a record that
// every release keeps in every mode, and never sends to a client.
var traceInLabel = regexp.MustCompile(` trace=([0-9a-f]{32})-([0-9a-f]{16})$`)

// addTraceToLabel never displaces a part of the label, because operators search by it.
func (x *exchange) addTraceToLabel() {
	id := spanOf(x).SpanContext()
	if !id.IsSampled() {
		return
	}
	maxBytes := 512
	if x.route.Mode == settings.Strict { // see operation.Attempt.Owner
		maxBytes = 95
	}
	if label := x.claim.Label + " trace=" + id.TraceID().String() + "-" + id.SpanID().String(); len(label) <= maxBytes {
		x.claim.Label = label
	}
}

func withoutTrace(label string) string { return traceInLabel.ReplaceAllLiteralString(label, "") }

// linkToFirstRequest needs one more call, because the reply to a claim has no label.
func (x *exchange) linkToFirstRequest() {
	span := spanOf(x)
	if !span.IsRecording() {
		return
	}
	first, _ := x.claim.Look(x.claim.ID) // a link is not worth an error
	if ids := traceInLabel.FindStringSubmatch(first.Label); ids != nil {
		span.AddLink(linkIn(http.Header{traceHeader: {"00-" + ids[1] + "-" + ids[2] + "-01"}}))
	}
}

const traceHeader = "Traceparent"

// addTraceToEvent lets the stored event name the span of its request.
func (x *exchange) addTraceToEvent(e *inbox.Event) {
	propagation.TraceContext{}.Inject(x.request.Context(), propagation.HeaderCarrier(e.Header))
}

// linkToFirstEvent is linkToFirstRequest for a duplicate in the inbox.
func (x *exchange) linkToFirstEvent(ctx context.Context, id string) {
	if span := spanOf(x); span.IsRecording() {
		if _, first, _ := x.g.inboxes.Get(ctx, x.route.InboxName(), id); first != nil {
			span.AddLink(linkTo(first))
		}
	}
}

func linkTo(e *inbox.Event) trace.Link { return linkIn(e.Header) }

// linkIn returns an empty link, which the SDK drops, if the header names no span.
func linkIn(h http.Header) trace.Link {
	return trace.LinkFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.HeaderCarrier(h)))
}
