package main

import "testing"

// The row with io_uring is not checked, because the machine may forbid io_uring.
func TestContainerRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupContainer)
	r.runs = 2
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	rows := r.report.find(pageRow{group: groupContainer, name: rowWithoutURing}).Rows
	if len(rows) != len(r.all) {
		t.Errorf("%+v", rows)
	}
	for _, row := range rows {
		if s := row.Metrics[metricRate]; len(s.All) != r.runs || s.Min <= 0 {
			t.Errorf("%s has the throughput %v", row.Server, s.All)
		}
	}
}
