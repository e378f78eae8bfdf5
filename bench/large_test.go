package main

import (
	"errors"
	"slices"
	"testing"
)

// The real hapax ops find must find one of the generated records, so these are like those of the gateway.
func TestLargeStoreHasEveryLineAtBothSizes(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupLarge)
	r.records, r.seconds = 5000, 0.005
	if err := errors.Join(builtGateway(), r.runAll()); err != nil {
		t.Fatal(err)
	}
	for _, name := range largeLines {
		if g := r.report.find(pageRow{group: groupLarge, name: name}); !slices.Equal(g.servers(), []string{"500", "5k"}) {
			t.Errorf("%s: %+v", name, g.Rows)
		}
	}
}

func TestEachUseHasItsSize(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupSizes)
	r.keys, r.seconds = 500, 0.005
	if err := errors.Join(builtGateway(), r.runAll()); err != nil {
		t.Fatal(err)
	}
	for _, w := range sizeRows {
		if rows := r.report.find(w).Rows; len(rows) != 1 || rows[0].Metrics[metricBytes].Median < 37 { // the shortest key
			t.Errorf("%s: %+v", w.name, rows)
		}
	}
}

func TestFillingHasItsThreeRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupFilling)
	r.records, r.runs, r.seconds = 5000, 2, 0.005
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{rowFirstTenth, rowLastTenth, rowAllTenths} {
		if rows := r.report.find(pageRow{group: groupFilling, name: name}).Rows; len(rows) != 1 || len(rows[0].Metrics[metricCPU].All) != r.runs {
			t.Errorf("%s: %+v", name, rows)
		}
	}
}
