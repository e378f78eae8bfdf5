package main

import (
	"slices"
	"testing"
)

func TestWideServerRows(t *testing.T) {
	t.Parallel()
	for _, name := range []string{rowNewResult64KB, rowReplay1MB, rowScript100KB} {
		r := tiny(t, groupWide+": "+name)
		if err := r.runAll(); err != nil {
			t.Fatal(err)
		}
		hasRedis := slices.ContainsFunc(r.all, func(c contender) bool { return c.name == reference })
		first := r.report.Groups[0].Rows[0]
		if first.Server != hapax || first.Metrics[metricCPU].Median <= 0 || hasRedis != (first.Metrics[metricValue].Median > 0) {
			t.Errorf("%s: %+v", name, first)
		}
	}
}
