package tracing

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhatTheVariablesSay(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT=URL "
	for _, c := range []struct {
		variables, logged string
		on                bool
	}{
		{"OTEL_SERVICE_NAME=a", "", false},
		{endpoint + "OTEL_SDK_DISABLED=TRUE", "", false},
		{endpoint + "OTEL_TRACES_EXPORTER=none", "", false},
		{endpoint + "OTEL_TRACES_EXPORTER=zipkin", "must be otlp or none", false},
		{endpoint + "OTEL_EXPORTER_OTLP_PROTOCOL=thrift", "must be http/protobuf, http/json or grpc", true},
		{endpoint + "OTEL_TRACES_EXPORTER=console,OTLP", "exporter=console", true},
		{endpoint + "OTEL_SDK_DISABLED=1", "must be true or false", true},
		{endpoint + "OTEL_EXPORTER_OTLP_PROTOCOL=http/json OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=GRPC", "protocol=grpc", true},
		{endpoint + "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=hidden:4318", "TRACES_ENDPOINT must begin with http://", false},
		{"OTEL_EXPORTER_OTLP_ENDPOINT=hidden", "must begin with http://", false},
		{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=URL", "protocol=http/protobuf", true},
		{endpoint + "OTEL_PROPAGATORS=b3,tracecontext", "format=b3", true},
		{endpoint + "OTEL_EXPORTER_OTLP_HEADERS=hidden", "is malformed", true},
	} {
		t.Run(c.variables, func(t *testing.T) {
			clearVariables(t)
			for variable := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, strings.ReplaceAll(value, "URL", collector.URL))
			}
			var out strings.Builder
			traces := Start(slog.New(slog.NewTextHandler(&out, nil)))
			if require.Equal(t, c.on, traces != nil); c.on {
				traces.Stop()
			}
			require.Contains(t, out.String(), c.logged)
			require.NotContains(t, out.String(), "hidden")
		})
	}
}

func clearVariables(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
}

func TestTheKnownMethodsCanBeReplaced(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	clearVariables(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	for value, want := range map[string][]string{"": nil, "PURGE, get": {"PURGE", "get"}} {
		t.Setenv("OTEL_INSTRUMENTATION_HTTP_KNOWN_METHODS", value)
		traces := Start(slog.New(slog.DiscardHandler))
		traces.Stop()
		require.Equal(t, want, traces.Methods)
	}
}
