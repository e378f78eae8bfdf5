package main

import "testing"

// The run itself fails if a client sees an error, or if the groups do not have each operation once.
func TestMoves(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupMoves)
	r.all = r.all[:1]
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	for row, metrics := range map[string][]string{
		"one group": {metricRate, metricCPU}, "during the move": {metricKept, metricPause, metricSeconds}, "the target": {metricRSS, metricPeak},
		"move without clients": {metricSeconds},
	} {
		g := r.report.find(pageRow{group: groupMoves, name: row})
		for _, metric := range metrics {
			if len(g.Rows) != 1 || g.Rows[0].Metrics[metric].Median <= 0 {
				t.Errorf("%s has no %s: %+v", row, metric, g.Rows)
			}
		}
	}
}
