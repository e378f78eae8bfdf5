package bits

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestWrongType(t *testing.T) {
	t.Parallel()
	for _, request := range []string{
		"SETBIT h 1 1", "GETBIT h 1", "BITCOUNT h", "BITCOUNT h 0 -1", "BITPOS h 1", "BITPOS h 1 0 -1 BIT",
		"BITOP AND a h", "BITOP OR a nosuch h", "BITFIELD h", "BITFIELD h GET u8 0", "BITFIELD h SET u8 0 1",
		"BITFIELD_RO h", "BITFIELD_RO h GET u8 0",
	} {
		h := newHarness(t)
		h.Plant("h", commandtest.AHash)
		h.RequireSilent(func() {
			require.Equal(t, commandtest.WrongType, h.Do(strings.Split(request, " ")...), request)
		})
	}
}

func TestWhatIsLogged(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	one := func(request string) op.Op {
		t.Helper()
		records := h.Written(func() { h.Do(strings.Split(request, " ")...) })
		require.Len(t, records, 1, request)
		return records[0].Op
	}
	require.Equal(t, "\x00\x40", string(one("SETBIT a 9 1").Value))
	h.Do("EXPIRE", "a", "100")
	o := one("SETBIT a 0 1")
	require.Equal(t, op.Splice, o.Code)
	require.Equal(t, "\x80", string(o.Value))
	o = one("BITFIELD a SET u8 16 1 GET u8 4000 INCRBY u4 20 1 OVERFLOW FAIL SET u1 100 2")
	require.Equal(t, int64(2), o.Offset)
	require.Equal(t, "\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00", string(o.Value))
	require.NotZero(t, one("BITFIELD a SET u8 0 7").Key)
	o = one("BITOP NOT a a")
	require.Equal(t, op.Put, o.Code)
	require.Zero(t, o.DeadlineMilli)
	require.Equal(t, op.Delete, one("BITOP AND a nosuch").Code)

	h.Do("SET", "s", "value")
	h.RequireSilent(func() {
		for _, request := range []string{
			"SETBIT s 0 0", "SETBIT s 1 1", "SETBIT s 4294967296 1", "SETBIT s 0 2", "GETBIT s 0", "BITCOUNT s", "BITPOS s 1",
			"BITFIELD s", "BITFIELD s GET u8 0", "BITFIELD s SET u8 0 118", "BITFIELD s OVERFLOW FAIL SET u8 0 256",
			"BITFIELD s INCRBY u8 0 0", "BITFIELD s SET u8 0 1 SET u8 0 x", "BITOP AND nosuch nosuch", "BITOP NAND s s",
			"BITFIELD_RO s SET u8 0 1",
		} {
			h.Do(strings.Split(request, " ")...)
		}
	})
}

// A gap of zeros is logged as its length. Fields that are far apart are logged without the
// bytes between them. But with a long key, a record for each field would take more room than
// these bytes.
func TestLogStaysShort(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Do("SETBIT", "a", "80000000", "1")
	h.Do("BITFIELD", "b", "SET", "u8", "0", "1", "SET", "u8", "80000000", "1", "SET", "u8", "400000", "1")
	require.Less(t, h.Log.Bytes, 1000)
	require.Equal(t, "*3\r\n:1\r\n:1\r\n:1", h.Do("BITFIELD_RO", "b", "GET", "u8", "0", "GET", "u8", "400000", "GET", "u8", "80000000"))

	key := strings.Repeat("k", 100_000)
	args := []string{"BITFIELD", key}
	for offset := range strings.FieldsSeq("0 #7000 #14000 #21000 #28000 #35000") {
		args = append(args, "SET", "u8", offset, "1")
	}
	before := h.Log.Bytes
	h.Do(args...)
	require.Less(t, h.Log.Bytes-before, 3*len(key))
	require.Equal(t, ":6", h.Do("BITCOUNT", key))
}

// A command that writes more to the log than its request is long first checks that there is
// room.
func TestRoom(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Do("SET", "long", strings.Repeat("v", 5000))
	room := 3000
	h.Host().Room = &room
	h.RequireSilent(func() {
		for _, request := range []string{"BITOP NOT a long", "SETBIT a 30000 1", "BITFIELD a SET u8 0 1 SET u8 30000 1"} {
			require.Equal(t, "-MISCONF no room", h.Do(strings.Split(request, " ")...), request)
		}
	})
	require.Equal(t, ":0", h.Do("SETBIT", "a", "20000", "1"))
	require.Equal(t, ":0", h.Do("SETBIT", "long", "39999", "1"))
}

func BenchmarkBits(b *testing.B) {
	h := newHarness(b)
	h.Log.Keep = false
	h.Do("SET", "a", strings.Repeat("\x00", 1<<20))
	h.Do("SET", "b", strings.Repeat("\xf0", 1<<20))
	h.Do("SET", "c", strings.Repeat("\xff", 1<<20))
	for _, request := range []string{
		"BITCOUNT b", "BITPOS a 1", "BITOP AND to b c", "BITOP XOR to b c", "BITOP DIFF to b c", "BITOP ONE to a b c",
		"SETBIT a 7 0", "BITFIELD b SET u8 0 240", "BITFIELD b INCRBY u8 0 1", "GETBIT b 9",
	} {
		b.Run(request, func(b *testing.B) {
			args := commandtest.Args(strings.Split(request, " ")...)
			b.ReportAllocs()
			for b.Loop() {
				h.Run(args)
			}
		})
	}
}

// BITFIELD can read far after the end of a string. It copies nothing between these places,
// although a long key makes it join distant parts of the string.
func TestReadsAfterTheEndTakeNoMemory(t *testing.T) {
	t.Parallel()
	ops := []fieldOp{{do: setField, width: 8}}
	for i := range int64(1000) {
		ops = append(ops, fieldOp{offset: 8 * 100_000 * i, width: 8})
	}
	copied := 0
	for _, p := range newSheet(make([]byte, 2*joinedBytes), ops, 100_000).parts {
		copied += len(p.b)
	}
	require.LessOrEqual(t, copied, fieldBytes*len(ops))
}
