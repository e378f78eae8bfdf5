package main

import (
	"slices"
	"testing"
)

// Each server has the rows that it can take part in, once for each run.
func TestLastingRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, "")
	r.runs = 2
	for _, r.only = range []string{groupLasting, groupPipelined} {
		if err := r.runAll(); err != nil {
			t.Fatal(err)
		}
	}
	var all []string
	for _, c := range slices.Concat(r.all, r.peers) {
		all = append(all, c.name)
	}
	stores := all[:len(all)-1] // without the floor
	for _, want := range []struct {
		row, metric string
		servers     []string
	}{
		{rowIdem, metricPause, all},
		{rowHold, metricRate, all},
		{rowHoldWithoutURing, metricRate, all},
		{"IDEM P16", metricCPU, all},
		{"IDEM P16, twice as many more", metricCPU, all},
		{"hold P16", metricRate, all},
		{"greatest under load", metricDisk, stores},
		{"at rest", metricRSS, stores},
		{"start after SIGKILL", metricSeconds, stores},
		{"three nodes P16", metricLeaderCPU, all[:1]},
		{"three nodes P16", metricFollowerCPU, all[:1]},
	} {
		g := r.report.find(pageRow{group: groupLasting, name: want.row})
		g.Rows = append(g.Rows, r.report.find(pageRow{group: groupPipelined, name: want.row}).Rows...)
		if !slices.Equal(g.servers(), want.servers) {
			t.Errorf("%s has figures of %q, want %q", want.row, g.servers(), want.servers)
		}
		for _, row := range g.Rows {
			if s := row.Metrics[want.metric]; len(s.All) != r.runs || s.Min <= 0 {
				t.Errorf("%s of %s has the %s %v", row.Name, row.Server, want.metric, s.All)
			}
		}
	}
}
