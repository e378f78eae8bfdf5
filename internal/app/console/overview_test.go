package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
)

// watched returns samples of a healthy server, 2 seconds apart. Each text has fields that differ.
func watched(texts ...string) (samples []sample) {
	const healthy = "run_id:a role:master records:5 log_enabled:1 used_memory:100 maxmemory:1000000 maxmemory_policy:noeviction disk_free_bytes:9000000000 "
	for i, text := range texts {
		samples = append(samples, sample{at: time.Unix(int64(2*i), 0), Status: hapaxstore.ParseStatus(strings.ReplaceAll(healthy+text, " ", "\n"))})
	}
	return samples
}

func TestChartsHaveGapsInsteadOfSpikes(t *testing.T) {
	samples := watched("idem_acquired:100", "idem_acquired:120",
		"run_id:b idem_acquired:90000", "run_id:b idem_acquired:90040", // another node
		"run_id:b idem_acquired:0", "run_id:b idem_acquired:10", // CONFIG RESETSTAT
		"run_id:b idem_acquired:5000", "run_id:b idem_acquired:5006")
	samples[6].at, samples[7].at = time.Unix(58, 0), time.Unix(60, 0) // nobody looked
	c := charts(samples, last(samples).at)[0]
	require.Equal(t, "M20.0 50.0L20.0 50.0M60.0 0.0L60.0 0.0M100.0 75.0L100.0 75.0M600.0 85.0L600.0 85.0", c.Lines[0].Path)
	require.Equal(t, []string{"20", "10", "0"}, c.Values)
	require.Equal(t, "3.0", c.Lines[0].Now)
	require.Equal(t, "–", charts(samples, time.Unix(70, 0))[0].Lines[0].Now)
}

func TestForecast(t *testing.T) {
	for _, c := range []struct {
		want string
		use  func(second int) int
	}{
		{"Lasts about 15 min at the rate of the last 1 min", func(s int) int { return 1000 * s }},
		{"Lasts about 15 min", func(s int) int { return 1000*s + s%10*500 }},
		{"No steady growth", func(int) int { return 5000 }},
		{"No steady growth", func(s int) int { return s / 50 * 1000 }},     // one large write
		{"No steady growth", func(s int) int { return s % 30 * 1000 }},     // given back again and again
		{"No steady growth", func(s int) int { return min(s, 32) * 1000 }}, // level by now
		{"Use has fallen", func(s int) int { return 1000 - s }},
	} {
		var texts []string
		for second := 0; second <= 90; second += 2 {
			texts = append(texts, fmt.Sprint("memory_kept_bytes:", c.use(second)))
		}
		samples := watched(texts...)
		require.Contains(t, memoryRoom(samples).Trend, c.want)
		samples[40].Incarnation = "b"
		require.Contains(t, memoryRoom(samples).Trend, "The trend needs")
	}
}

func TestAForecastRaisesNoWarning(t *testing.T) {
	var texts []string
	for second := 0; second <= 90; second += 2 {
		texts = append(texts, fmt.Sprint("memory_kept_bytes:", 5000*second))
	}
	samples := watched(texts...)
	rooms := []room{memoryRoom(samples), diskRoom(samples)}
	require.Contains(t, rooms[0].Trend, "Lasts about")
	require.Equal(t, "All is well.", health(samples, nil, rooms)[0].Title)
}

func TestHealth(t *testing.T) {
	const three = "cluster_nodes:3 master_repl_offset:50 slave0:ip=a,port=1,offset=50 "
	const noLimit = "maxmemory:0 memory_warning_percent:0 used_memory_rss:80 total_system_memory:100"
	for _, c := range [][3]string{
		{"All is well.", "", "idem_oldest_pending_msec:900"},
		{"All is well.", "errorstat_OOM:count=7", "errorstat_OOM:count=7"},
		{"All is well.", "", "maxmemory_policy:allkeys-lru used_memory:1000001"},
		{"All is well.", three, three + "cluster_nodes_up:3 master_repl_offset:60 slave1:ip=b,port=1,offset=55"},
		{"A node lags", three, three + "cluster_nodes_up:3 slave1:ip=b,port=1,offset=49"},
		{"1 node is down.", "", three + "cluster_nodes_up:2"},
		{"Only 1 of 3", "", "cluster_nodes:3 cluster_nodes_up:1"},
		{"knows no leader", "", "cluster_nodes:3 role:slave master_link_status:down"},
		{"does not lead", "", "cluster_nodes:3 role:slave master_link_status:up"},
		{"lack of memory", "", "errorstat_OOM:count=1"},
		{"Memory is 76% full.", "", "used_memory:950000 memory_kept_bytes:760000 memory_warning_percent:75"},
		{"All is well.", "used_memory:950000", "used_memory:950000 memory_kept_bytes:700000 memory_warning_percent:0"},
		{"Memory is 80% full.", noLimit, noLimit},
		{"The disk is full", "", "alarms:disk_full dedup_unknown_claims:1"},
		{"Memory is full", "", "alarms:memory_full"},
		{"refuses new operations: the disks of other nodes", "", "alarms:other_disks_full,of_a_later_release"},
		{"takes 86% of the disk space", "", "disk_used_percent:86 disk_warning_percent:85"},
		{"All is well.", "", "disk_used_percent:86 disk_warning_percent:0"},
		{"2 operations are stuck", "", "dedup_unknown_claims:2"},
		{"open for 3 min", "", "idem_oldest_pending_msec:200000"},
		{"open for 3 min", "", "dedup_oldest_claimed_msec:200000"},
		{"audit file", "", "audit_status:err dedup_unknown_claims:1"},
		{"2 result files are damaged", "", "result_files_damaged:2 snapshot_failures:1 dedup_unknown_claims:1"},
		{"snapshot has failed", "", "snapshot_failures:1"},
		{"restored from a backup, with the data up to 2027-01-15 08:00:00 UTC", "", "restored_up_to_msec:1800000000000"},
		{"in quarantine after a loss of data", "", "quarantined:1 restored_up_to_msec:1800000000000"},
		{"could not keep safe", "", "errorstat_MISCONF:count=1"},
		{"in quarantine after a loss of data", "quarantined:1", "quarantined:1 errorstat_MISCONF:count=1"},
		{"All is well", "quarantined:1", "errorstat_MISCONF:count=1"},
		{"keeps no log", "", "log_enabled:0"},
		{"All is well", "", "backup_age_sec:12 backup_continuous:1"},
		{"The continuous backup is 24 h behind", "", "backup_age_sec:86400 backup_continuous:1"},
		{"All is well", "", "backup_age_sec:86400 backup_continuous:0"},
		{"The last backup is 2 days old", "", "backup_age_sec:172800 backup_continuous:0"},
		{"has never succeeded", "", "backup_continuous:1"},
	} {
		samples := watched(c[1], c[2])
		worst := health(samples, nodes(samples), []room{memoryRoom(samples), diskRoom(samples)})[0]
		require.Contains(t, worst.Title, c[0], c[2])
	}
}

func TestOverviewTellsTheAgeOfTheBackup(t *testing.T) {
	for info, want := range map[string]string{"backup_age_sec:180 backup_continuous:1": "The backup is 3 min old", "": "No backup is known"} {
		require.Equal(t, want, backupAge(watched(info)[0]))
	}
}

func TestHealthWarnsBeforeAnOutcomeIsForgotten(t *testing.T) {
	for ttl, want := range map[string]int{"dedup_unknown_min_ttl_msec:259200000": 2, "dedup_unknown_min_ttl_msec:2500000000": 1, "": 1} {
		var all findings
		all.operations(last(watched("", "dedup_unknown_claims:1 "+ttl)))
		require.Len(t, all, want, ttl)
		require.Contains(t, all[want-1].Title, []string{"is stuck", "forgets a stuck operation in 3 days"}[want-1])
	}
}

func TestDiskUseHasTheResultFiles(t *testing.T) {
	r := diskRoom(watched("", "log_size_bytes:1048576 snapshot_last_bytes:1048576 result_files_bytes:4194304 disk_free_bytes:2097152 disk_used_percent:87"))
	require.Contains(t, r.Of, "6.0 MiB")
	require.EqualValues(t, 87, r.Percent)
}

func TestTheOverviewShowsTheWarningsOfGateways(t *testing.T) {
	s := sample{gatewayWarnings: []string{"Two services share the prefix 'a:'. Give one its own"}}
	want := notice{Tone: warn, Title: "Two services share the prefix 'a:'.", Advice: "Give one its own"}
	require.Equal(t, want, health([]sample{s}, nil, make([]room, 2))[0].notice)
	var o overview
	o.describePostgres(s)
	require.Equal(t, want, o.Health.notice)
}
