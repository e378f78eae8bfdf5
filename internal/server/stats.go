package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Stats collects the values for INFO. It does not block other goroutines: every value is an
// atomic or is copied under a lock for a moment.
func (a around) Stats(nowMilli int64) *command.Stats {
	s, st := a.Server, &command.Stats{T: nowMilli}
	s.instance.AddStats(st)
	t, m := s.instance.Tunables(), s.eng.Store.Memory()
	st.Process = s.processStats(nowMilli, t, m.MappedBytes)
	st.Transport = s.transportStats()
	st.Store = s.storeStats()
	st.Store.Quarantined = s.eng.Store.Quarantined()
	st.Memory = s.memoryStats(t, &m)
	st.Fill = s.fillStats(t)
	st.Records = s.recordStats(nowMilli, &m)
	s.compactor.addStats(&st.Compaction)
	st.Load = command.LoadStats{Running: s.eng.Loading(), StartMilli: s.startMilli}
	st.Load.DoneBytes, st.Load.TotalBytes = s.eng.Progress()
	st.Log = s.logStats(t) // after the store: the reply waits for LastLSN, which must cover what was counted
	s.snaps.addStats(&st.Snapshot)
	st.Snapshot.LastBackup, st.Snapshot.Restored = s.opts.LastBackup, s.opts.Restored
	st.Audit, st.Alarms = s.auditStats(), s.Alarms()
	return st
}

// The metrics of the Go runtime that INFO shows: the size of all objects on the heap,
// and the number and processor time of garbage collections. The time is updated at the
// end of a collection.
const (
	heapMetric     = "/memory/classes/heap/objects:bytes"
	gcCyclesMetric = "/gc/cycles/total:gc-cycles"
	gcCPUMetric    = "/cpu/classes/gc/total:cpu-seconds"
)

func (s *Server) processStats(nowMilli int64, t *session.Tunables, mappedBytes int64) command.ProcessStats {
	sample := []metrics.Sample{{Name: heapMetric}, {Name: gcCyclesMetric}, {Name: gcCPUMetric}}
	metrics.Read(sample)
	p := command.ProcessStats{
		Version: s.opts.Version, ConfigFile: s.opts.ConfigFile, RunID: s.runID,
		OS: runtime.GOOS, Arch: runtime.GOARCH, GoVersion: runtime.Version(),
		PID: os.Getpid(), Hz: t.Hz,
		StartMilli: s.startMilli, UptimeSec: max(nowMilli-s.startMilli, 0) / 1000,
		ServerTimeMicro: nowMilli * 1000, ClockOffsetMilli: s.eng.Clock.OffsetMilli(),
		GCCycles: int64(sample[1].Value.Uint64()), GCMicro: int64(sample[2].Value.Float64() * 1e6),
		GoHeapBytes: int64(sample[0].Value.Uint64()), ResidentBytes: residentBytes(), SystemBytes: systemBytes(),
	}
	p.GitSHA, p.BuildID = gitRevision(), p.Version
	p.Executable, _ = os.Executable()
	p.CPUUserMicro, p.CPUSysMicro = cpuMicro()
	if p.ResidentBytes == 0 {
		p.ResidentBytes = mappedBytes + p.GoHeapBytes
	}
	return p
}

// gitRevision returns the commit that the binary was built from, if known.
func gitRevision() (revision string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, kv := range info.Settings {
		if kv.Key == "vcs.revision" {
			revision = kv.Value
		}
	}
	return revision
}

func (s *Server) transportStats() command.TransportStats {
	st := command.TransportStats{TCPPort: s.tcpPort(), IOLoops: s.opts.IOLoops, Backend: "memory"}
	if t := s.transport.Load(); t != nil {
		st.Backend, st.URing = (*t).Name(), (*t).Batched()
		st.SyncPlace, st.ParkedClients = (*t).SyncPlace(), (*t).Parked()
	}
	return st
}

func (s *Server) storeStats() command.StoreStats {
	st := command.StoreStats{Databases: s.eng.Store.Databases(), Shards: s.eng.Store.Shards()}
	for db := range st.Databases {
		if d := s.eng.Store.DBStats(db); d.Keys > 0 {
			st.Keyspace = append(st.Keyspace, command.KeyspaceStat{
				DB: db, Keys: d.Keys, Expires: d.Expires, FieldExpires: d.FieldExpires, AvgTTLMilli: d.AvgTTLMilli,
			})
		}
	}
	return st
}

func (s *Server) memoryStats(t *session.Tunables, m *shard.Memory) command.MemoryStats {
	lent := s.eng.Store.Lent()
	return command.MemoryStats{
		UsedBytes: m.UsedBytes, PeakBytes: m.PeakBytes, MappedBytes: m.MappedBytes,
		DatasetBytes: m.EntryBytes, OverheadBytes: m.UsedBytes - m.EntryBytes,
		IndexBytes: m.IndexBytes, EntryBytes: m.EntryBytes,
		LentValues: lent.Loans, LentOrphanBytes: lent.OrphanBytes,
		MaxBytes: t.MaxMemory, Policy: shard.EvictionPolicies[t.PolicyAtLimit()],
		ProcessLimitBytes: t.ProcessLimitBytes, MaxIsDerived: t.MaxMemoryDerived,
	}
}

func (s *Server) recordStats(nowMilli int64, m *shard.Memory) command.RecordStats {
	idemSince, dedupSince := s.eng.Store.OldestPending()
	unknown, firstDeadlineMilli := s.eng.Store.UnknownClaims()
	ttlMilli := int64(-1)
	if firstDeadlineMilli != 0 {
		ttlMilli = max(firstDeadlineMilli-nowMilli, 0)
	}
	return command.RecordStats{
		Count: m.Records, Bytes: m.RecordBytes,
		OldestIdemMilli: age(nowMilli, idemSince), OldestDedupMilli: age(nowMilli, dedupSince),
		UnknownClaims: unknown, UnknownMinTTLMilli: ttlMilli,
	}
}

// age returns how long ago sinceMilli was, or 0 if there is no such time.
func age(nowMilli, sinceMilli int64) int64 {
	if sinceMilli == 0 {
		return 0
	}
	return max(nowMilli-sinceMilli, 0)
}

func (s *Server) logStats(t *session.Tunables) command.LogStats {
	st := command.LogStats{
		Enabled: s.eng.KeepsLog(), FsyncPolicy: journal.Policies[t.Fsync],
		LastLSN: s.eng.Last(), DurableLSN: s.eng.Durable(), SyncedLSN: s.eng.Synced(),
	}
	log := s.eng.Log()
	if log == nil {
		return st
	}
	l := log.Stats()
	st.ReserveBytes = log.ReserveBytes()
	st.SizeBytes, st.BufferBytes, st.Syncs = l.SizeBytes, l.BufferBytes, l.Syncs
	st.SyncedRecords, st.Frames, st.Segments = l.SyncedRecords, l.Frames, l.Segments
	st.LastSyncMicro, st.SyncLatencyMicro = l.LastSyncMicro, log.SyncLatencyMicro()
	st.Direct, st.DiskFreeBytes = log.Direct(), log.DiskFreeBytes
	return st
}

func (s *Server) auditStats() command.AuditStats {
	if s.opts.Audit == nil {
		return command.AuditStats{}
	}
	n := s.opts.Audit.Stats()
	return command.AuditStats{
		Enabled: true, OK: n.OK, LSN: n.LSN, LagBytes: n.LagBytes, Lines: n.Lines, Missing: n.Missing, Failures: n.Failures,
	}
}
