package process

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// inboxMetrics asks the store at each scrape. So all gateways on one store show the same numbers.
type inboxMetrics struct{ inboxes inbox.Store }

func inboxDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(metricPrefix+"inbox_"+name, help, append([]string{"route"}, labels...), nil)
}

var (
	inboxEvents     = inboxDesc("events", "Events in the inbox.", "state")
	inboxOldest     = inboxDesc("oldest_seconds", "Age of the oldest event that waits.")
	inboxRunning    = inboxDesc("running", "Deliveries that run, on all gateways.")
	inboxLongestRun = inboxDesc("longest_run_seconds", "Time for which the oldest running delivery has waited for the service.")
	inboxDropped    = inboxDesc("dropped_total", "Undelivered events that operators have dropped.")
	inboxEvicted    = inboxDesc("evicted_total", "Delivered events that were forgotten early, because the store's memory or disk was nearly full.")
	inboxOldStore   = inboxDesc("old_store_events", "Waiting and dead events that the old store still has, during a move.")
	inboxPaused     = inboxDesc("paused", "1 while an operator has paused the deliveries.")
	inboxDown       = inboxDesc("service_down", "1 while the service counts as down.")
	inboxUnattended = inboxDesc("unattended", "1 if no gateway has this route.")
)

// Describe sends nothing, because a store may have no inbox.
func (inboxMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m inboxMetrics) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	all, _ := m.inboxes.Routes(ctx) // store_up shows a failure
	for _, s := range all {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{s.Route}, labels...)...)
		}
		for state, events := range map[inbox.State]int{inbox.Waiting: s.Waiting, inbox.Delivered: s.Delivered, inbox.Dead: s.Dead} {
			gauge(inboxEvents, float64(events), string(state))
		}
		for d, is := range map[*prometheus.Desc]bool{inboxPaused: s.Paused, inboxDown: s.Down, inboxUnattended: s.Unattended} {
			gauge(d, map[bool]float64{true: 1}[is])
		}
		if s.Moving {
			gauge(inboxOldStore, float64(s.InOldStore))
		}
		gauge(inboxRunning, float64(s.Running))
		gauge(inboxLongestRun, s.LongestRun.Seconds())
		gauge(inboxOldest, s.OldestAge.Seconds())
		to <- prometheus.MustNewConstMetric(inboxDropped, prometheus.CounterValue, float64(s.Dropped), s.Route)
		to <- prometheus.MustNewConstMetric(inboxEvicted, prometheus.CounterValue, float64(s.Evicted), s.Route)
	}
}
