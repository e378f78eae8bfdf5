package main

import (
	"bytes"
	"strings"
	"testing"
)

// So few results never leave Hapax's memory, and the row about the disk must notice that.
func TestReplayRows(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupReplays+": ")
	if err := r.runAll(); err != nil {
		t.Fatal(err)
	}
	for _, w := range replayRows()[0].rows {
		g, want := r.report.find(pageRow{group: groupReplays, name: w.name}), len(r.all)
		if w.name == rowOldFromDisk {
			want--
		}
		if len(g.Rows) != want || want > 0 && !(g.has(metricRate) && g.has(metricCPU) && g.has(metricRead)) {
			t.Errorf("%s has %+v", w.name, g.Rows)
		}
	}
	if said := r.progress.(*bytes.Buffer).String(); !strings.Contains(said, `"old, from the disk" is not measured for hapax`) {
		t.Error(said)
	}
}

func TestARowRefusesTheOtherState(t *testing.T) {
	for readBytes, fits := range map[float64][2]bool{0: {true, false}, 1500: {false, false}, 5000: {false, true}} {
		f := figures{metricRead: readBytes}
		if got := [2]bool{wrongState(oldCached, f) == nil, wrongState(oldFromDisk, f) == nil}; got != fits {
			t.Errorf("%.0f bytes fit the page cache and the disk: %v", readBytes, got)
		}
	}
}
