package admin

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// infoFields returns the names in an INFO reply by section, in order.
func infoFields(text string) (sections []string, fields map[string][]string) {
	fields = map[string][]string{}
	for line := range strings.SplitSeq(text, "\r\n") {
		if title, ok := strings.CutPrefix(line, "# "); ok {
			sections = append(sections, title)
		} else if name, _, ok := strings.Cut(line, ":"); ok {
			title := sections[len(sections)-1]
			fields[title] = append(fields[title], name)
		}
	}
	return sections, fields
}

func TestInfoSections(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host()
	f := func(want string, args ...string) {
		t.Helper()
		sections, _ := infoFields(h.Reply(append([]string{"INFO"}, args...)...).(string))
		require.Equal(t, want, strings.Join(sections, " "))
	}
	const byDefault = "Server Clients Memory Persistence Stats Replication CPU Modules Errorstats Cluster Keyspace Hapax"
	const everything = "Server Clients Memory Persistence Stats Replication CPU Modules Commandstats Errorstats " +
		"Latencystats Cluster Keyspace Hapax"
	f(byDefault)
	f(byDefault, "default")
	f(everything, "ALL")
	f(everything, "everything")
	f("Server Hapax", "hapax", "SERVER", "server")
	f("", "nosuch")
	f("CPU", "nosuch", "cpu")
	f("Clients Commandstats", "commandstats", "clients")
	f(everything, "default", "commandstats", "latencystats")
	h.Proto(3)
	require.IsType(t, commandtest.Verbatim(""), h.Reply("INFO"))
}

var infoLine = regexp.MustCompile(`^(# [A-Z][A-Za-z]+|[a-z0-9_|.-]+:.*|cmdstat_[a-z|-]+:.*|errorstat_[A-Z]+:.*)?$`)

func TestInfoIsWellFormed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host().Report = command.Stats{
		Process:   command.ProcessStats{ConfigFile: "/etc/x\r\n# Keyspace\r\ndb0:keys=9"},
		Log:       command.LogStats{Enabled: true},
		Load:      command.LoadStats{Running: true, TotalBytes: 200, DoneBytes: 50, StartMilli: 30_000},
		T:         60_000,
		Traffic:   command.TrafficStats{Errors: map[string]int64{"WRONGTYPE": 2, "ERR": 1}},
		Transport: command.TransportStats{IOLoops: 4},
	}
	text := h.Reply("INFO", "all").(string)
	seen := map[string]bool{}
	for line := range strings.SplitSeq(text, "\r\n") {
		require.Regexp(t, infoLine, line)
		name, _, _ := strings.Cut(line, ":")
		if name == "" || name == "hapax_version" {
			continue // in two sections on purpose
		}
		require.False(t, seen[name], "%s is there twice", name)
		seen[name] = true
	}
	for _, want := range []string{
		"config_file:/etc/x  # Keyspace  db0:keys=9\r\n",
		"io_threads_active:1\r\n",
		"loading:1\r\n", "loading_loaded_perc:25.00\r\n", "loading_eta_seconds:90\r\n",
		"aof_enabled:1\r\n", "aof_current_size:0\r\n",
		"errorstat_ERR:count=1\r\nerrorstat_WRONGTYPE:count=2\r\n",
	} {
		require.Contains(t, text, want)
	}
}

func TestInfoValues(t *testing.T) {
	t.Parallel()
	took := &latency.Histogram{}
	took.Add(1000)
	took.Add(3000)
	h := newHarness(t)
	h.Host().Report = command.Stats{
		Process: command.ProcessStats{
			Version:       "0.9",
			UptimeSec:     200_000,
			ResidentBytes: 3 << 30,
			CPUUserMicro:  1_500_000,
			CPUSysMicro:   500_000,
			GCCycles:      4,
			GCMicro:       50_000,
		},
		Clients:   command.ClientStats{Connected: 3},
		Memory:    command.MemoryStats{UsedBytes: 1536, PeakBytes: 3072, MaxBytes: 100},
		Log:       command.LogStats{LastLSN: 12, FsyncPolicy: "always"},
		Transport: command.TransportStats{SyncPlace: "loop"},
		Traffic: command.TrafficStats{
			Commands:    []command.CommandStat{{Name: "set", Calls: 2, Micro: 3, Rejected: 4, Failed: 5, Durations: took}, {Name: "client|list", Calls: 1, Micro: 1, Durations: &latency.Histogram{}}},
			Percentiles: "50 99.9",
		},
		Store: command.StoreStats{
			Keyspace: []command.KeyspaceStat{{DB: 0, Keys: 2, Expires: 1, AvgTTLMilli: 500}, {DB: 1}, {DB: 15, Keys: 1}},
		},
		Counters: command.Counters{command.KeyHits: 7, command.EvictedKeys: 8, command.ExpiredKeys: 9,
			command.IdemAcquired: 1, command.IdemPending: 2, command.IdemConflict: 3, command.IdemCompleted: 4, command.IdemPublished: 5, command.IdemRepeated: 6, command.IdemRefused: 7, command.IdemErrors: 8, command.OnceFirst: 9, command.OnceRepeat: 10, command.LimitAllowed: 11, command.LimitDenied: 12,
			command.DedupClaimed: 13, command.DedupTakeover: 14, command.DedupDuplicate: 15, command.DedupInFlight: 16, command.DedupAccepted: 17, command.DedupAbandoned: 18, command.DedupRenewed: 19, command.DedupStale: 20, command.DedupSettled: 21, command.DedupErrors: 22, command.AuthDenied: 23},
	}
	text := h.Reply("INFO", "all").(string)
	for _, want := range []string{
		"redis_version:7.4.0\r\n", "hapax_version:0.9\r\n", "uptime_in_days:2\r\n", "connected_clients:3\r\n",
		"used_memory:1536\r\nused_memory_human:1.50K\r\n", "used_memory_rss_human:3.00G\r\n",
		"used_memory_peak_perc:50.00%\r\n", "maxmemory_human:100B\r\n", "used_cpu_user:1.500000\r\n",
		"go_gc_cycles:4\r\ngo_gc_cpu_usec:50000\r\ngo_gc_cpu_perc:2.50%\r\n",
		"master_repl_offset:12\r\n", "keyspace_hits:7\r\n", "acl_access_denied_auth:23\r\n", "evicted_keys:8\r\n", "expired_keys:9\r\n",
		"cmdstat_client|list:calls=1,usec=1,usec_per_call=1.00,rejected_calls=0,failed_calls=0\r\n" +
			"cmdstat_set:calls=2,usec=3,usec_per_call=1.50,rejected_calls=4,failed_calls=5\r\n",
		"# Latencystats\r\nlatency_percentiles_usec_set:p50=1.024,p99.9=3.072\r\n\r\n",
		"# Keyspace\r\ndb0:keys=2,expires=1,avg_ttl=500,subexpiry=0\r\ndb15:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\n\r\n",
		"idem_acquired:1\r\nidem_pending:2\r\nidem_conflict:3\r\nidem_completed:4\r\nidem_published:5\r\n" +
			"idem_repeated:6\r\nidem_refused:7\r\nidem_errors:8\r\nonce_first:9\r\nonce_repeat:10\r\n" +
			"limit_allowed:11\r\nlimit_denied:12\r\n" +
			"dedup_claimed:13\r\ndedup_takeover:14\r\ndedup_duplicate:15\r\ndedup_inflight:16\r\ndedup_accepted:17\r\n" +
			"dedup_abandoned:18\r\ndedup_renewed:19\r\ndedup_stale:20\r\ndedup_settled:21\r\ndedup_errors:22\r\n",
	} {
		require.Contains(t, text, want)
	}
}

// A snapshot appears in the rdb_ or the aof_rewrite_ fields, depending on what started it.
func TestInfoOfSnapshots(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	require.Contains(t, h.Reply("INFO", "persistence"), "rdb_bgsave_in_progress:0\r\n")
	show := func(change func(s *command.SnapshotStats)) string {
		host.Report = command.Stats{Log: command.LogStats{Enabled: true, ReserveBytes: 77}, Alarms: alarm.DiskFull}
		s := &host.Report.Snapshot
		*s = command.SnapshotStats{
			Started: 7, LastSaveMilli: 1_500_000_123_999, RewriteScheduled: true,
			LastOK: true, Rewrites: 3, LastTookMilli: 4_999, RunningMilli: 2_500,
			KeysDone: 25, KeysTotal: 100, Changes: 9, LastBytes: 1000, LastKeys: 11, LogBytes: 234, MaxPauseMicro: 88, LoadedKeys: 12,
		}
		change(s)
		return h.Reply("INFO", "persistence", "hapax").(string)
	}
	f := func(text string, lines ...string) {
		t.Helper()
		for _, line := range lines {
			require.Contains(t, text, line+"\r\n")
		}
	}
	f(show(func(s *command.SnapshotStats) { s.Running = cause.Save }),
		"rdb_bgsave_in_progress:1", "aof_rewrite_in_progress:0", "rdb_current_bgsave_time_sec:2", "aof_current_rewrite_time_sec:-1",
		"current_fork_perc:25.00", "current_save_keys_processed:25", "current_save_keys_total:100")
	f(show(func(s *command.SnapshotStats) { s.Running, s.RewriteScheduled = cause.BgSave, false }),
		"rdb_bgsave_in_progress:1", "aof_rewrite_scheduled:0")
	f(show(func(s *command.SnapshotStats) { s.Running = cause.Rewrite }),
		"rdb_bgsave_in_progress:0", "aof_rewrite_in_progress:1", "rdb_current_bgsave_time_sec:-1", "aof_current_rewrite_time_sec:2",
		"aof_rewrite_scheduled:1")
	f(show(func(s *command.SnapshotStats) {}),
		"rdb_changes_since_last_save:9", "rdb_last_save_time:1500000123", "rdb_last_bgsave_status:ok", "rdb_last_bgsave_time_sec:4",
		"rdb_saves:4", "aof_rewrites:3", "rdb_last_load_keys_loaded:12", "aof_last_rewrite_time_sec:4", "aof_last_bgrewrite_status:ok",
		"aof_current_size:1234", "aof_base_size:1000", "aof_last_write_status:err",
		"snapshots_started:7", "snapshot_last_bytes:1000", "snapshot_last_keys:11", "snapshot_last_msec:4999",
		"snapshot_max_pause_usec:88", "log_bytes_since_snapshot:234", "log_reserve_bytes:77")
	f(show(func(s *command.SnapshotStats) { s.LastOK, s.Failures, s.LastTookMilli = false, 2, -1 }),
		"rdb_last_bgsave_status:err", "aof_last_bgrewrite_status:err", "aof_rewrites_consecutive_failures:2", "rdb_last_bgsave_time_sec:-1")
}

func TestHumanBytes(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{
		0: "0B", 1023: "1023B", 1024: "1.00K", 1536: "1.50K", 1 << 20: "1.00M", 5 << 30: "5.00G", 1 << 62: "4.00E",
	} {
		require.Equal(t, want, humanBytes(n))
	}
}
