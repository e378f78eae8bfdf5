package admin

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
)

func infoServer(w *infoWriter, s *command.Stats) {
	w.str("redis_version", s.RedisVersion.String())
	w.str("redis_git_sha1", orDefault(s.Process.GitSHA, "00000000"))
	w.num("redis_git_dirty", 0)
	w.str("redis_build_id", s.Process.BuildID)
	mode := "standalone"
	if s.Slots {
		mode = "cluster"
	} else if w.asSentinel {
		mode = "sentinel"
	}
	w.str("redis_mode", mode)
	w.str("hapax_version", s.Process.Version)
	w.str("os", s.Process.OS+" "+s.Process.Arch)
	w.num("arch_bits", strconv.IntSize)
	w.str("monotonic_clock", "go runtime")
	w.str("multiplexing_api", s.Transport.Backend)
	w.str("go_version", s.Process.GoVersion)
	w.num("process_id", int64(s.Process.PID))
	w.str("process_supervised", "no")
	w.str("run_id", s.Process.RunID)
	w.num("tcp_port", int64(s.Transport.TCPPort))
	w.num("server_time_usec", s.Process.ServerTimeMicro)
	w.num("uptime_in_seconds", s.Process.UptimeSec)
	w.num("uptime_in_days", s.Process.UptimeSec/(24*3600))
	w.num("hz", int64(s.Process.Hz))
	w.num("configured_hz", int64(s.Process.Hz))
	w.num("lru_clock", s.Process.ServerTimeMicro/1e6&(1<<24-1))
	w.str("executable", s.Process.Executable)
	w.str("config_file", s.Process.ConfigFile)
	w.flag("io_threads_active", s.Transport.IOLoops > 1)
}

func infoClients(w *infoWriter, s *command.Stats) {
	w.num("connected_clients", s.Clients.Connected)
	w.num("cluster_connections", 0)
	w.num("maxclients", s.Clients.Max)
	w.num("client_recent_max_input_buffer", s.Clients.PeakInputBytes)
	w.num("client_recent_max_output_buffer", s.Clients.PeakOutputBytes)
	w.num("blocked_clients", s.Clients.Blocked)
	w.num("clients_in_timeout_table", s.Clients.Timed)
	w.num("tracking_clients", s.Clients.Tracking.Clients)
	w.num("pubsub_clients", s.Clients.Subscribed)
	w.num("watching_clients", s.Clients.Watching)
	w.num("total_watched_keys", s.Clients.WatchedKeys)
	w.num("total_blocking_keys", s.Clients.BlockingKeys)
	w.num("total_blocking_keys_on_nokey", 0)
}

// infoMemory writes the section memory. used_memory is what maxmemory limits: entries,
// index and directories. used_memory_rss also contains the Go runtime and the connections.
func infoMemory(w *infoWriter, s *command.Stats) {
	w.bytes("used_memory", s.Memory.UsedBytes)
	w.bytes("used_memory_rss", s.Process.ResidentBytes)
	w.bytes("used_memory_peak", s.Memory.PeakBytes)
	w.percent("used_memory_peak_perc", s.Memory.UsedBytes, s.Memory.PeakBytes)
	w.num("used_memory_overhead", s.Memory.OverheadBytes)
	w.num("used_memory_startup", 0)
	w.num("used_memory_dataset", s.Memory.DatasetBytes)
	w.percent("used_memory_dataset_perc", s.Memory.DatasetBytes, s.Memory.UsedBytes)
	w.num("allocator_allocated", s.Memory.UsedBytes)
	w.num("allocator_active", s.Memory.MappedBytes)
	w.num("allocator_resident", s.Process.ResidentBytes)
	w.num("allocator_muzzy", 0)
	w.bytes("total_system_memory", s.Process.SystemBytes)
	w.bytes("used_memory_lua", 0)
	w.num("used_memory_scripts_eval", s.Scripts.TextBytes)
	w.num("number_of_cached_scripts", s.Scripts.Count)
	w.zeros("used_memory_vm_eval")
	w.num("number_of_functions", s.Scripts.Libraries.Functions)
	w.num("number_of_libraries", s.Scripts.Libraries.Libraries)
	w.num("used_memory_vm_functions", s.Scripts.LibraryBytes)
	w.bytes("used_memory_vm_total", s.Scripts.LibraryBytes)
	w.num("used_memory_functions", s.Scripts.Libraries.CodeBytes)
	w.bytes("used_memory_scripts", s.Scripts.TextBytes+s.Scripts.Libraries.CodeBytes)
	w.bytes("maxmemory", s.Memory.MaxBytes)
	w.str("maxmemory_policy", s.Memory.Policy)
	w.flag("maxmemory_derived", s.Memory.MaxIsDerived)
	w.bytes("cgroup_memory_limit", s.Memory.ProcessLimitBytes)
	w.float("allocator_frag_ratio", ratio(s.Memory.MappedBytes, s.Memory.UsedBytes), 2)
	w.num("allocator_frag_bytes", s.Memory.MappedBytes-s.Memory.UsedBytes)
	w.float("allocator_rss_ratio", ratio(s.Process.ResidentBytes, s.Memory.MappedBytes), 2)
	w.num("allocator_rss_bytes", s.Process.ResidentBytes-s.Memory.MappedBytes)
	w.float("rss_overhead_ratio", 1, 2)
	w.num("rss_overhead_bytes", 0)
	w.float("mem_fragmentation_ratio", ratio(s.Process.ResidentBytes, s.Memory.UsedBytes), 2)
	w.num("mem_fragmentation_bytes", s.Process.ResidentBytes-s.Memory.UsedBytes)
	w.zeros("mem_not_counted_for_evict", "mem_replication_backlog", "mem_total_replication_buffers", "mem_clients_slaves")
	w.num("mem_clients_normal", s.Clients.MemoryBytes)
	w.num("mem_cluster_links", 0)
	w.num("mem_aof_buffer", s.Log.BufferBytes)
	w.str("mem_allocator", "hapax")
	w.num("mem_overhead_db_hashtable_rehashing", 0)
	w.num("active_defrag_running", s.Compaction.Share)
	w.zeros("lazyfree_pending_objects", "lazyfreed_objects")
}

func infoStats(w *infoWriter, s *command.Stats) {
	w.count(s, command.Connections)
	w.count(s, command.CommandCalls)
	w.num("instantaneous_ops_per_sec", s.Traffic.OpsPerSec)
	w.count(s, command.NetIn)
	w.count(s, command.NetOut)
	w.zeros("total_net_repl_input_bytes", "total_net_repl_output_bytes")
	w.float("instantaneous_input_kbps", s.Traffic.InKbps, 2)
	w.float("instantaneous_output_kbps", s.Traffic.OutKbps, 2)
	w.float("instantaneous_input_repl_kbps", 0, 2)
	w.float("instantaneous_output_repl_kbps", 0, 2)
	w.count(s, command.RejectedConnections)
	w.zeros("sync_full", "sync_partial_ok", "sync_partial_err")
	w.count(s, command.ExpiredKeys)
	w.count(s, command.ExpiredFields)
	w.float("expired_stale_perc", 0, 2)
	w.count(s, command.ExpireStops)
	w.num("expire_cycle_cpu_milliseconds", s.Counters[command.ExpireNano]/1e6)
	w.count(s, command.EvictedKeys)
	w.num("evicted_clients", 0)
	w.num("evicted_scripts", s.Scripts.Evicted)
	w.zeros("total_eviction_exceeded_time", "current_eviction_exceeded_time")
	w.count(s, command.KeyHits)
	w.count(s, command.KeyMisses)
	w.num("pubsub_channels", s.PubSub.Channels)
	w.num("pubsub_patterns", s.PubSub.Patterns)
	w.num("pubsubshard_channels", s.PubSub.ShardChannels)
	w.zeros("latest_fork_usec", "total_forks", "migrate_cached_sockets", "slave_expires_tracked_keys")
	w.num("active_defrag_hits", s.Compaction.Moved)
	w.num("active_defrag_misses", s.Compaction.Stayed)
	w.num("active_defrag_key_hits", s.Compaction.KeysMoved)
	w.num("active_defrag_key_misses", s.Compaction.KeysPassed)
	w.num("total_active_defrag_time", s.Compaction.TotalMilli)
	w.num("current_active_defrag_time", s.Compaction.RoundMilli)
	w.num("tracking_total_keys", s.Clients.Tracking.Keys)
	w.num("tracking_total_items", s.Clients.Tracking.Items)
	w.num("tracking_total_prefixes", s.Clients.Tracking.Prefixes)
	w.num("unexpected_error_replies", 0)
	w.count(s, command.ErrorReplies)
	w.count(s, command.SocketReads)
	w.count(s, command.SocketWrites)
	w.num("client_query_buffer_limit_disconnections", s.Counters[command.QueryLimitCloses])
	w.num("client_output_buffer_limit_disconnections", s.Counters[command.OutputLimitCloses])
	w.count(s, command.LoopRounds)
	w.count(s, command.AuthDenied)
	w.count(s, command.CommandsDenied)
	w.count(s, command.KeysDenied)
	w.count(s, command.ChannelsDenied)
	w.zeros("dump_payload_sanitizations",
		"io_threaded_reads_processed", "io_threaded_writes_processed", "reply_buffer_shrinks", "reply_buffer_expands",
		"eventloop_duration_sum", "eventloop_duration_cmd_sum",
		"instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_duration_usec")
}

func infoCPU(w *infoWriter, s *command.Stats) {
	sys, user := float64(s.Process.CPUSysMicro)/1e6, float64(s.Process.CPUUserMicro)/1e6
	w.float("used_cpu_sys", sys, 6)
	w.float("used_cpu_user", user, 6)
	w.float("used_cpu_sys_children", 0, 6)
	w.float("used_cpu_user_children", 0, 6)
}

func infoCommandStats(w *infoWriter, s *command.Stats) {
	byName := slices.SortedFunc(slices.Values(s.Traffic.Commands), func(a, b command.CommandStat) int {
		return strings.Compare(a.Name, b.Name)
	})
	for _, c := range byName {
		num := func(n int64) string { return strconv.FormatInt(n, 10) }
		w.str("cmdstat_"+c.Name, "calls="+num(c.Calls)+",usec="+num(c.Micro)+
			",usec_per_call="+strconv.FormatFloat(ratio(c.Micro, c.Calls), 'f', 2, 64)+
			",rejected_calls="+num(c.Rejected)+",failed_calls="+num(c.Failed))
	}
}

// infoLatencyStats writes the percentiles of the calls that were timed.
func infoLatencyStats(w *infoWriter, s *command.Stats) {
	for _, c := range s.Traffic.Commands {
		if c.Durations.Count() == 0 {
			continue
		}
		var values []string
		for p := range strings.FieldsSeq(s.Traffic.Percentiles) {
			percent, _ := strconv.ParseFloat(p, 64) // CONFIG has checked it
			values = append(values, "p"+p+"="+strconv.FormatFloat(float64(c.Durations.Percentile(percent))/1000, 'f', 3, 64))
		}
		w.str("latency_percentiles_usec_"+c.Name, strings.Join(values, ","))
	}
}

func infoErrorStats(w *infoWriter, s *command.Stats) {
	for _, code := range slices.Sorted(maps.Keys(s.Traffic.Errors)) {
		w.str("errorstat_"+code, "count="+strconv.FormatInt(s.Traffic.Errors[code], 10))
	}
}

func infoKeyspace(w *infoWriter, s *command.Stats) {
	for _, db := range s.Store.Keyspace {
		if db.Keys == 0 {
			continue
		}
		w.str("db"+strconv.Itoa(db.DB), "keys="+strconv.FormatInt(db.Keys, 10)+
			",expires="+strconv.FormatInt(db.Expires, 10)+",avg_ttl="+strconv.FormatInt(db.AvgTTLMilli, 10)+
			",subexpiry="+strconv.FormatInt(db.FieldExpires, 10))
	}
}

// infoHapax writes what only Hapax has: the log, the replies that wait for it, the clock,
// the parts of the memory, and the outcomes of IDEM, ONCE and LIMIT.
func infoHapax(w *infoWriter, s *command.Stats) {
	w.str("hapax_version", s.Process.Version)
	w.str("backend", s.Transport.Backend)
	w.num("io_loops", int64(s.Transport.IOLoops))
	w.flag("io_uring", s.Transport.URing)
	w.num("shards", int64(s.Store.Shards))
	w.num("databases", int64(s.Store.Databases))
	w.str("alarms", s.Alarms.String())
	infoLog(w, s)
	infoSnapshot(w, s)
	infoAudit(w, s)
	infoNode(w, s)
	w.num("clock_t_msec", s.T)
	w.num("clock_offset_msec", s.Process.ClockOffsetMilli)
	w.num("memory_entry_bytes", s.Memory.EntryBytes)
	w.num("memory_index_bytes", s.Memory.IndexBytes)
	w.num("memory_record_bytes", s.Records.Bytes)
	w.num("memory_kept_bytes", s.Fill.KeptBytes)
	w.num("memory_warning_percent", s.Fill.MemoryWarningPercent)
	if s.Fill.DiskKnown {
		w.num("disk_used_percent", s.Fill.DiskPercent)
	}
	w.num("disk_warning_percent", s.Fill.DiskWarningPercent)
	w.num("records", s.Records.Count)
	w.num("idem_oldest_pending_msec", s.Records.OldestIdemMilli)
	w.num("dedup_oldest_claimed_msec", s.Records.OldestDedupMilli)
	w.num("dedup_unknown_claims", s.Records.UnknownClaims)
	w.num("dedup_unknown_min_ttl_msec", s.Records.UnknownMinTTLMilli)
	w.num("memory_mapped_bytes", s.Memory.MappedBytes)
	w.num("memory_go_heap_bytes", s.Process.GoHeapBytes)
	w.num("memory_request_buffers_bytes", s.Clients.IdleBufferBytes)
	w.num("memory_lent_orphan_bytes", s.Memory.LentOrphanBytes)
	w.num("lent_values", s.Memory.LentValues)
	w.num("go_gc_cycles", s.Process.GCCycles)
	w.num("go_gc_cpu_usec", s.Process.GCMicro)
	w.percent("go_gc_cpu_perc", s.Process.GCMicro, s.Process.CPUUserMicro+s.Process.CPUSysMicro)
	for id := range command.Connections {
		w.count(s, id)
	}
}

func infoAudit(w *infoWriter, s *command.Stats) {
	a := &s.Audit
	w.flag("audit_enabled", a.Enabled)
	if !a.Enabled {
		return
	}
	w.str("audit_status", okOr("err", a.OK))
	w.num("audit_lsn", int64(a.LSN))
	w.num("audit_lag_bytes", a.LagBytes)
	w.num("audit_lines", a.Lines)
	w.num("audit_missing", a.Missing)
	w.num("audit_failures", a.Failures)
}

func infoLog(w *infoWriter, s *command.Stats) {
	w.flag("log_enabled", s.Log.Enabled)
	w.str("log_fsync", s.Log.FsyncPolicy)
	w.num("log_last_lsn", int64(s.Log.LastLSN))
	w.num("log_durable_lsn", int64(s.Log.DurableLSN))
	w.num("log_synced_lsn", int64(s.Log.SyncedLSN))
	w.num("log_size_bytes", s.Log.SizeBytes)
	w.num("log_segments", s.Log.Segments)
	w.num("log_frames", s.Log.Frames)
	w.num("log_syncs", s.Log.Syncs)
	w.num("log_synced_records", s.Log.SyncedRecords)
	w.num("log_sync_usec", s.Log.SyncLatencyMicro)
	w.num("log_last_sync_usec", s.Log.LastSyncMicro)
	w.str("log_sync_place", s.Transport.SyncPlace)
	w.flag("log_direct_io", s.Log.Direct)
	w.num("parked_clients", s.Transport.ParkedClients)
	w.count(s, command.GroupCommits)
	w.count(s, command.GroupedReplies)
	w.count(s, command.AckRounds)
}

func orDefault(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}
