// Package tracing sets up the export of OpenTelemetry traces from the standard OTEL_ variables.
//
// A wrong variable causes a warning and never an error, because a platform may set these variables for all its
// programs. The export runs in the background, and drops spans while the collector is slow or down.
package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
)

// Traces exports the spans of its provider.
type Traces struct {
	Provider   *sdk.TracerProvider
	Propagator propagation.TextMapPropagator
	Methods    []string // the HTTP methods that spans know, or nil for the standard ones
}

const (
	// flushTime leaves a stop within the 30 s that Kubernetes allows.
	flushTime    = time.Second
	warningPause = time.Minute
)

// Start returns nil if the environment does not ask for traces. It does not wait for the collector.
func Start(log *slog.Logger) *Traces {
	if !wanted(log) {
		return nil
	}
	reportTo(log)
	protocol := protocolOf(log)
	exporter, err := newExporter(protocol)
	if err != nil {
		log.Warn("Traces are off", "reason", err)
		return nil
	}
	self, err := resource.New(context.Background(),
		resource.WithAttributes(semconv.ServiceName("hapax-gateway")), resource.WithTelemetrySDK(), resource.WithFromEnv())
	if err != nil {
		log.Warn("OTEL_RESOURCE_ATTRIBUTES is used only in part. Write it as name=value,name=value")
	}
	log.Info("Exporting traces", "protocol", protocol)
	traces := &Traces{Provider: sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(self)), Propagator: newPropagator(log)}
	traces.Methods = append(traces.Methods, list(os.Getenv("OTEL_INSTRUMENTATION_HTTP_KNOWN_METHODS"))...) // their case counts
	return traces
}

// wanted reports whether the variables ask for an export by OTLP.
func wanted(log *slog.Logger) bool {
	exporters, disabled := words("OTEL_TRACES_EXPORTER"), strings.Join(words("OTEL_SDK_DISABLED"), ",")
	_, endpoint := option("ENDPOINT")
	if disabled == "true" || slices.Contains(exporters, "none") || len(exporters) == 0 && endpoint == "" {
		return false
	}
	if disabled != "" && disabled != "false" {
		log.Warn("OTEL_SDK_DISABLED is ignored, because it must be true or false")
	}
	for _, name := range exporters {
		if name != "otlp" {
			log.Warn("An exporter in OTEL_TRACES_EXPORTER is off, because it must be otlp or none", "exporter", name)
		}
	}
	return len(exporters) == 0 || slices.Contains(exporters, "otlp")
}

func protocolOf(log *slog.Logger) string {
	variable, protocol := option("PROTOCOL")
	switch protocol = strings.ToLower(protocol); protocol {
	case "http/protobuf", "http/json", "grpc":
		return protocol
	case "":
	default:
		log.Warn(variable + " is ignored, because it must be http/protobuf, http/json or grpc")
	}
	return "http/protobuf"
}

// Stop sends the spans that wait, for a short time.
func (t *Traces) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	if err := t.Provider.Shutdown(ctx); err != nil {
		otel.Handle(err)
	}
}

func list(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}

func words(variable string) []string { return list(strings.ToLower(os.Getenv(variable))) }

// option returns a setting of the exporter, and the variable that has it. The one for traces overrides the one for all signals.
func option(name string) (variable, value string) {
	for _, variable = range []string{"OTEL_EXPORTER_OTLP_TRACES_" + name, "OTEL_EXPORTER_OTLP_" + name} {
		if value = strings.TrimSpace(os.Getenv(variable)); value != "" {
			break
		}
	}
	return variable, value
}

// newExporter leaves all other variables to the exporters. Without an endpoint they would use TLS, unlike the specification.
func newExporter(protocol string) (*otlptrace.Exporter, error) {
	variable, endpoint := option("ENDPOINT")
	if _, port, err := net.SplitHostPort(endpoint); protocol == "grpc" && err == nil && strings.Trim(port, "0123456789") == "" {
		// The specification allows host:port for gRPC. The exporter reads the variable itself, and needs a URL.
		scheme := "https://"
		if _, insecure := option("INSECURE"); strings.EqualFold(insecure, "true") {
			scheme = "http://"
		}
		endpoint = scheme + endpoint
		_ = os.Setenv(variable, endpoint) // the name is valid
	}
	if u, err := url.Parse(endpoint); endpoint != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("%s must begin with http:// or https://, as in http://collector:4318", variable)
	}
	var overHTTP []otlptracehttp.Option
	var overGRPC []otlptracegrpc.Option
	if endpoint == "" {
		overHTTP, overGRPC = append(overHTTP, otlptracehttp.WithInsecure()), append(overGRPC, otlptracegrpc.WithInsecure())
	}
	if protocol == "grpc" {
		return otlptracegrpc.New(context.Background(), overGRPC...)
	}
	return otlptracehttp.New(context.Background(), overHTTP...)
}

// newPropagator needs nothing for baggage: that header passes through the gateway like any other.
func newPropagator(log *slog.Logger) propagation.TextMapPropagator {
	names := words("OTEL_PROPAGATORS")
	for _, name := range names {
		if !slices.Contains([]string{"tracecontext", "baggage", "none"}, name) {
			log.Warn("OTEL_PROPAGATORS has a format that the gateway does not read. Its headers pass unchanged. Use tracecontext", "format", name)
		}
	}
	if len(names) > 0 && !slices.Contains(names, "tracecontext") {
		return propagation.NewCompositeTextMapPropagator()
	}
	return propagation.TraceContext{}
}

// reportTo sends the SDK's errors to log. Its own logger would print the value of a malformed header, which is a secret.
func reportTo(log *slog.Logger) {
	otel.SetLogger(logr.New(messageOnly{funcr.New(func(string, string) {}, funcr.Options{}).GetSink(), log}))
	var quietUntilMilli atomic.Int64
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		if now := time.Now(); now.UnixMilli() >= quietUntilMilli.Load() {
			quietUntilMilli.Store(now.Add(warningPause).UnixMilli())
			log.Warn("Traces may be lost. Requests are not affected. Check the collector and the OTEL_ variables", "reason", withoutURLs(err))
		}
	}))
}

// withoutURLs removes what may have a password or a token.
func withoutURLs(err error) string {
	isURL := func(word string) bool { return strings.Contains(word, "://") }
	return strings.Join(slices.DeleteFunc(strings.Fields(err.Error()), isURL), " ")
}

type messageOnly struct {
	logr.LogSink
	log *slog.Logger
}

// Error implements logr.LogSink.
func (m messageOnly) Error(_ error, step string, _ ...any) {
	m.log.Warn("An OTEL_ variable is malformed, and is ignored", "step", step)
}
