package console

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

var lastQuarter = slotmap.Range{First: 12288, Last: 16383}

// twoGroups returns a sample of a:1 and b:1, which has a quarter of the slots. Each text has fields of one INFO.
func twoGroups(second int64, a, b string, change func(a, b *store.GroupStatus)) sample {
	known := []slotmap.Group{{ID: 1, Nodes: []slotmap.Node{{Host: "a", Port: 1}}}, {ID: 2, Nodes: []slotmap.Node{{Host: "b", Port: 1}}}}
	groups := make([]store.GroupStatus, 2)
	for i, text := range []string{a, b} {
		runs := slotmap.Runs{{Last: 12287, Owner: 1, Held: i == 0}, {Range: lastQuarter, Owner: 2, Epoch: 1, Held: i == 1}}
		state := &slotmap.State{Cluster: 1, Self: known[i].ID, Groups: known, Runs: runs}
		groups[i] = store.GroupStatus{Status: watched("cluster_nodes:1 cluster_nodes_up:1 " + text)[0].Status, Group: store.Group{Group: known[i], Report: slotmap.Report{State: state, Keys: 5}}}
	}
	if change != nil {
		change(&groups[0], &groups[1])
	}
	return newSample(time.Unix(second, 0), store.Merge(groups), nil)
}

func TestHealthOfGroups(t *testing.T) {
	for _, c := range []struct {
		want, a, b string
		change     func(a, b *store.GroupStatus)
	}{
		{want: "All is well."},
		{want: "Group at b:1: Memory is 95% full.", b: "memory_kept_bytes:950000 memory_warning_percent:95"}, // the sum is below half
		{want: "Group at b:1: 1 node is down.", b: "cluster_nodes:3 cluster_nodes_up:2"},
		{want: "Group at a:1: The store keeps no log", a: "log_enabled:0"},
		{want: "3 operations are stuck", a: "dedup_unknown_claims:1", b: "dedup_unknown_claims:2"},
		{want: "open for 3 min", a: "idem_oldest_pending_msec:100000", b: "idem_oldest_pending_msec:200000"},
		{want: "stuck operation in 3 days", a: "dedup_unknown_min_ttl_msec:-1", b: "dedup_unknown_claims:1 dedup_unknown_min_ttl_msec:259200000"},
		{want: "its 4,096 slots are not served", change: func(_, b *store.GroupStatus) { b.Err, b.Report = errors.New("refused"), slotmap.Report{} }},
		{want: "Group at b:1: It was restored", change: func(_, b *store.GroupStatus) { b.Report.State.Restored = true }},
		{want: "Group at a:1: It reports a problem.", change: func(a, _ *store.GroupStatus) { a.Report.Problems = []string{"no answer"} }},
		{want: "4,096 slots have no group.", change: func(_, b *store.GroupStatus) { b.Report.State.Runs[1].Held = false }},
	} {
		samples := []sample{twoGroups(0, c.a, c.b, c.change), twoGroups(2, c.a, c.b, c.change)}
		var titles string
		for _, f := range new(overview).describeGroups(samples) {
			titles += f.Title
		}
		require.Contains(t, titles, c.want)
	}
}

func TestChartsAddTheGroups(t *testing.T) {
	samples := []sample{twoGroups(0, "idem_acquired:100", "idem_acquired:0", nil), twoGroups(2, "idem_acquired:120", "idem_acquired:40", nil)}
	require.Equal(t, "30", charts(samples, last(samples).at)[0].Lines[0].Now)
	samples = append(samples, twoGroups(4, "idem_acquired:120", "run_id:b idem_acquired:9000", nil))
	require.Equal(t, "–", charts(samples, last(samples).at)[0].Lines[0].Now)
}

func TestTheOverviewShowsAMove(t *testing.T) {
	var o overview
	o.describeGroups([]sample{twoGroups(0, "", "memory_kept_bytes:500000", func(a, _ *store.GroupStatus) {
		a.Report.Sending = &slotmap.Progress{To: 2, Slots: slotmap.Range{First: 7, Last: 9}, SentBytes: 1 << 20, TotalBytes: 4 << 20}
	})})
	var page strings.Builder
	require.NoError(t, templates.ExecuteTemplate(&page, "overview.html", frame{Body: o}))
	for _, want := range []string{"from a:1 to b:1", `value="25"`, "1.0 MiB of about 4.0 MiB sent", "75%", "4,096 slots", "fullest at b:1"} {
		require.Contains(t, page.String(), want)
	}
}
