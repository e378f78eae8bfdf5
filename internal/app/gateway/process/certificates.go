package process

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/internal/app/pemfile"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/base/certchain"
)

// certificates returns the certificates that the gateway presents to clients, services and its store.
func (p *Process) certificates() []*pemfile.Pair {
	pairs := p.Gateway.Config().Certificates()
	if s, ok := store.As[store.Certified](p.store); ok && s.ClientCertificate() != nil {
		pairs = append(pairs, s.ClientCertificate())
	}
	return pairs
}

// certificateWatch logs why a renewed certificate is not in use. A certificate and its key are replaced one after the
// other, so it logs a problem only if two checks in a row have found it.
type certificateWatch struct {
	looks map[string]int // by problem
}

func (w *certificateWatch) look(p *Process) {
	looks := map[string]int{}
	for _, pair := range p.certificates() {
		if err := pair.Problem(); err != nil {
			problem := pair.File + ": " + err.Error()
			looks[problem] = w.looks[problem] + 1
		}
	}
	for problem, count := range looks {
		if count == 2 {
			p.log.Warn("A certificate has changed, but cannot be used now. New connections get the earlier one, until the next start", "reason", problem)
		}
	}
	w.looks = looks
}

// certificateMetrics shows when the certificates expire.
type certificateMetrics struct{ p *Process }

var (
	certificateExpiry = prometheus.NewDesc(metricPrefix+"certificate_expiry_timestamp_seconds",
		"When the certificate in this file expires, or one of its issuers there if that is sooner.", []string{"file"}, nil)
	certificateLifetime = prometheus.NewDesc(metricPrefix+"certificate_lifetime_seconds",
		"For how long that certificate was issued.", []string{"file"}, nil)
)

// Describe implements prometheus.Collector.
func (certificateMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- certificateExpiry
	to <- certificateLifetime
}

// Collect implements prometheus.Collector.
func (m certificateMetrics) Collect(to chan<- prometheus.Metric) {
	sent := map[string]bool{}
	for _, pair := range m.p.certificates() {
		file := strings.ToValidUTF8(pair.File, "?")
		if sent[file] {
			continue
		}
		sent[file] = true
		c := certchain.FirstToExpire(pair.Current(), "")
		to <- prometheus.MustNewConstMetric(certificateExpiry, prometheus.GaugeValue, float64(c.NotAfter.Unix()), file)
		to <- prometheus.MustNewConstMetric(certificateLifetime, prometheus.GaugeValue, float64(c.NotAfter.Unix()-c.NotBefore.Unix()), file)
	}
}
