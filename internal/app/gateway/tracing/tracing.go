// Package tracing sets up the export of OpenTelemetry traces from the standard OTEL_ variables.
//
// A wrong variable causes a warning and never an error, because a platform may set these variables for all its
// programs. The export runs in the background, and drops spans while the collector is slow or down.
package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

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
}

const (
	// flushTime leaves a stop within the 30 s that Kubernetes allows.
	flushTime    = time.Second
	warningPause = time.Minute
)

// Start returns nil if the environment does not ask for traces. It does not wait for the collector.
func Start(log *slog.Logger) *Traces {
	exporters, endpoint := words("OTEL_TRACES_EXPORTER"), option("ENDPOINT")
	if slices.Contains(words("OTEL_SDK_DISABLED"), "true") || slices.Contains(exporters, "none") || len(exporters) == 0 && endpoint == "" {
		return nil
	}
	reportTo(log)
	protocol := strings.ToLower(cmp.Or(option("PROTOCOL"), "http/protobuf"))
	exporter, err := newExporter(exporters, protocol, endpoint)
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
	return &Traces{sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(self)), newPropagator(log)}
}

// Stop sends the spans that wait, for a short time.
func (t *Traces) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTime)
	defer cancel()
	if err := t.Provider.Shutdown(ctx); err != nil {
		otel.Handle(err)
	}
}

func words(variable string) []string {
	return strings.FieldsFunc(strings.ToLower(os.Getenv(variable)), func(c rune) bool { return c == ',' || c == ' ' })
}

func option(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

// newExporter leaves all other variables to the exporters. Without an endpoint they would use TLS, unlike the specification.
func newExporter(exporters []string, protocol, endpoint string) (*otlptrace.Exporter, error) {
	if len(exporters) > 0 && !slices.Contains(exporters, "otlp") {
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER is %s, but must be otlp or none", strings.Join(exporters, ","))
	}
	if u, err := url.Parse(endpoint); endpoint != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT must begin with http:// or https://, as in http://collector:4318")
	}
	var overHTTP []otlptracehttp.Option
	var overGRPC []otlptracegrpc.Option
	if endpoint == "" {
		overHTTP, overGRPC = append(overHTTP, otlptracehttp.WithInsecure()), append(overGRPC, otlptracegrpc.WithInsecure())
	}
	switch protocol {
	case "http/protobuf", "http/json":
		return otlptracehttp.New(context.Background(), overHTTP...)
	case "grpc":
		return otlptracegrpc.New(context.Background(), overGRPC...)
	}
	return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %s, but must be http/protobuf, http/json or grpc", protocol)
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
