package main

import "testing"

func TestOrdinaryRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupOrdinary)
	r.seconds = 0.005
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	rows := func(name string) []Row { return r.report.find(pageRow{group: groupOrdinary, name: name}).Rows }
	if len(rows("standalone")) != len(r.all)+len(r.peers) || len(rows("idle")) != len(rows("standalone"))-1 {
		t.Errorf("%+v", r.report.Groups)
	}
	// Each of an operation's two requests needs a round trip to a follower.
	apart := rows("three nodes, 1 ms apart")[0].Metrics
	if apart[metricP50].Median < 2 || apart[metricFollowerCPU].Median <= 0 {
		t.Errorf("%+v", apart)
	}
}
