package metrics

import (
	"crypto/x509"
	"math"
	"net"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// collector translates command.Stats into metrics at each scrape.
type collector struct {
	source   Source
	expiring func() *x509.Certificate
}

// single is a metric with one value.
type single struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(s *command.Stats) float64
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("hapax_"+name, help, labels, nil)
}

func gauge[N int64 | float64](name, help string, value func(s *command.Stats) N) single {
	return single{describe(name, help), prometheus.GaugeValue, func(s *command.Stats) float64 { return float64(value(s)) }}
}

func counter[N int64 | float64](name, help string, value func(s *command.Stats) N) single {
	return single{describe(name+"_total", help), prometheus.CounterValue, func(s *command.Stats) float64 { return float64(value(s)) }}
}

func truth(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// singles are the metrics with one value, except those of command.CounterNames.
var singles = append(named(),
	gauge("quarantined", "1 while the store lets no operation begin after a restore or another loss of data, until hapax ops resume.", func(s *command.Stats) int64 { return truth(s.Store.Quarantined) }),
	gauge("uptime_seconds", "Time since the start.", func(s *command.Stats) int64 { return s.Process.UptimeSec }),
	gauge("loading", "1 while the store is loaded from disk.", func(s *command.Stats) int64 { return truth(s.Load.Running) }),
	gauge("clients", "Open connections.", func(s *command.Stats) int64 { return s.Clients.Connected }),
	gauge("clients_max", "maxclients.", func(s *command.Stats) int64 { return s.Clients.Max }),
	gauge("clients_blocked", "Clients that wait in a blocking command.", func(s *command.Stats) int64 { return s.Clients.Blocked }),
	gauge("clients_parked", "Clients whose replies wait for the log.", func(s *command.Stats) int64 { return s.Transport.ParkedClients }),

	gauge("memory_used_bytes", "Memory of keys and values, which maxmemory limits.", func(s *command.Stats) int64 { return s.Memory.UsedBytes }),
	gauge("memory_max_bytes", "maxmemory. 0: no limit.", func(s *command.Stats) int64 { return s.Memory.MaxBytes }),
	gauge("memory_kept_bytes", "Memory that neither eviction nor a move to disk can free.", func(s *command.Stats) int64 { return s.Fill.KeptBytes }),
	gauge("memory_warning_percent", "75, 85 or 95 if that memory has stayed at this share of maxmemory for a minute. Otherwise 0.", func(s *command.Stats) int64 { return s.Fill.MemoryWarningPercent }),
	gauge("disk_warning_percent", "75, 85 or 95 if the store has stayed at this share of the disk space that it can have for a minute. Otherwise 0.", func(s *command.Stats) int64 { return s.Fill.DiskWarningPercent }),
	gauge("records", "Records of IDEM, ONCE and DEDUP.", func(s *command.Stats) int64 { return s.Records.Count }),
	gauge("memory_record_bytes", "Memory of these records. They are not evicted, unless idem-evict is yes.", func(s *command.Stats) int64 { return s.Records.Bytes }),
	gauge("idem_oldest_pending_seconds", "Age of the oldest IDEM operation that is not completed. 0: there is none.", func(s *command.Stats) float64 { return float64(s.Records.OldestIdemMilli) / 1e3 }),
	gauge("dedup_oldest_claimed_seconds", "Age of the oldest DEDUP claim that is not accepted. 0: there is none.", func(s *command.Stats) float64 { return float64(s.Records.OldestDedupMilli) / 1e3 }),
	gauge("dedup_unknown_claims", "Held DEDUP claims whose lease has ended. Somebody must find out whether their work was done.", func(s *command.Stats) float64 { return float64(s.Records.UnknownClaims) }),
	gauge("dedup_unknown_min_ttl_seconds", "Time until the first of these claims is forgotten, and can run again. +Inf: there is none.", func(s *command.Stats) float64 {
		if s.Records.UnknownMinTTLMilli < 0 {
			return math.Inf(1)
		}
		return float64(s.Records.UnknownMinTTLMilli) / 1e3
	}),
	gauge("memory_resident_bytes", "Memory of the process.", func(s *command.Stats) int64 { return s.Process.ResidentBytes }),
	counter("expire_seconds", "Time spent removing expired keys in the background.", func(s *command.Stats) float64 {
		return float64(s.Counters[command.ExpireNano]) / 1e9
	}),

	gauge("log_size_bytes", "Size of the log.", func(s *command.Stats) int64 { return s.Log.SizeBytes }),
	gauge("log_refuses_writes", "1 while there is no disk space for more log.", func(s *command.Stats) int64 { return truth(s.Alarms.Has(alarm.DiskFull)) }),
	counter("log_records", "Records written to the log, the last LSN.", func(s *command.Stats) int64 { return int64(s.Log.LastLSN) }),
	counter("log_frames", "Frames written to the log. One frame has all records of a commit.", func(s *command.Stats) int64 { return s.Log.Frames }),
	counter("log_syncs", "Syncs of the log.", func(s *command.Stats) int64 { return s.Log.Syncs }),
	counter("log_synced_records", "Records in these syncs. Divided by the syncs, this is the size of a group.", func(s *command.Stats) int64 { return s.Log.SyncedRecords }),
	gauge("log_sync_seconds", "Average duration of the latest syncs.", func(s *command.Stats) float64 { return float64(s.Log.SyncLatencyMicro) / 1e6 }),

	gauge("snapshot_running", "1 while a snapshot is taken.", func(s *command.Stats) int64 { return truth(s.Snapshot.Running != cause.None) }),
	gauge("snapshot_failures", "Failed snapshots since the last successful one.", func(s *command.Stats) int64 { return s.Snapshot.Failures }),
	gauge("snapshot_last_timestamp_seconds", "Time of the newest snapshot.", func(s *command.Stats) float64 { return float64(s.Snapshot.LastSaveMilli) / 1e3 }),
	gauge("snapshot_last_bytes", "Size of the newest snapshot.", func(s *command.Stats) int64 { return s.Snapshot.LastBytes }),
	gauge("snapshot_log_bytes", "Size of the log after the newest snapshot.", func(s *command.Stats) int64 { return s.Snapshot.LogBytes }),
	gauge("results_on_disk", "Completed records that are in result files and not in memory.", func(s *command.Stats) int64 { return s.Snapshot.Results.Records }),
	gauge("result_files_bytes", "Size of the result files.", func(s *command.Stats) int64 { return s.Snapshot.Results.FileBytes }),
	gauge("result_files_damaged", "Result files that are missing or were found damaged.", func(s *command.Stats) int64 { return s.Snapshot.Results.DamagedFiles }),
	counter("result_files_checked", "Result files that the background check has read.", func(s *command.Stats) int64 { return s.Snapshot.Results.CheckedFiles }),
	gauge("purge_failed", "1 if the last purge has failed.", func(s *command.Stats) int64 { return truth(s.Snapshot.PurgeFailed) }),
	gauge("purged_up_to_seconds", "Unix time. No file has data that was erased, deleted or has expired before it. 0: not known.", func(s *command.Stats) int64 { return s.Snapshot.PurgedUpToMilli / 1000 }),
	counter("result_reads", "Records that were read from result files.", func(s *command.Stats) int64 { return s.Snapshot.Results.Reads }),
	counter("result_read_errors", "Records that could not be read from result files.", func(s *command.Stats) int64 { return s.Snapshot.Results.ReadErrors }),
	gauge("audit_failing", "1 while the audit file cannot be written.", func(s *command.Stats) int64 { return truth(s.Audit.Enabled && !s.Audit.OK) }),
	gauge("audit_lag_bytes", "Part of the log whose lines are not in the audit file yet.", func(s *command.Stats) int64 { return s.Audit.LagBytes }),
)

// ofNodes are the metrics of a node of a cluster. They do not exist for a standalone server.
var ofNodes = []single{
	gauge("cluster_leads", "1 if this node leads.", func(s *command.Stats) int64 { return truth(s.Cluster.Leads()) }),
	gauge("cluster_disk_slow", "1 if another node syncs much faster than this one.", func(s *command.Stats) int64 { return truth(s.Cluster.SlowDisk) }),
	gauge("cluster_votes_missing", "Members that should vote, but have not caught up yet.", func(s *command.Stats) int64 { return int64(s.Cluster.MissingVotes) }),
	gauge("cluster_voters", "Members that vote.", func(s *command.Stats) (voters int64) {
		for _, n := range s.Cluster.Nodes {
			voters += truth(n.Voter)
		}
		return voters
	}),
	gauge("cluster_term", "Grows with each change of the leader.", func(s *command.Stats) int64 { return int64(s.Cluster.Term) }),
	gauge("cluster_leader_silent_seconds", "Time since this node has heard the leader. 0 on the leader, negative if none was heard yet.", func(s *command.Stats) float64 {
		return float64(s.Cluster.HeardMilli) / 1e3
	}),
	gauge("cluster_commit_seconds", "Average duration of the latest commits, until a majority of the nodes has them. 0 if this node does not lead.", func(s *command.Stats) float64 {
		return float64(s.Cluster.CommitMicro) / 1e6
	}),
	gauge("cluster_different_settings", "Settings for which another node has another value. The log and INFO name them.", func(s *command.Stats) int64 {
		return int64(len(s.Cluster.DifferentSettings))
	}),
	counter("cluster_snapshots_sent", "Snapshots that other nodes fetched from this one.", func(s *command.Stats) int64 { return s.Cluster.SnapshotsSent }),
}

// ofGroups are the metrics of a node whose group has a map of slots.
var ofGroups = []single{
	gauge("cluster_groups", "Groups of the cluster.", func(s *command.Stats) int64 { return s.Groups.Groups }),
	gauge("cluster_groups_silent", "Groups that do not answer the leader of this one.", func(s *command.Stats) int64 { return s.Groups.Silent }),
	gauge("cluster_slots_held", "Slots of this group.", func(s *command.Stats) int64 { return s.Groups.HeldSlots }),
	gauge("cluster_slots_unserved", "Slots that no group serves, as far as this node knows.", func(s *command.Stats) int64 { return s.Groups.UnservedSlots }),
	gauge("cluster_slots_moving", "Slots that are on their way from or to this group.", func(s *command.Stats) int64 { return s.Groups.MovingSlots }),
	gauge("cluster_leftover_keys", "Hidden keys in slots that this group neither holds nor imports.", func(s *command.Stats) int64 { return s.Groups.Leftovers }),
}

// named returns a metric for each counter that has a name in INFO.
func named() []single {
	var counters []single
	for id, name := range command.CounterNames {
		if name != "" {
			short := strings.TrimSuffix(strings.TrimPrefix(name, "total_"), "_count")
			counters = append(counters, counter(short, "Field "+name+" of INFO.", func(s *command.Stats) int64 { return s.Counters[id] }))
		}
	}
	return counters
}

// Metrics with labels.
var (
	infoDesc     = describe("info", "Always 1. The labels describe the server.", "version", "backend", "appendfsync", "maxmemory_policy")
	runDesc      = describe("run_info", "Always 1. The label is the run_id of INFO, by which a gateway's metrics name this process.", "run_id")
	expiryDesc   = describe("certificate_expiry_timestamp_seconds", "When tls-cert-file expires, or one of its issuers if that is sooner.")
	lifetimeDesc = describe("certificate_lifetime_seconds", "For how long that certificate was issued.")
	alarmDesc    = describe("alarm", "1 while the server refuses writes for this reason.", "name")
	keysDesc     = describe("keys", "Keys in each database.", "db")
	errorsDesc   = describe("errors_total", "Error replies by their first word.", "code")
	callsDesc    = describe("command_calls_total", "Calls of each command.", "command")
	failedDesc   = describe("command_failed_total", "Calls that ended with an error.", "command")
	rejectedDesc = describe("command_rejected_total", "Requests that were refused before they ran.", "command")
	upDesc       = describe("cluster_node_up", "1 if this node answers the leader. Only the leader has this.", "node")
	behindDesc   = describe("cluster_node_behind_records", "Records that this node lacks. Only the leader has this.", "node")
	diskDesc     = describe("disk_free_bytes", "Free space on the disk of the data directory.")
	backupDesc   = describe("backup_age_seconds", "Time since the last successful hapax server backup began, or how far --follow is behind. Missing before the first one.")
	followDesc   = describe("backup_continuous", "1 if the last backup was made with --follow, even if that has stopped since. Without backup_age_seconds, --follow has never succeeded.")
	durationDesc = describe("command_duration_seconds", "Durations of the calls that were timed. Under load, this is one in 16 of short commands.", "command")
)

// refusals are the codes of errors that need an operator. Their counters exist from the start, because
// Prometheus sees no increase in a series that begins with 1.
var refusals = []string{"OOM", "MISCONF", "NOREPLICAS", "CLUSTERDOWN"}

// Describe sends nothing. So the library checks the metrics at each scrape, not at the start.
func (c collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(to chan<- prometheus.Metric) {
	s := c.source.Report()
	each := func(metrics []single) {
		for _, m := range metrics {
			to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(s))
		}
	}
	each(singles)
	labeled := func(desc *prometheus.Desc, kind prometheus.ValueType, n int64, labels ...string) {
		for i := range labels {
			labels[i] = label(labels[i])
		}
		to <- prometheus.MustNewConstMetric(desc, kind, float64(n), labels...)
	}
	labeled(infoDesc, prometheus.GaugeValue, 1, s.Process.Version, s.Transport.Backend, s.Log.FsyncPolicy, s.Memory.Policy)
	labeled(runDesc, prometheus.GaugeValue, 1, s.Process.RunID)
	if certificate := c.expiring(); certificate != nil {
		labeled(expiryDesc, prometheus.GaugeValue, certificate.NotAfter.Unix())
		labeled(lifetimeDesc, prometheus.GaugeValue, certificate.NotAfter.Unix()-certificate.NotBefore.Unix())
	}
	if s.Log.DiskFreeBytes != nil {
		free, err := s.Log.DiskFreeBytes()
		if err == nil {
			labeled(diskDesc, prometheus.GaugeValue, free)
		}
	}
	last := s.LastBackup()
	if last.UpToMilli != 0 {
		labeled(backupDesc, prometheus.GaugeValue, last.AgeSec(s.T))
	}
	if last.Expected {
		labeled(followDesc, prometheus.GaugeValue, truth(last.Continuous))
	}
	for _, a := range alarm.All {
		labeled(alarmDesc, prometheus.GaugeValue, truth(s.Alarms.Has(a.Alarm)), a.Name)
	}
	for _, db := range s.Store.Keyspace {
		labeled(keysDesc, prometheus.GaugeValue, db.Keys, strconv.Itoa(db.DB))
	}
	for code, n := range s.Traffic.Errors {
		labeled(errorsDesc, prometheus.CounterValue, n, code)
	}
	for _, code := range refusals {
		if _, seen := s.Traffic.Errors[code]; !seen {
			labeled(errorsDesc, prometheus.CounterValue, 0, code)
		}
	}
	if s.Cluster != nil {
		each(ofNodes)
	}
	if s.Groups != nil {
		each(ofGroups)
	}
	if s.Cluster != nil && s.Cluster.Leads() {
		for _, n := range s.Cluster.Nodes {
			name := net.JoinHostPort(n.Host, strconv.Itoa(n.Port))
			labeled(upDesc, prometheus.GaugeValue, truth(n.Up), name)
			labeled(behindDesc, prometheus.GaugeValue, n.Behind(s.Log.LastLSN), name)
		}
	}
	for _, cmd := range s.Traffic.Commands {
		labeled(callsDesc, prometheus.CounterValue, cmd.Calls, cmd.Name)
		labeled(failedDesc, prometheus.CounterValue, cmd.Failed, cmd.Name)
		labeled(rejectedDesc, prometheus.CounterValue, cmd.Rejected, cmd.Name)
		to <- durations(&cmd)
	}
}

// label returns text as a label's value, which must be UTF-8. Different texts stay different, because
// two metrics must not have the same labels.
func label(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// durations returns the histogram of a command. Every second bucket is enough for a graph, and halves
// what Prometheus has to store.
func durations(cmd *command.CommandStat) prometheus.Metric {
	all := cmd.Durations.Buckets()
	buckets := make(map[float64]uint64, len(all)/2+1)
	for i := 0; i < len(all); i += 2 {
		buckets[float64(all[i].EndNano)/1e9] = uint64(all[i].Count)
	}
	total := uint64(all[len(all)-1].Count)
	return prometheus.MustNewConstHistogram(durationDesc, total, float64(cmd.TimedNano)/1e9, buckets, label(cmd.Name))
}
