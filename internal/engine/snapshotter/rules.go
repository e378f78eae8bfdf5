package snapshotter

// SaveRule starts a snapshot if there were at least Changes writes, and more than Seconds
// have passed since the last snapshot.
type SaveRule struct {
	Seconds int64
	Changes int64
}

// Rules say when a snapshot starts automatically. The zero value means never.
type Rules struct {
	Save []SaveRule
	// A snapshot starts when the log after the last snapshot has at least LogMinBytes and
	// LogGrowthPercent of that snapshot's size. It also starts when the log fills the
	// disk. 0 percent means never.
	LogMinBytes      int64
	LogGrowthPercent int64
	// Near MaxMemoryBytes, completed records move to disk sooner. 0 is no limit.
	MaxMemoryBytes int64
	// Removed data leaves the files within PurgeWithinMilli, and each result file is read once in CheckEveryMilli. 0 means never.
	PurgeWithinMilli, CheckEveryMilli int64
}

// OutlivedAfter returns after how many bytes of log two more snapshots would have followed one of this size.
func (r Rules) OutlivedAfter(sizeBytes int64) int64 {
	return 3 * max(r.LogMinBytes, sizeBytes/100*max(r.LogGrowthPercent, 100))
}
