package admin

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
)

func infoServer(w *infoWriter, s *command.Stats) {
	w.str("redis_version", command.RedisVersion)
	w.str("redis_git_sha1", orDefault(s.GitSHA, "00000000"))
	w.num("redis_git_dirty", 0)
	w.str("redis_build_id", s.BuildID)
	mode := "standalone"
	if s.Slots {
		mode = "cluster"
	} else if w.asSentinel {
		mode = "sentinel"
	}
	w.str("redis_mode", mode)
	w.str("hapax_version", s.Version)
	w.str("os", s.OS+" "+s.Arch)
	w.num("arch_bits", strconv.IntSize)
	w.str("monotonic_clock", "go runtime")
	w.str("multiplexing_api", s.Backend)
	w.str("go_version", s.GoVersion)
	w.num("process_id", int64(s.PID))
	w.str("process_supervised", "no")
	w.str("run_id", s.RunID)
	w.num("tcp_port", int64(s.TCPPort))
	w.num("server_time_usec", s.ServerTimeMicro)
	w.num("uptime_in_seconds", s.UptimeSec)
	w.num("uptime_in_days", s.UptimeSec/(24*3600))
	w.num("hz", int64(s.Hz))
	w.num("configured_hz", int64(s.Hz))
	w.num("lru_clock", s.ServerTimeMicro/1e6&(1<<24-1))
	w.str("executable", s.Executable)
	w.str("config_file", s.ConfigFile)
	w.flag("io_threads_active", s.IOLoops > 1)
}

func infoClients(w *infoWriter, s *command.Stats) {
	w.num("connected_clients", s.Clients)
	w.num("cluster_connections", 0)
	w.num("maxclients", s.MaxClients)
	w.num("client_recent_max_input_buffer", s.MaxInput)
	w.num("client_recent_max_output_buffer", s.MaxOutput)
	w.num("blocked_clients", s.BlockedClients)
	w.num("clients_in_timeout_table", s.TimedClients)
	w.num("tracking_clients", s.Tracking.Clients)
	w.num("total_watched_keys", s.WatchedKeys)
	w.num("total_blocking_keys", s.BlockingKeys)
	w.num("total_blocking_keys_on_nokey", 0)
}

// infoMemory writes the section memory. used_memory is what maxmemory limits: entries,
// index and directories. used_memory_rss also contains the Go runtime and the connections.
func infoMemory(w *infoWriter, s *command.Stats) {
	w.bytes("used_memory", s.UsedMemory)
	w.bytes("used_memory_rss", s.RSS)
	w.bytes("used_memory_peak", s.UsedPeak)
	w.percent("used_memory_peak_perc", s.UsedMemory, s.UsedPeak)
	w.num("used_memory_overhead", s.Overhead)
	w.num("used_memory_startup", 0)
	w.num("used_memory_dataset", s.Dataset)
	w.percent("used_memory_dataset_perc", s.Dataset, s.UsedMemory)
	w.num("allocator_allocated", s.UsedMemory)
	w.num("allocator_active", s.MappedBytes)
	w.num("allocator_resident", s.RSS)
	w.bytes("total_system_memory", s.TotalSystem)
	w.bytes("used_memory_lua", 0)
	w.num("used_memory_scripts_eval", s.ScriptBytes)
	w.num("number_of_cached_scripts", s.Scripts)
	w.zeros("used_memory_vm_eval")
	w.num("number_of_functions", s.Libraries.Functions)
	w.num("number_of_libraries", s.Libraries.Libraries)
	w.num("used_memory_vm_functions", s.LibraryBytes)
	w.bytes("used_memory_vm_total", s.LibraryBytes)
	w.num("used_memory_functions", s.Libraries.CodeBytes)
	w.bytes("used_memory_scripts", s.ScriptBytes+s.Libraries.CodeBytes)
	w.bytes("maxmemory", s.MaxMemory)
	w.str("maxmemory_policy", s.MaxMemoryPolicy)
	w.float("allocator_frag_ratio", ratio(s.MappedBytes, s.UsedMemory), 2)
	w.num("allocator_frag_bytes", s.MappedBytes-s.UsedMemory)
	w.float("allocator_rss_ratio", ratio(s.RSS, s.MappedBytes), 2)
	w.num("allocator_rss_bytes", s.RSS-s.MappedBytes)
	w.float("rss_overhead_ratio", 1, 2)
	w.num("rss_overhead_bytes", 0)
	w.float("mem_fragmentation_ratio", ratio(s.RSS, s.UsedMemory), 2)
	w.num("mem_fragmentation_bytes", s.RSS-s.UsedMemory)
	w.zeros("mem_not_counted_for_evict", "mem_replication_backlog", "mem_total_replication_buffers", "mem_clients_slaves")
	w.num("mem_clients_normal", s.ClientsNormal)
	w.num("mem_cluster_links", 0)
	w.num("mem_aof_buffer", s.LogBuffer)
	w.str("mem_allocator", "hapax")
	w.num("active_defrag_running", s.Compaction.Share)
	w.zeros("lazyfree_pending_objects", "lazyfreed_objects")
}

func infoStats(w *infoWriter, s *command.Stats) {
	w.count(s, command.Connections)
	w.count(s, command.CommandCalls)
	w.num("instantaneous_ops_per_sec", s.OpsPerSec)
	w.count(s, command.NetIn)
	w.count(s, command.NetOut)
	w.zeros("total_net_repl_input_bytes", "total_net_repl_output_bytes")
	w.float("instantaneous_input_kbps", s.InKbps, 2)
	w.float("instantaneous_output_kbps", s.OutKbps, 2)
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
	w.zeros("total_eviction_exceeded_time", "current_eviction_exceeded_time")
	w.count(s, command.KeyHits)
	w.count(s, command.KeyMisses)
	w.num("pubsub_channels", s.Channels)
	w.num("pubsub_patterns", s.Patterns)
	w.num("pubsubshard_channels", s.ShardChannels)
	w.zeros("latest_fork_usec", "total_forks", "migrate_cached_sockets", "slave_expires_tracked_keys")
	w.num("active_defrag_hits", s.Compaction.Moved)
	w.num("active_defrag_misses", s.Compaction.Stayed)
	w.num("active_defrag_key_hits", s.Compaction.KeysMoved)
	w.num("active_defrag_key_misses", s.Compaction.KeysPassed)
	w.num("total_active_defrag_time", s.Compaction.TotalMilli)
	w.num("current_active_defrag_time", s.Compaction.RoundMilli)
	w.num("tracking_total_keys", s.Tracking.Keys)
	w.num("tracking_total_items", s.Tracking.Items)
	w.num("tracking_total_prefixes", s.Tracking.Prefixes)
	w.num("unexpected_error_replies", 0)
	w.count(s, command.ErrorReplies)
	w.count(s, command.SocketReads)
	w.count(s, command.SocketWrites)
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
	sys, user := float64(s.CPUSysMicro)/1e6, float64(s.CPUUserMicro)/1e6
	w.float("used_cpu_sys", sys, 6)
	w.float("used_cpu_user", user, 6)
	w.float("used_cpu_sys_children", 0, 6)
	w.float("used_cpu_user_children", 0, 6)
}

func infoCommandStats(w *infoWriter, s *command.Stats) {
	byName := slices.SortedFunc(slices.Values(s.CommandStats), func(a, b command.CommandStat) int {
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
	for _, c := range s.CommandStats {
		if c.Durations.Count() == 0 {
			continue
		}
		var values []string
		for p := range strings.FieldsSeq(s.Percentiles) {
			percent, _ := strconv.ParseFloat(p, 64) // CONFIG has checked it
			values = append(values, "p"+p+"="+strconv.FormatFloat(float64(c.Durations.Percentile(percent))/1000, 'f', 3, 64))
		}
		w.str("latency_percentiles_usec_"+c.Name, strings.Join(values, ","))
	}
}

func infoErrorStats(w *infoWriter, s *command.Stats) {
	for _, code := range slices.Sorted(maps.Keys(s.ErrorStats)) {
		w.str("errorstat_"+code, "count="+strconv.FormatInt(s.ErrorStats[code], 10))
	}
}

func infoKeyspace(w *infoWriter, s *command.Stats) {
	for _, db := range s.Keyspace {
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
	w.str("hapax_version", s.Version)
	w.str("backend", s.Backend)
	w.num("io_loops", int64(s.IOLoops))
	w.flag("io_uring", s.URing)
	w.num("shards", int64(s.Shards))
	w.num("databases", int64(s.Databases))
	infoLog(w, s)
	infoSnapshot(w, s)
	infoAudit(w, s)
	infoNode(w, s)
	w.num("clock_t_msec", s.T)
	w.num("clock_offset_msec", s.ClockOffsetMilli)
	w.num("memory_entry_bytes", s.EntryBytes)
	w.num("memory_index_bytes", s.IndexBytes)
	w.num("memory_record_bytes", s.RecordBytes)
	w.num("records", s.Records)
	w.num("idem_oldest_pending_msec", s.OldestIdemMilli)
	w.num("dedup_oldest_claimed_msec", s.OldestDedupMilli)
	w.num("memory_mapped_bytes", s.MappedBytes)
	w.num("memory_go_heap_bytes", s.GoHeap)
	w.num("memory_request_buffers_bytes", s.RequestBuffers)
	w.num("memory_lent_orphan_bytes", s.LentOrphanBytes)
	w.num("lent_values", s.LentValues)
	w.num("go_gc_cycles", s.GCCycles)
	w.num("go_gc_cpu_usec", s.GCMicro)
	w.percent("go_gc_cpu_perc", s.GCMicro, s.CPUUserMicro+s.CPUSysMicro)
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
	w.flag("log_enabled", s.AOFEnabled)
	w.str("log_fsync", s.FsyncPolicy)
	w.num("log_last_lsn", int64(s.LastLSN))
	w.num("log_durable_lsn", int64(s.DurableLSN))
	w.num("log_synced_lsn", int64(s.SyncedLSN))
	w.num("log_size_bytes", s.LogSize)
	w.num("log_segments", s.Segments)
	w.num("log_frames", s.Frames)
	w.num("log_syncs", s.Syncs)
	w.num("log_synced_records", s.SyncedRecords)
	w.num("log_sync_usec", s.SyncLatencyMicro)
	w.num("log_last_sync_usec", s.LastSyncMicro)
	w.str("log_sync_place", s.SyncPlace)
	w.flag("log_direct_io", s.LogDirect)
	w.num("parked_clients", s.ParkedClients)
	w.count(s, command.GroupCommits)
	w.count(s, command.GroupedReplies)
}

func orDefault(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}
