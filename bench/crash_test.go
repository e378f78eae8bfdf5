package main

import "testing"

func TestEachServerStartsAfterACrashUnderLoad(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupCrash)
	r.runs = 2
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	g := r.report.find(pageRow{group: groupCrash, name: rowCrash})
	if len(g.Rows) != len(r.all) {
		t.Errorf("there are figures of %q", g.servers())
	}
	for _, row := range g.Rows {
		if s := row.Metrics[metricSeconds]; len(s.All) != r.runs || s.Min <= 0 {
			t.Errorf("%s took %v seconds", row.Server, s.All)
		}
	}
}
