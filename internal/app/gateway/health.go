package gateway

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

const probeTimeout = 2 * time.Second

// probe returns why the store would refuse a new operation. Only a write can tell, because memory, disk,
// snapshots and replicas can each be the reason. SET with XX is checked like a write, but stores nothing.
// If the store's user may not run it, LIMIT writes a key that lasts a millisecond.
func (g *generation) probe(ctx context.Context) (err error) {
	const claimBytes, endless = 1 << 10, 1_000_000_000
	denied := func() bool { return redis.HasErrorPrefix(err, "NOPERM") }
	if i := slices.IndexFunc(g.config.Routes, func(r *settings.Route) bool { return r.Mode != "" }); i >= 0 {
		key := g.config.Routes[i].Prefix + "ready"
		if err = g.store.Redis().SetXX(ctx, key, make([]byte, claimBytes), time.Millisecond).Err(); denied() {
			_, err = g.store.Limit(ctx, key, endless, time.Millisecond, 1)
		}
		if !denied() {
			return err
		}
	}
	return g.store.Redis().Ping(ctx).Err()
}

func (g *Gateway) readiness(w http.ResponseWriter, r *http.Request) {
	if g.stopping.Err() != nil {
		http.Error(w, "stopping", http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
	defer cancel()
	switch err := g.current.Load().probe(ctx); {
	case leader.Full(err):
		http.Error(w, "the store is full, or refuses writes: "+err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, "the store does not answer: "+err.Error(), http.StatusServiceUnavailable)
	default:
		_, _ = io.WriteString(w, "ready\n")
	}
}

// storeMetrics asks the store at each scrape.
type storeMetrics struct{ g *Gateway }

func storeGauge(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(metricPrefix+"store_"+name, help, nil, nil)
}

var (
	storeUp   = storeGauge("up", "1 if the store answers.")
	storeFull = storeGauge("full", "1 while the store refuses new operations, for example because its memory or disk is full.")
	// storeFields has the metrics that are fields of INFO.
	storeFields = map[string]*prometheus.Desc{
		"used_memory":     storeGauge("memory_used_bytes", "Memory of the store's records and other keys."),
		"maxmemory":       storeGauge("memory_max_bytes", "The limit of that memory. 0: no limit."),
		"disk_free_bytes": storeGauge("disk_free_bytes", "Free space on the store's disk."),
		"backup_age_sec":  storeGauge("backup_age_seconds", "Time since the store's last successful backup began. Missing before the first one."),
	}
)

// Describe sends nothing, because the fields of INFO are missing if the store's user may not run it.
func (storeMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m storeMetrics) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	for line := range strings.Lines(m.g.store.Redis().Info(ctx).Val()) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), ":")
		if value, err := strconv.ParseFloat(text, 64); err == nil && storeFields[name] != nil {
			to <- prometheus.MustNewConstMetric(storeFields[name], prometheus.GaugeValue, value)
		}
	}
	err, number := m.g.current.Load().probe(ctx), map[bool]float64{true: 1}
	to <- prometheus.MustNewConstMetric(storeUp, prometheus.GaugeValue, number[err == nil || leader.Full(err)])
	to <- prometheus.MustNewConstMetric(storeFull, prometheus.GaugeValue, number[leader.Full(err)])
}
