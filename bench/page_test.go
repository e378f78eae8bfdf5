package main

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "make the page again from the result file")

// Every figure on the page comes from the result file, and that from a run beside the newest servers.
func TestPageShowsTheResults(t *testing.T) {
	r, err := readReport("../" + resultFile)
	if err == nil && *update {
		err = r.publish("..")
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, blocks := range r.blocks() {
		page := fileText("../" + name)
		if want, err := fill(page, blocks); err != nil || page != want {
			t.Errorf("%s differs from %s (%v). Run make bench, or go test -run TestPageShows -update", name, resultFile, err)
		}
	}
	if chart := r.chart(); fileText("../"+chartFile) != chart || strings.Contains(chart, "not measured") {
		t.Errorf("%s differs from %s, or lacks a bar", chartFile, resultFile)
	}
	if !r.besideNewest() {
		t.Errorf("the run was beside %v", r.Servers)
	}
	for _, g := range r.Groups {
		if g.Release == "" {
			t.Errorf("%s names no release", g.Name)
		}
	}
}

func TestPageNamesTheReleaseAndTheCPUOfEachRow(t *testing.T) {
	r := Report{Machine: Machine{CPU: "Intel(R) Xeon(R) Processor @ 2.00GHz"}}
	for group, version := range map[string]string{groupPlain: "0.9.0", groupScripts: "0.11.0-rc.1"} {
		r.Servers = []ServerInfo{{hapax, "Hapax server v=" + version + " go=go1.26.8 linux/amd64"}}
		r.begin(group, "")
		r.Groups[len(r.Groups)-1].Rows = []Row{{Name: "a", Metrics: summarize([]figures{{metricRate: 100}})}}
	}
	table := pageTable{columns: []column{rateColumn}, rows: []pageRow{{groupPlain, "a", "old"}, {groupScripts, "a", "new"}}}
	const want = "| load (v0.9, Intel Xeon) | per second |\n| --- | --- |\n| old | 100 |\n| new (v0.11, Intel Xeon) | 100 |\n"
	if got := table.render(&r); got != want {
		t.Error(got)
	}
	r.Groups[0].Release, r.Groups[1].Release = "v0.12", "v0.12"
	if got := table.render(&r); strings.Count(got, "v0.") != 1 || !strings.Contains(r.describe(), "Hapax v0.12 built") {
		t.Error(got, r.describe())
	}
}

// Without ONLY, exactly the rows of the page are measured.
func TestRowsOfThePage(t *testing.T) {
	r := &run{keys: 1000}
	var got, want []string
	for _, g := range allGroups(r.options) {
		rows := slices.Clone(g.rows)
		for _, m := range g.alone {
			rows = append(rows, m.rows...)
		}
		for _, c := range g.contests {
			rows = append(rows, c.rows...)
		}
		for _, w := range rows {
			if r.wants(g, w) && g.name != groupWide { // its table shows all its rows
				got = append(got, g.name+": "+w.name)
			}
		}
	}
	for _, table := range pageTables {
		for _, w := range table.rows {
			want = append(want, w.group+": "+w.name)
		}
	}
	for _, w := range sizeRows {
		want = append(want, w.group+": "+w.name)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("measured: %q\non the page: %q", got, want)
	}
}

func TestNoRowIsLeftOut(t *testing.T) {
	table := pageTable{columns: []column{rateColumn}, rows: []pageRow{{groupPlain, "GET P16", "get"}, {groupPlain, "SET", "set"}}}
	r := sampleReport()
	r.Groups[0].Rows[0].Metrics[metricRate] = newSample(300, 300, 300)
	r.Groups[0].Rows[2].Metrics[metricRate] = newSample(30, 150, 600)
	if got := table.render(r); !strings.HasSuffix(got, "| get | 300 / 100 / 150 | 2.00 [0.50–10.00] |\n| set | not measured | – |\n") {
		t.Error(got)
	}
}

func TestRunOfOneGroupKeepsTheOthers(t *testing.T) {
	rowOf := map[string]string{groupPlain: "SET", groupGateway: "replays"}
	of := func(commit string, rate float64, groups ...string) (r Report) {
		for _, g := range groups {
			r.Groups = append(r.Groups, Group{Name: g, Commit: commit, Rows: []Row{{Name: rowOf[g], Metrics: summarize([]figures{{metricRate: rate}})}}})
		}
		r.Commit = commit
		return r
	}
	earlier := of("old", 1, groupPlain, groupGateway, groupImport)
	got := of("new", 2, groupGateway).withEarlier(&earlier)
	rate := func(group string) float64 {
		return got.find(pageRow{group, rowOf[group], ""}).Rows[0].Metrics[metricRate].Median
	}
	if len(got.Groups) != 2 || rate(groupPlain) != 1 || rate(groupGateway) != 2 || got.Groups[1].Commit != "old" {
		t.Errorf("%+v", got)
	}
	earlier.Servers = []ServerInfo{{kvrocks, "15"}}
	part, whole := of("new", 2, groupGateway).withEarlier(&earlier), of("new", 2, groupPlain, groupGateway).withEarlier(&earlier)
	if len(part.Servers) != 1 || len(whole.Servers) != 0 {
		t.Errorf("earlier servers after one group: %v. After all groups: %v", part.Servers, whole.Servers)
	}
}

func TestPageNamesNoCommit(t *testing.T) {
	r := Report{Commit: "abc1234", Groups: []Group{{Commit: "abc5678"}}, Servers: []ServerInfo{{hapax, "Hapax server v=0.5.0-dev+abc1234 go=go1.26.8 linux/amd64"}}}
	if got := r.describe(); strings.Contains(got, "abc") || !strings.Contains(got, "go1.26.8") {
		t.Error(got)
	}
}

func TestComparedBuildKeepsItsVersion(t *testing.T) {
	r := Report{Servers: []ServerInfo{{hapax, "Hapax server v=0.12.0 go=go1.26.8"}, {before, "Hapax server v=0.11.0 go=go1.26.8"}}}
	r.begin(groupPlain, "")
	if got := r.describe(); strings.Count(got, "0.12") != 1 || !strings.Contains(got, "0.11.0") {
		t.Error(got)
	}
}

func TestOlderServersDoNotMakeThePage(t *testing.T) {
	for redis, want := range map[string]bool{"Redis server v=8.8.0": true, "Redis server v=8.10.1": true, "Redis server v=7.0.15": false, "Valkey server v=9.1.0": false} {
		r := Report{Servers: []ServerInfo{{hapax, ""}, {reference, redis}, {valkey, "Valkey server v=9.1.0"}}}
		if r.besideNewest() != want {
			t.Errorf("%s: want %v", redis, want)
		}
	}
}
