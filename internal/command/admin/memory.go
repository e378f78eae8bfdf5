package admin

import (
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
)

// MEMORY: how much memory a key takes, and what the server's memory is used for.

var memorySubcommands = []command.Command{
	{
		Name: "usage", Arity: -3, Flags: command.ReadOnly, Keys: []command.KeySpec{{Begin: 2, Last: 2, Step: 1, Flags: "RO"}}, Run: memoryUsage,
		Summary: "Tells the bytes that a key and its value take, its share of the index included.", Since: "4.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "key [SAMPLES count]",
	},
	{
		Name: "stats", Arity: 2, Run: memoryStats,
		Tips:    "nondeterministic_output request_policy:all_shards response_policy:special",
		Summary: "Tells where the server's memory is.", Since: "4.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "doctor", Arity: 2, Run: memoryDoctor,
		Tips:    "nondeterministic_output request_policy:all_shards response_policy:special",
		Summary: "Says in words whether memory use looks healthy.", Since: "4.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "purge", Arity: 2, Run: memoryPurge,
		Tips:    "request_policy:all_shards response_policy:all_succeeded",
		Summary: "Has memory that is free given back to the system.", Since: "4.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "help", Arity: 2, Flags: ofServer, Run: memoryHelp,
		Summary: "Lists MEMORY's subcommands.", Since: "4.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
}

// memoryUsage returns exact sizes. SAMPLES is checked, but has no effect.
func memoryUsage(c *command.Ctx) error {
	for i := 3; i < len(c.Args); i += 2 {
		if !command.Is(c.Args[i], "samples") || i+1 == len(c.Args) {
			return command.ErrSyntax
		}
		samples, err := command.IntArg(c.Args[i+1])
		if err != nil {
			return err
		}
		if samples < 0 {
			return command.ErrSyntax
		}
	}
	access, ok := c.Tx.Access(&c.Keys[0])
	if !ok {
		c.Out.Null()
		return nil
	}
	c.Out.Int(access.SizeBytes)
	return nil
}

// memoryStats uses the names of Redis. Fields without a counterpart in Hapax are 0.
func memoryStats(c *command.Ctx) error {
	s := c.Process.Stats()
	keys := int64(0)
	for _, db := range s.Store.Keyspace {
		keys += db.Keys
	}
	ints := []struct {
		name string
		n    int64
	}{
		{"peak.allocated", s.Memory.PeakBytes},
		{"total.allocated", s.Memory.UsedBytes},
		{"startup.allocated", 0},
		{"replication.backlog", 0},
		{"clients.slaves", 0},
		{"clients.normal", s.Clients.MemoryBytes},
		{"cluster.links", 0},
		{"aof.buffer", s.Log.BufferBytes},
		{"lua.caches", 0},
		{"functions.caches", s.Scripts.Libraries.CodeBytes},
		{"overhead.db.hashtable.lut", s.Memory.IndexBytes},
		{"overhead.db.hashtable.rehashing", 0},
		{"overhead.total", s.Memory.OverheadBytes},
		{"db.dict.rehashing.count", 0},
		{"keys.count", keys},
		{"keys.bytes-per-key", per(s.Memory.UsedBytes, keys)},
		{"dataset.bytes", s.Memory.DatasetBytes},
		{"allocator.allocated", s.Memory.UsedBytes},
		{"allocator.active", s.Memory.MappedBytes},
		{"allocator.resident", s.Process.ResidentBytes},
		{"allocator.muzzy", 0},
		{"allocator-fragmentation.bytes", s.Memory.MappedBytes - s.Memory.UsedBytes},
		{"allocator-rss.bytes", s.Process.ResidentBytes - s.Memory.MappedBytes},
		{"rss-overhead.bytes", 0},
		{"fragmentation.bytes", s.Process.ResidentBytes - s.Memory.UsedBytes},
	}
	doubles := []struct {
		name string
		f    float64
	}{
		{"dataset.percentage", 100 * ratio(s.Memory.DatasetBytes, s.Memory.UsedBytes)},
		{"peak.percentage", 100 * ratio(s.Memory.UsedBytes, s.Memory.PeakBytes)},
		{"allocator-fragmentation.ratio", ratio(s.Memory.MappedBytes, s.Memory.UsedBytes)},
		{"allocator-rss.ratio", ratio(s.Process.ResidentBytes, s.Memory.MappedBytes)},
		{"rss-overhead.ratio", 1},
		{"fragmentation", ratio(s.Process.ResidentBytes, s.Memory.UsedBytes)},
	}
	c.Out.Map(len(ints) + len(doubles) + len(s.Store.Keyspace))
	for _, v := range ints {
		c.Out.BulkString(v.name)
		c.Out.Int(v.n)
	}
	for _, v := range doubles {
		c.Out.BulkString(v.name)
		c.Out.Double(v.f)
	}
	for _, db := range s.Store.Keyspace {
		memoryOfDB(c, &db, per(s.Memory.IndexBytes, keys))
	}
	return nil
}

// memoryOfDB divides the size of the index among the databases by their number of keys. A
// deadline is part of the key's entry, so there is no separate table of deadlines to
// report.
func memoryOfDB(c *command.Ctx, db *command.KeyspaceStat, indexBytesPerKey int64) {
	c.Out.BulkString("db." + strconv.Itoa(db.DB))
	c.Out.Map(2)
	c.Out.BulkString("overhead.hashtable.main")
	c.Out.Int(db.Keys * indexBytesPerKey)
	c.Out.BulkString("overhead.hashtable.expires")
	c.Out.Int(0)
}

// per returns n/d, or 0 if d is 0.
func per(n, d int64) int64 {
	if d == 0 {
		return 0
	}
	return n / d
}

// ratio returns n/d as a fraction, or 0 if d is 0.
func ratio(n, d int64) float64 {
	if d == 0 {
		return 0
	}
	return float64(n) / float64(d)
}

// Thresholds of MEMORY DOCTOR. Below doctorMinBytes the ratios mean nothing.
const (
	doctorMinBytes        = 5 << 20
	doctorPeakRatio       = 1.5
	doctorFragmentedRatio = 1.4
)

func memoryDoctor(c *command.Ctx) error {
	c.Out.Verbatim("txt", diagnose(c.Process.Stats()))
	return nil
}

func diagnose(s *command.Stats) string {
	if s.Memory.UsedBytes < doctorMinBytes {
		return "Too little data to judge: ratios mean something from " + humanBytes(doctorMinBytes) + " on.\n"
	}
	text := ""
	if ratio(s.Memory.PeakBytes, s.Memory.UsedBytes) > doctorPeakRatio {
		text += " * Peak: memory use was " + humanBytes(s.Memory.PeakBytes) + " once and is " + humanBytes(s.Memory.UsedBytes) +
			" now. What was given up returns to the system in small steps.\n"
	}
	if ratio(s.Memory.MappedBytes, s.Memory.UsedBytes) > doctorFragmentedRatio {
		text += " * Fragmentation: " + humanBytes(s.Memory.MappedBytes) + " are taken from the system for " +
			humanBytes(s.Memory.UsedBytes) + " of live data. Compaction closes the gaps between small values while the server works; what is free between large ones is used by the next.\n"
	}
	if s.Memory.MaxBytes > 0 && s.Memory.UsedBytes > s.Memory.MaxBytes {
		text += " * Limit: memory use is above maxmemory (" + humanBytes(s.Memory.MaxBytes) + ").\n"
	}
	if text == "" {
		return "Memory use looks healthy.\n"
	}
	return "There is something to look at:\n" + text
}

// memoryPurge replies at once and frees memory in the background, because returning
// gigabytes takes a while.
func memoryPurge(c *command.Ctx) error {
	c.Process.PurgeMemory()
	c.Out.Simple("OK")
	return nil
}

func memoryHelp(c *command.Ctx) error {
	return command.Help(c,
		"DOCTOR",
		"    Return memory problems reports.",
		"PURGE",
		"    Compact memory and give back what is free, in the background.",
		"STATS",
		"    Return information about the memory usage of the server.",
		"USAGE <key> [SAMPLES <count>]",
		"    Return memory in bytes used by <key> and its value. The figure is exact;",
		"    <count> is accepted for Redis's clients.")
}
