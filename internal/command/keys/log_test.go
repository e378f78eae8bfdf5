package keys

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// requireUnit requires exactly these records, in one unit that a crash cannot split.
func requireUnit(t *testing.T, records []commandtest.Record, want ...op.Code) {
	t.Helper()
	var codes []op.Code
	for _, r := range records {
		codes = append(codes, r.Code)
		require.Equal(t, records[0].Unit, r.Unit, "a crash could part the records")
	}
	require.Equal(t, want, codes)
}

// TestKeysUnits checks that recovery applies all records of a command or none.
func TestKeysUnits(t *testing.T) {
	h := newHarness(t)
	set := func(keys ...string) {
		for _, k := range keys {
			h.Do("SET", k, "value of "+k)
		}
	}
	set("a", "b", "c")
	requireUnit(t, h.Written(func() { require.Equal(t, ":3", h.Do("DEL", "a", "b", "nosuch", "c")) }),
		op.Delete, op.Delete, op.Delete)
	set("a", "b")
	requireUnit(t, h.Written(func() { require.Equal(t, "+OK", h.Do("RENAME", "a", "b")) }), op.Put, op.Delete)
	requireUnit(t, h.Written(func() { require.Equal(t, ":1", h.Do("RENAMENX", "b", "c")) }), op.Put, op.Delete)
	moved := h.Written(func() { require.Equal(t, ":1", h.Do("MOVE", "c", "5")) })
	requireUnit(t, moved, op.Put, op.Delete)
	require.Equal(t, []int{5, 0}, []int{moved[0].DB, moved[1].DB})
	set("a", "b")
	requireUnit(t, h.Written(func() { require.Equal(t, ":1", h.Do("COPY", "a", "b", "REPLACE")) }), op.Put)
}

// TestKeysWriteNothing checks that commands that change nothing write no record.
func TestKeysWriteNothing(t *testing.T) {
	h := newHarness(t)
	h.Do("SET", "a", "1", "EX", "100")
	h.Do("SET", "b", "2")
	for _, cmd := range []string{
		"DEL nosuch", "UNLINK nosuch x y", "RENAME a a", "RENAME nosuch b", "RENAMENX a b", "RENAMENX a a",
		"COPY a b", "COPY nosuch b REPLACE", "COPY a a", "COPY a c DB 99", "MOVE nosuch 1", "MOVE a 0", "MOVE a 99",
		"EXPIRE nosuch 5", "EXPIRE b 5 XX", "EXPIRE a 200 NX", "EXPIRE a 5 GT", "EXPIRE a 500 LT", "EXPIRE a x",
		"EXPIRE a 5 NX XX", "EXPIRE a 9223372036854775807", "EXPIRE b -1 GT", "PERSIST b", "PERSIST nosuch",
		"SWAPDB 3 3", "SWAPDB 0 99", "FLUSHDB NOW", "FLUSHALL SYNC ASYNC", "EXISTS a b", "TOUCH a", "TYPE a",
		"TTL a", "PTTL b", "EXPIRETIME a", "PEXPIRETIME nosuch", "OBJECT ENCODING a", "OBJECT FREQ a",
		"OBJECT IDLETIME a", "OBJECT REFCOUNT a", "OBJECT HELP", "DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY",
	} {
		h.RequireSilent(func() { h.Do(strings.Fields(cmd)...) })
	}
}

// TestKeysDeadlines checks that a deadline is logged as an absolute time (I3), and a
// deadline in the past as a deletion.
func TestKeysDeadlines(t *testing.T) {
	h := newHarness(t)
	h.Do("SET", "a", "1")
	f := func(cmd string, code op.Code, deadlineMilli int64) {
		t.Helper()
		records := h.Written(func() { require.Equal(t, ":1", h.Do(strings.Fields(cmd)...)) })
		requireUnit(t, records, code)
		require.Equal(t, deadlineMilli, records[0].DeadlineMilli)
	}
	f("EXPIRE a 10", op.SetDeadline, commandtest.StartMilli+10_000)
	f("PEXPIRE a 10", op.SetDeadline, commandtest.StartMilli+10)
	f("EXPIREAT a 33177117420", op.SetDeadline, 33177117420_000)
	f("PEXPIREAT a 33177117420001", op.SetDeadline, 33177117420_001)
	f("PERSIST a", op.SetDeadline, 0)
	f("EXPIRE a 0", op.Delete, 0)
	h.Do("SET", "a", "1", "PX", "5")
	h.Do("RENAME", "a", "b")
	v, found := h.Value("b")
	require.True(t, found)
	require.EqualValues(t, commandtest.StartMilli+5, v.DeadlineMilli)
	h.Ctx.NowMilli += 5
	require.Equal(t, ":0", h.Do("EXPIRE", "b", "100"), "it expires when the deadline is reached")
}

// TestKeysHits checks which commands count keyspace hits and misses. As in Redis, these are
// the commands that read.
func TestKeysHits(t *testing.T) {
	f := func(cmd string, hits, misses int64) {
		t.Helper()
		h := newHarness(t)
		h.Do("MSET", "a", "1", "b", "2")
		h.Ctx.Tx.Hits, h.Ctx.Tx.Misses = 0, 0
		h.Do(strings.Fields(cmd)...)
		require.Equal(t, [2]int64{hits, misses}, [2]int64{h.Ctx.Tx.Hits, h.Ctx.Tx.Misses}, cmd)
	}
	f("EXISTS a b c", 2, 1)
	f("TOUCH a c", 1, 1)
	f("TYPE a", 1, 0)
	f("TTL c", 0, 1)
	f("PEXPIRETIME a", 1, 0)
	f("OBJECT ENCODING a", 1, 0)
	f("OBJECT IDLETIME c", 0, 1)
	f("COPY a c", 1, 0)
	f("DEL a c", 0, 0)
	f("EXPIRE a 5", 0, 0)
	f("PERSIST c", 0, 0)
	f("RENAME a c", 0, 0)
	f("MOVE a 1", 0, 0)
	f("KEYS *", 0, 0)
	f("SCAN 0", 0, 0)
}

// TestKeysIdleTime checks that TOUCH marks a key as used and OBJECT does not.
func TestKeysIdleTime(t *testing.T) {
	h := newHarness(t)
	h.Do("SET", "a", "1")
	h.Ctx.NowMilli += 90_000
	for _, cmd := range []string{"OBJECT IDLETIME a", "OBJECT ENCODING a", "TYPE a", "EXISTS a", "TTL a", "KEYS *", "SCAN 0"} {
		h.Do(strings.Fields(cmd)...)
	}
	require.Equal(t, ":90", h.Do("OBJECT", "IDLETIME", "a"))
	h.Do("TOUCH", "a")
	require.Equal(t, ":0", h.Do("OBJECT", "IDLETIME", "a"))
	h.Store.SetEvictionPolicy(shard.AllKeysLFU)
	require.Equal(t, "-"+errNoIdle.Error(), h.Do("OBJECT", "IDLETIME", "a"))
	h.Do("SET", "new", "1")
	require.Equal(t, ":5", h.Do("OBJECT", "FREQ", "new"))
}

// TestKeysAllocateNothing checks that the grouped commands do not allocate, because
// applications use them most.
func TestKeysAllocateNothing(t *testing.T) {
	h := newHarness(t)
	h.Log.Keep = false
	h.Do("MSET", "a", "1", "b", "2")
	for _, cmd := range []string{"EXISTS a b c", "TOUCH a b", "TYPE a", "TTL a", "PTTL b", "EXPIRETIME a", "PEXPIRETIME c",
		"EXPIRE a 100", "PEXPIRE a 100000 XX", "EXPIREAT a 33177117420 GT", "PERSIST b", "DEL c d", "DBSIZE"} {
		var args [][]byte
		for w := range strings.FieldsSeq(cmd) {
			args = append(args, []byte(w))
		}
		require.Zero(t, testing.AllocsPerRun(100, func() { h.Run(args) }), cmd)
	}
}
