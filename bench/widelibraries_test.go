package main

import (
	"strings"
	"testing"
)

func TestPageShowsWhatAScriptHasPrinted(t *testing.T) {
	s := wideScript{rows: wideScripts[0].rows[:2]}
	first := `{"row": "` + s.rows[0] + `", "cpu": [10, 30, 20], "value": [1, 3, 2], "powertools": [4, 5, 6]}` + "\n"
	results, err := s.read([]byte(first + `{"row": "` + s.rows[1] + `", "cpu": [70], "value": [7]}` + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	g := Group{Name: groupWide}
	for i, name := range s.rows {
		g.Rows = append(g.Rows, Row{Name: name, Server: hapax, Metrics: summarize(results[i][0])})
	}
	want := s.rows[0] + " | 20.0 | 2.00 [1.00–3.00] | 5.00 [4.00–6.00] |\n| " + s.rows[1] + " | 70.0 | 7.00 | – |\n"
	if got := (&Report{Groups: []Group{g}}).wideTable(); !strings.Contains(got, want) {
		t.Error(got)
	}
	if _, err := s.read([]byte(first)); err == nil {
		t.Error("a missing row is not noticed")
	}
}
