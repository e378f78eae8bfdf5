package command

import (
	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Stats is what INFO and the metrics report, grouped by the part of the server that knows it. The server
// fills it in, and packages admin and metrics format it.
type Stats struct {
	RedisVersion redisversion.Version

	T int64 // when it was collected

	Process   ProcessStats
	Transport TransportStats

	Clients  ClientStats
	PubSub   PubSubStats
	Scripts  ScriptStats
	Traffic  TrafficStats
	Counters Counters // sum of all loops

	Store      StoreStats
	Memory     MemoryStats
	Records    RecordStats
	Compaction CompactionStats

	Load     LoadStats
	Log      LogStats
	Snapshot SnapshotStats
	Audit    AuditStats
	Alarms   alarm.Set
	Fill     FillStats

	Cluster *ClusterView // nil for a standalone server
	Groups  *GroupStats  // nil without a map of slots
	Slots   bool         // clients see a cluster with slots
}

// ProcessStats describes the program, its runtime and its machine.
type ProcessStats struct {
	Version, GitSHA, BuildID      string
	OS, Arch, GoVersion           string
	RunID, Executable, ConfigFile string
	PID, Hz                       int

	StartMilli, UptimeSec             int64
	ServerTimeMicro, ClockOffsetMilli int64

	CPUSysMicro, CPUUserMicro  int64
	GCCycles, GCMicro          int64 // of the Go collector, since the start
	GoHeapBytes, ResidentBytes int64
	SystemBytes                int64 // memory of the machine
}

// TransportStats describes how bytes move between sockets and sessions.
type TransportStats struct {
	TCPPort, IOLoops int
	Backend          string // "epoll" or "goroutine"
	URing            bool   // one system call serves many sockets
	SyncPlace        string // "loop" or "syncer"
	ParkedClients    int64  // their replies wait for the log
}

// ClientStats describes the connections.
type ClientStats struct {
	Connected, Max            int64
	Blocked, Timed            int64 // in a blocking command; of these, with a timeout
	BlockingKeys, WatchedKeys int64 // for which a client waits; watched by one
	Subscribed, Watching      int64 // to a channel or a pattern; a key
	Tracking                  tracking.Size

	PeakInputBytes, PeakOutputBytes int64 // the largest buffers of the last seconds
	MemoryBytes                     int64 // of all connections
	IdleBufferBytes                 int64 // kept for large requests
}

// PubSubStats counts the channels and patterns that have subscribers.
type PubSubStats struct {
	Channels, Patterns, ShardChannels int64
}

// ScriptStats describes the scripts and libraries that the server keeps.
type ScriptStats struct {
	Count, TextBytes int64
	Evicted          int64 // scripts of EVAL that had to make space for newer ones
	Libraries        shard.LibraryStats
	LibraryBytes     int64 // what the libraries keep in their machine
}

// TrafficStats describes the requests and their replies.
type TrafficStats struct {
	OpsPerSec       int64
	InKbps, OutKbps float64
	Commands        []CommandStat
	Percentiles     string           // to show for each command, such as "50 99.9"
	Errors          map[string]int64 // error replies, by their code
}

// StoreStats describes the keyspace.
type StoreStats struct {
	Databases, Shards int
	Keyspace          []KeyspaceStat
	Quarantined       bool
}

// MemoryStats describes the memory of the store.
type MemoryStats struct {
	UsedBytes, PeakBytes, MappedBytes int64
	DatasetBytes, OverheadBytes       int64
	IndexBytes, EntryBytes            int64
	LentValues, LentOrphanBytes       int64  // values lent to replies; memory of those whose key is already gone
	MaxBytes                          int64  // maxmemory
	MaxIsDerived                      bool   // MaxBytes comes from ProcessLimitBytes
	ProcessLimitBytes                 int64  // of the cgroup; 0: none
	Policy                            string // maxmemory-policy
}

// FillStats says how near memory and disk are to their limits, by the rules of package fill.
type FillStats struct {
	KeptBytes   int64 // that cannot leave memory
	DiskKnown   bool
	DiskPercent int64

	MemoryWarningPercent, DiskWarningPercent int64 // the level that has lasted, or 0
}

// RecordStats describes the records of IDEM, ONCE and DEDUP.
type RecordStats struct {
	Count, Bytes                      int64
	OldestIdemMilli, OldestDedupMilli int64 // ages of the oldest pending operation and of the oldest claim
	UnknownClaims                     int64 // held claims whose lease has ended
	UnknownMinTTLMilli                int64 // until the first of them is forgotten, or -1
}

// LoadStats is the progress of loading the store from disk.
type LoadStats struct {
	Running               bool
	DoneBytes, TotalBytes int64
	StartMilli            int64
}

// LogStats describes the log.
type LogStats struct {
	Enabled     bool // appendonly
	FsyncPolicy string
	Direct      bool // it is written past the page cache

	LastLSN, DurableLSN, SyncedLSN journal.LSN

	SizeBytes, BufferBytes int64
	ReserveBytes           int64 // left in the segment in use
	Segments, Frames       int64

	// DiskFreeBytes is a function because it is a system call, which only INFO needs. It is nil without a log.
	DiskFreeBytes func() (int64, error)

	Syncs, SyncedRecords            int64
	SyncLatencyMicro, LastSyncMicro int64
}

// CompactionStats is what INFO reports about compaction, under the names of Redis.
type CompactionStats struct {
	Share                  int64 // percent of a processor that compaction may use; 0 when it is idle
	Moved, Stayed          int64 // blocks that were moved; blocks that should have moved but could not
	KeysMoved, KeysPassed  int64
	TotalMilli, RoundMilli int64 // time of all finished rounds; time of the current one
}

// AuditStats is what INFO reports about the audit file.
type AuditStats struct {
	Enabled  bool
	OK       bool        // the last write succeeded
	LSN      journal.LSN // everything up to this record is in the file
	LagBytes int64       // bytes of the log that are not in the file yet
	Lines    int64       // lines for transitions, since the start
	Missing  int64       // records that could not be exported
	Failures int64       // writes that failed and were retried
}

// SnapshotStats is what INFO reports about snapshots.
type SnapshotStats struct {
	SnapshotView
	LastOK               bool  // the last finished snapshot succeeded, or there was none
	Rewrites, Failures   int64 // snapshots started to shorten the log; failures since the last success
	LastTookMilli        int64 // -1 before the first has ended
	RunningMilli         int64
	KeysDone, KeysTotal  int64 // progress of the running snapshot
	Changes              int64 // records since the newest snapshot
	LastBytes, LastKeys  int64 // size of the newest snapshot
	LogBytes             int64 // bytes of the log after the newest snapshot
	MaxPauseMicro        int64
	LoadedKeys           int64 // keys that the last start loaded from a snapshot
	Results              ResultStats
	Purging, PurgeFailed bool
	PurgedUpToMilli      int64 // no file has data that was removed before. 0: not known
	// LastBackup is a function because it reads a file, which only INFO and the metrics need. It may be nil.
	LastBackup func() Backup
	Restored   Restored
}

// Restored is zero unless the store comes from a backup.
type Restored struct {
	UpToMilli    int64 // the backup had the writes before this time
	StartedMilli int64 // the first start after the restore
}

// Recent reports whether gateways and the console should still tell of the restore.
func (r Restored) Recent(nowMilli int64) bool {
	const dayMilli = 24 * 3600_000
	return r.UpToMilli != 0 && nowMilli < r.StartedMilli+dayMilli
}

// Backup describes the last backup of a store.
type Backup struct {
	UpToMilli  int64 // it has the writes before this time. 0: there was no backup
	Continuous bool  // backup --follow has made it, so it should be only seconds old
	Expected   bool  // there was a backup, or backup --follow has tried to make one
}

// AgeSec returns how far the backup is behind.
func (b Backup) AgeSec(nowMilli int64) int64 { return max(nowMilli-b.UpToMilli, 0) / 1000 }

// LastBackup returns the zero value if nobody has tried to make a backup.
func (s *Stats) LastBackup() Backup {
	if s.Snapshot.LastBackup == nil {
		return Backup{}
	}
	return s.Snapshot.LastBackup()
}

// ResultStats is what INFO reports about records on disk.
type ResultStats struct {
	Records, RecordBytes int64 // on disk, before compression
	Files, FileBytes     int64
	Reads, ReadErrors    int64
	DamagedFiles         int64
	CheckedFiles         int64 // by the background check
	Moving               bool
}

// CommandStat is a line of INFO commandstats.
type CommandStat struct {
	Name                           string
	Calls, Micro, Rejected, Failed int64
	Durations                      *latency.Histogram // of the calls that were timed
	TimedNano                      int64              // sum of these durations
}

// KeyspaceStat is a line of INFO keyspace.
type KeyspaceStat struct {
	DB                         int
	Keys, Expires, AvgTTLMilli int64
	FieldExpires               int64 // hashes with fields that expire
}
