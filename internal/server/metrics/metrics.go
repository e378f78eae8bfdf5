// Package metrics is the HTTP port for Prometheus and for health checks. It reads the counters of
// the server at each request, and has none of its own. A client can change nothing.
package metrics

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hapaxkv/hapax/internal/base/connlimit"
	"github.com/hapaxkv/hapax/internal/command"
)

// Source is the server.
type Source interface {
	// Report returns what INFO reports.
	Report() *command.Stats
	// Unready returns why the server cannot accept writes now, or nil.
	Unready() error
	// Unserving returns why it cannot even answer reads, or nil.
	Unserving() error
	// Leads reports whether the server runs the writes of its cluster now, or is alone and has loaded its store.
	Leads() bool
}

const (
	requestTimeout = 10 * time.Second // to send a request, and to read the reply
	headerBytes    = 8 << 10
	scrapes        = 4 // at the same time
	connections    = 8 // more are closed at once, so that they never take the files of the log
)

// NewServer returns a server for these pages:
//
//	/metrics  the metrics
//	/healthz  200 while the process answers
//	/readyz   200 while the server accepts writes, otherwise 503 and the reason
//	/servez   the same, but also 200 while it refuses only writes
//	/leaderz  200 on the leader of a cluster and on a standalone server, otherwise 503
//
// expiring returns the certificate that must be renewed first, or nil.
func NewServer(s Source, expiring func() *x509.Certificate) *http.Server {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{s, expiring}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	pages := http.NewServeMux()
	// One wrong metric must not take the page away: a new node may have the address of a member that is gone.
	options := promhttp.HandlerOpts{MaxRequestsInFlight: scrapes, ErrorHandling: promhttp.ContinueOnError}
	pages.Handle("GET /metrics", promhttp.HandlerFor(registry, options))
	pages.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "alive\n")
	})
	pages.Handle("GET /readyz", readiness(s.Unready))
	pages.Handle("GET /servez", readiness(s.Unserving))
	pages.HandleFunc("GET /leaderz", func(w http.ResponseWriter, _ *http.Request) {
		if !s.Leads() {
			http.Error(w, "not the leader", http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "leader\n")
	})
	return &http.Server{
		Handler: pages, ConnState: connlimit.AtMost(connections),
		ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, MaxHeaderBytes: headerBytes,
	}
}

func readiness(problem func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := problem(); err != nil {
			http.Error(w, fmt.Sprintf("not ready: %v", err), http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ready\n")
	}
}
