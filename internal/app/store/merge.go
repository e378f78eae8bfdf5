package store

import (
	"cmp"
	"math"
	"slices"
)

// Merge returns one status for the groups that have answered. Counts are sums. A figure that can raise an alert takes its
// worst value, because a sum would hide one full group. Replication describes a single group, so it stays empty.
func Merge(groups []GroupStatus) Status {
	var all Status
	first := true
	for _, g := range groups {
		switch {
		case g.Err != nil:
		case first:
			all, first = g.Status, false
		default:
			all.merge(g.Status)
		}
	}
	// Whoever makes backups of the other groups may have overlooked one that has joined.
	for _, g := range groups {
		if all.Backup.AgeSec.Known && !g.Status.Backup.AgeSec.Known {
			all.Backup.AgeSec = all.Backup.AgeSec.max(Known(int64(g.Status.Uptime.Seconds())))
		}
	}
	all.Groups, all.Replication = groups, Replication{}
	return all
}

func (s *Status) merge(other Status) {
	s.Incarnation += other.Incarnation
	s.RunIDs = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.RunIDs, other.RunIDs))))
	s.Uptime = min(s.Uptime, other.Uptime)
	s.RoundTrip = max(s.RoundTrip, other.RoundTrip)
	s.Loading = s.Loading || other.Loading
	s.Alarms |= other.Alarms
	s.Records = s.Records.plus(other.Records)
	s.OtherDatabases = s.OtherDatabases || other.OtherDatabases
	s.Open.Add(other.Open)
	s.Traffic.add(other.Traffic)
	s.Disk.merge(other.Disk)
	s.Memory.merge(other.Memory)
	if !s.Backup.AgeSec.Known || other.Backup.AgeSec.Value > s.Backup.AgeSec.Value {
		s.Backup = other.Backup
	}
}

// Add includes the operations of another group or store.
func (o *OpenOperations) Add(other OpenOperations) {
	o.Unknown = o.Unknown.plus(other.Unknown)
	o.UnknownTTLMilli = o.UnknownTTLMilli.min(other.UnknownTTLMilli)
	o.OldestPendingMilli = max(o.OldestPendingMilli, other.OldestPendingMilli)
	o.OldestClaimedMilli = max(o.OldestClaimedMilli, other.OldestClaimedMilli)
}

func (t *Traffic) add(other Traffic) {
	t.New += other.New
	t.Replays += other.Replays
	t.Conflicts += other.Conflicts
	t.Errors += other.Errors
	t.RefusedForMemory += other.RefusedForMemory
	t.RefusedAsUnsafe += other.RefusedAsUnsafe
	t.LogRecords += other.LogRecords
	t.CommitMicro = max(t.CommitMicro, other.CommitMicro)
}

func (d *Disk) merge(other Disk) {
	d.UsedBytes += other.UsedBytes
	d.FreeBytes = d.FreeBytes.min(other.FreeBytes)
	d.Percent = d.Percent.max(other.Percent)
	d.WarningPercent = d.WarningPercent.max(other.WarningPercent)
	d.DamagedFiles = d.DamagedFiles.plus(other.DamagedFiles)
	d.PurgeFailed = d.PurgeFailed.max(other.PurgeFailed)
	d.NoLog = d.NoLog || other.NoLog
	d.SnapshotFailed = d.SnapshotFailed || other.SnapshotFailed
	d.AuditFailed = d.AuditFailed || other.AuditFailed
	d.Quarantined = d.Quarantined.max(other.Quarantined)
	d.RestoredUpToMilli = max(d.RestoredUpToMilli, other.RestoredUpToMilli)
}

func (m *Memory) merge(other Memory) {
	warning := m.WarningPercent.max(other.WarningPercent) // the fullest group may be a cache
	if other.fullness() > m.fullness() {
		*m = other
	}
	m.WarningPercent = warning
}

func (m Memory) fullness() float64 {
	return float64(m.UsedBytes.Value) / float64(cmp.Or(m.MaxBytes.Value, math.MaxInt64))
}

func (g Gauge) plus(other Gauge) Gauge { return Gauge{g.Value + other.Value, g.Known || other.Known} }

func (g Gauge) min(other Gauge) Gauge {
	if !g.Known || other.Known && other.Value < g.Value {
		return other
	}
	return g
}

func (g Gauge) max(other Gauge) Gauge {
	if !g.Known || other.Known && other.Value > g.Value {
		return other
	}
	return g
}
