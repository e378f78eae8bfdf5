package admin

import (
	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// infoPersistence writes the fields of Redis. A snapshot of Hapax does two jobs: it is what
// Redis calls an RDB file, and it shortens the log. A snapshot started by SAVE, BGSAVE or a
// save rule is shown in the rdb_ fields. One started by BGREWRITEAOF or by the growth of
// the log is shown in the aof_rewrite_ fields. The newest snapshot is the base of the log.
func infoPersistence(w *infoWriter, s *command.Stats) {
	n := &s.Snapshot
	w.flag("loading", s.Load.Running)
	w.zeros("async_loading", "current_cow_peak", "current_cow_size", "current_cow_size_age")
	w.float("current_fork_perc", 100*ratio(n.KeysDone, n.KeysTotal), 2)
	w.num("current_save_keys_processed", n.KeysDone)
	w.num("current_save_keys_total", n.KeysTotal)
	saving := n.Running == cause.Save || n.Running == cause.BgSave
	w.num("rdb_changes_since_last_save", n.Changes)
	w.flag("rdb_bgsave_in_progress", saving)
	w.num("rdb_last_save_time", n.LastSaveMilli/1000)
	w.str("rdb_last_bgsave_status", okOr("err", n.LastOK))
	w.num("rdb_last_bgsave_time_sec", seconds(n.LastTookMilli, n.LastTookMilli >= 0))
	w.num("rdb_current_bgsave_time_sec", seconds(n.RunningMilli, saving))
	w.num("rdb_saves", n.Started-n.Rewrites)
	w.zeros("rdb_last_cow_size", "rdb_last_load_keys_expired")
	w.num("rdb_last_load_keys_loaded", n.LoadedKeys)
	w.flag("aof_enabled", s.Log.Enabled)
	rewriting := n.Running == cause.Rewrite
	w.flag("aof_rewrite_in_progress", rewriting)
	w.flag("aof_rewrite_scheduled", n.RewriteScheduled)
	w.num("aof_last_rewrite_time_sec", seconds(n.LastTookMilli, n.LastTookMilli >= 0))
	w.num("aof_current_rewrite_time_sec", seconds(n.RunningMilli, rewriting))
	w.str("aof_last_bgrewrite_status", okOr("err", n.LastOK))
	w.num("aof_rewrites", n.Rewrites)
	w.num("aof_rewrites_consecutive_failures", n.Failures)
	// A failed write ends the server (I8), so it never shows up here. err means that the
	// log refuses writes because the disk has no space.
	w.str("aof_last_write_status", okOr("err", !s.Alarms.Has(alarm.DiskFull)))
	w.zeros("aof_last_cow_size", "module_fork_in_progress", "module_fork_last_cow_size")
	if s.Log.Enabled {
		w.num("aof_current_size", n.LastBytes+n.LogBytes)
		w.num("aof_base_size", n.LastBytes)
		w.num("aof_pending_rewrite", 0)
		w.num("aof_buffer_length", s.Log.BufferBytes)
		w.zeros("aof_pending_bio_fsync", "aof_delayed_fsync")
	}
	if s.Load.Running {
		infoLoading(w, s)
	}
}

// okOr returns "ok", or the other status if ok is false.
func okOr(otherwise string, ok bool) string {
	if ok {
		return "ok"
	}
	return otherwise
}

// seconds converts a duration. It returns -1 if there is none.
func seconds(milli int64, there bool) int64 {
	if !there {
		return -1
	}
	return milli / 1000
}

// infoLoading estimates the remaining time from the bytes loaded so far.
func infoLoading(w *infoWriter, s *command.Stats) {
	elapsedSec := max(s.T-s.Load.StartMilli, 0) / 1000
	etaSec := int64(1)
	if s.Load.DoneBytes > 0 {
		etaSec = int64(float64(elapsedSec) * ratio(s.Load.TotalBytes-s.Load.DoneBytes, s.Load.DoneBytes))
	}
	w.num("loading_start_time", s.Load.StartMilli/1000)
	w.num("loading_total_bytes", s.Load.TotalBytes)
	w.num("loading_rdb_used_mem", 0)
	w.num("loading_loaded_bytes", s.Load.DoneBytes)
	w.float("loading_loaded_perc", 100*ratio(s.Load.DoneBytes, s.Load.TotalBytes), 2)
	w.num("loading_eta_seconds", etaSec)
}

// infoSnapshot writes the lines about snapshots in the section hapax.
func infoSnapshot(w *infoWriter, s *command.Stats) {
	n := &s.Snapshot
	w.num("snapshots_started", n.Started)
	w.num("snapshot_failures", n.Failures)
	w.num("snapshot_last_bytes", n.LastBytes)
	w.num("snapshot_last_keys", n.LastKeys)
	w.num("snapshot_last_msec", n.LastTookMilli)
	w.num("snapshot_max_pause_usec", n.MaxPauseMicro)
	w.num("log_bytes_since_snapshot", n.LogBytes)
	w.num("log_reserve_bytes", s.Log.ReserveBytes)
	if ask := s.Log.DiskFreeBytes; ask != nil {
		if free, err := ask(); err == nil {
			w.num("disk_free_bytes", free)
		}
	}
	last := s.LastBackup()
	if last.UpToMilli != 0 {
		w.num("backup_age_sec", last.AgeSec(s.T))
	}
	if last.Expected {
		w.flag("backup_continuous", last.Continuous)
	}
	if n.Restored.Recent(s.T) {
		w.num("restored_up_to_msec", n.Restored.UpToMilli)
	}
	w.flag("quarantined", s.Store.Quarantined)
	w.num("results_on_disk", n.Results.Records)
	w.num("results_on_disk_bytes", n.Results.RecordBytes)
	w.flag("results_moving", n.Results.Moving)
	w.num("result_files", n.Results.Files)
	w.num("result_files_bytes", n.Results.FileBytes)
	w.num("result_files_damaged", n.Results.DamagedFiles)
	w.num("result_reads", n.Results.Reads)
	w.num("result_read_errors", n.Results.ReadErrors)
	w.num("result_files_checked", n.Results.CheckedFiles)
	w.flag("purge_in_progress", n.Purging)
	w.str("purge_last_status", okOr("err", !n.PurgeFailed))
	w.num("purged_up_to_msec", n.PurgedUpToMilli)
}
