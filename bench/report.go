package main

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Report is everything a run measured. The tables on the terminal, the JSON file
// and the tables of docs/performance.md and README.md are made from it.
type Report struct {
	Machine     Machine
	Servers     []ServerInfo
	Commit      string // of the tree that the run was started in
	StartedAt   time.Time
	Repetitions int
	Seconds     float64 // of a repetition
	Keys        int
	Load        string // the load average before the run
	Groups      []Group
}

// Machine is what the figures were measured on.
type Machine struct {
	OS          string
	Kernel      string
	CPU         string
	CPUs        int
	MemoryBytes int64
}

// ServerInfo is one of the compared servers.
type ServerInfo struct {
	Name    string
	Version string
}

// Group is one table.
type Group struct {
	Name    string
	Note    string // holds for all rows
	Commit  string // differs from that of the report if the group is from an earlier run
	Release string // likewise, as in v0.11. It is the release that the commit leads to
	CPU     string // likewise
	Rows    []Row
}

var releaseInVersion = regexp.MustCompile(` v=v?(\d+\.\d+)`)

// begin adds a group of this run, without rows.
func (r *Report) begin(name, note string) {
	g := Group{Name: name, Note: note, Commit: r.Commit, CPU: r.Machine.CPU}
	if m := releaseInVersion.FindStringSubmatch(r.Servers[0].Version); m != nil {
		g.Release = "v" + m[1]
	}
	r.Groups = append(r.Groups, g)
}

// release returns the release that all groups have measured, or "" if they differ.
func (r *Report) release() string {
	if len(r.Groups) == 0 || slices.ContainsFunc(r.Groups, func(g Group) bool { return g.Release != r.Groups[0].Release }) {
		return ""
	}
	return r.Groups[0].Release
}

// Row is what one server did under one load. The rows of a load follow each
// other, Hapax first.
type Row struct {
	Name    string
	Server  string
	Params  map[string]string `json:",omitempty"` // the setting io-threads
	Metrics map[string]Sample
}

// Sample is one metric over all repetitions.
type Sample struct {
	Median, Min, Max float64
	All              []float64 // in the order they were measured
}

// MarshalJSON writes only what was measured.
func (s Sample) MarshalJSON() ([]byte, error) { return json.Marshal(s.All) }

// UnmarshalJSON computes the rest again.
func (s *Sample) UnmarshalJSON(text []byte) error {
	var all []float64
	err := json.Unmarshal(text, &all)
	*s = newSample(all...)
	return err
}

// Names of metrics.
const (
	metricCPU         = "cpu"  // of the server, user and system, per request
	metricRate        = "rate" // requests a second
	metricLeaderCPU   = "leader_cpu"
	metricFollowerCPU = "follower_cpu" // of one
	metricP50         = "p50"          // latency
	metricP99         = "p99"
	metricP999        = "p999"
	metricMax         = "max"
	metricPause       = "pause"        // the longest latency, where it matters
	metricKept        = "kept"         // rate over the quiet rate
	metricQuietRate   = "quiet_rate"   // of the load that the note of the group names
	metricBeyondSyncs = "beyond_syncs" // latency without the time of the syncs
	metricAllocations = "allocations"  // on Go's heap, per request
	metricSeconds     = "seconds"
	metricBytes       = "bytes"    // per key
	metricRSS         = "rss"      // resident memory at the end
	metricPeak        = "peak"     // the most resident memory
	metricValue       = "value"    // whose unit is in the name of the row
	metricGoHeap      = "go_heap"  // the part of it that is the Go heap
	metricGCShare     = "gc_share" // the garbage collector's part of the CPU
	metricDisk        = "disk"     // size of all files
	metricRead        = "read"     // bytes from the disk, per request
	metricWritten     = "written"  // bytes of keys and values

	metricCheckpointPause = "checkpoint_pause" // the longest latency during checkpoints
	metricPowertools      = "powertools"       // the CPU of that library over the baseline's
	metricElections       = "elections"        // growth of the cluster's term
)

// metrics are the columns of a table, in this order.
var metrics = []struct{ name, unit string }{
	{metricCPU, "µs"},
	{metricLeaderCPU, "µs"},
	{metricFollowerCPU, "µs"},
	{metricRate, "/s"},
	{metricP50, "ms"},
	{metricP99, "ms"},
	{metricP999, "ms"},
	{metricMax, "ms"},
	{metricPause, "ms"},
	{metricCheckpointPause, "ms"},
	{metricElections, ""},
	{metricKept, ""},
	{metricBeyondSyncs, "ms"},
	{metricAllocations, ""},
	{metricQuietRate, "/s"},
	{metricSeconds, "s"},
	{metricBytes, "B"},
	{metricRSS, "MB"},
	{metricPeak, "MB"},
	{metricGoHeap, "MB"},
	{metricGCShare, "%"},
	{metricDisk, "MB"},
	{metricRead, "B"},
	{metricWritten, "MB"},
	{metricValue, ""},
	{metricPowertools, ""},
}

// figures are the metrics of one repetition.
type figures map[string]float64

func newSample(all ...float64) Sample {
	if len(all) == 0 {
		return Sample{}
	}
	v := slices.Sorted(slices.Values(all))
	n := len(v)
	return Sample{Median: (v[(n-1)/2] + v[n/2]) / 2, Min: v[0], Max: v[n-1], All: all}
}

// summarize makes samples of repetitions. Some metrics are measured in some
// repetitions only.
func summarize(repetitions []figures) map[string]Sample {
	out := map[string]Sample{}
	for _, m := range metrics {
		var all []float64
		for _, f := range repetitions {
			if v, ok := f[m.name]; ok {
				v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 5, 64), 64) // more digits only lengthen the file
				all = append(all, v)
			}
		}
		if len(all) > 0 {
			out[m.name] = newSample(all...)
		}
	}
	return out
}

// servers are those of a group's rows, in their order.
func (g *Group) servers() []string {
	var names []string
	for _, row := range g.Rows {
		if !slices.Contains(names, row.Server) {
			names = append(names, row.Server)
		}
	}
	return names
}

func (g *Group) has(metric string) bool {
	return slices.ContainsFunc(g.Rows, func(r Row) bool { return len(r.Metrics[metric].All) > 0 })
}

// ratio is a row's metric over that of another server under the same load. Its
// median is that of the medians, as the tables show them. Its range is over pairs of
// repetitions: they ran one after the other, so a slow spell of the machine is in
// both. The sample is empty when one of the servers lacks the metric.
func (g *Group) ratio(row Row, server, metric string) Sample {
	i := slices.IndexFunc(g.Rows, func(r Row) bool { return r.Server == server && r.Name == row.Name })
	if i < 0 {
		return Sample{}
	}
	return ratioOf(row.Metrics[metric], g.Rows[i].Metrics[metric])
}

func ratioOf(own, other Sample) Sample {
	var all []float64
	for i := range min(len(own.All), len(other.All)) {
		if other.All[i] > 0 {
			all = append(all, own.All[i]/other.All[i])
		}
	}
	s := newSample(all...)
	if len(all) > 0 && other.Median > 0 {
		s.Median = own.Median / other.Median
	}
	return s
}

// numberList is a sample in the file. It gets one line.
var numberList = regexp.MustCompile(`\[[-+.,e0-9\s]+\]`)

func (r *Report) writeJSON(path string) error {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	text = numberList.ReplaceAllFunc(text, func(list []byte) []byte { return bytes.Join(bytes.Fields(list), nil) })
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func readReport(path string) (*Report, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := &Report{}
	return r, json.Unmarshal(text, r)
}
