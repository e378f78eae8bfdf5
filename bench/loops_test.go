package main

import "testing"

func TestLoopRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupLoops)
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	rows := r.report.Groups[0].Rows
	if len(rows) != 8*len(r.all) {
		t.Errorf("%d rows for %d servers", len(rows), len(r.all))
	}
	for _, row := range rows {
		if row.Metrics[metricRate].Min <= 0 || row.Metrics[metricCPU].Min <= 0 {
			t.Errorf("%s of %s has %v", row.Name, row.Server, row.Metrics)
		}
	}
}
