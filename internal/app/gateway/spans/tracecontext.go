package spans

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strconv"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// This file has the rules of W3C Trace Context that the propagator of OpenTelemetry lacks.

const traceHeader = "Traceparent"

// traceHeaders returns what a propagator should read of h.
func traceHeaders(h http.Header) propagation.HeaderCarrier {
	parents := h[traceHeader]
	if len(parents) != 1 { // with several, nobody knows the parent, so the trace begins anew
		return nil
	}
	return propagation.HeaderCarrier{traceHeader: {withoutReservedFlags(parents[0])}, "Tracestate": h["Tracestate"]}
}

var reservedFlags = regexp.MustCompile(`^(00-.{32}-.{16}-)([1-9a-f][0-9a-f]|0[4-9a-f])$`)

// withoutReservedFlags clears the flags that a later version may define. The propagator would drop the parent because of them.
func withoutReservedFlags(parent string) string {
	parts := reservedFlags.FindStringSubmatch(parent)
	if parts == nil {
		return parent
	}
	flags, _ := strconv.ParseUint(parts[2], 16, 8) // it has two digits
	return fmt.Sprintf("%s%02x", parts[1], byte(trace.TraceFlags(flags)&(trace.FlagsSampled|trace.FlagsRandom)))
}

// inject names the span of ctx in h. It first removes the client's headers, because the tracestate of one trace must
// not go on with another.
func inject(ctx context.Context, p propagation.TextMapPropagator, h http.Header) {
	for _, name := range p.Fields() {
		h.Del(name)
	}
	p.Inject(ctx, propagation.HeaderCarrier(h))
}
