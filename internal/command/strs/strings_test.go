package strs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestWrongType(t *testing.T) {
	t.Parallel()
	for _, request := range []string{
		"GET h", "STRLEN h", "GETRANGE h 0 -1", "SUBSTR h 0 -1", "GETSET h v", "GETDEL h", "GETEX h", "GETEX h EX 10",
		"SET h v GET", "SET h v NX GET", "SET h v IFEQ x", "SET h v IFEQ x GET", "SET h v IFNE x", "SET h v IFDEQ x", "SET h v IFDNE x",
		"DELIFEQ h fields", "DIGEST h", "INCREX h", "INCREX h BYFLOAT 1", "APPEND h v", "SETRANGE h 0 v",
		"SETRANGE h 0 ", "INCR h", "DECR h", "INCRBY h 1", "DECRBY h 1", "INCRBYFLOAT h 1", "INCRBYFLOAT h x",
		"IDEM h BEGIN f o 1000", "IDEM h COMPLETE f o r", "ONCE h 1000", "LIMIT h 1 1000",
	} {
		h := newHarness(t)
		h.Plant("h", commandtest.AHash)
		h.RequireSilent(func() {
			require.Equal(t, commandtest.WrongType, h.Do(strings.Split(request, " ")...), request)
		})
	}
}

// Commands that replace a value accept any old type.
func TestOtherTypeIsReplaced(t *testing.T) {
	t.Parallel()
	for request, reply := range map[string]string{
		"SET h v": "+OK", "SET h v XX": "+OK", "SETEX h 10 v": "+OK", "PSETEX h 10 v": "+OK", "MSET h v i v": "+OK",
		"SET h v KEEPTTL": "+OK", "MSETEX 1 h v": ":1", "MSETEX 1 h v XX KEEPTTL": ":1",
	} {
		h := newHarness(t)
		h.Plant("h", commandtest.AHash)
		require.Equal(t, reply, h.Do(strings.Split(request, " ")...), request)
		require.Equal(t, commandtest.Bulk("v"), h.Do("GET", "h"), request)
	}
	h := newHarness(t)
	h.Plant("h", commandtest.AHash)
	require.Equal(t, "$-1", h.Do("SET", "h", "v", "NX"))
	require.Equal(t, ":0", h.Do("SETNX", "h", "v"))
	require.Equal(t, ":0", h.Do("MSETNX", "g", "v", "h", "v"))
	require.Equal(t, ":0", h.Do("MSETEX", "2", "g", "v", "h", "v", "NX"))
	require.Equal(t, "*2\r\n$-1\r\n$-1", h.Do("MGET", "h", "g"))
	require.Equal(t, "-ERR The specified keys must contain string values", h.Do("LCS", "h", "g"))
	require.Equal(t, "-ERR The specified keys must contain string values", h.Do("LCS", "g", "h", "NOSUCH"))
	for _, condition := range []string{"IFEQ", "IFDNE", "FOO"} {
		require.Equal(t, "-ERR Key should be of string type if conditions are specified", h.Do("DELEX", "h", condition, "x"))
	}
	require.Equal(t, ":1", h.Do("DELEX", "h"))
}

// One record has the value and its deadline (I3). Commands that change nothing write no
// record.
func TestWhatIsLogged(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	one := func(args ...string) op.Op {
		t.Helper()
		records := h.Written(func() { require.NotContains(t, h.Do(args...), "-") })
		require.Len(t, records, 1, "%q", args)
		return records[0].Op
	}
	put := func(value string, deadlineMilli int64, args ...string) {
		t.Helper()
		o := one(args...)
		require.Equal(t, op.Put, o.Code, "%q", args)
		require.Equal(t, value, string(o.Value), "%q", args)
		require.Equal(t, deadlineMilli, o.DeadlineMilli, "%q", args)
	}
	const now = commandtest.StartMilli
	put("v", 0, "SET", "a", "v")
	put("v", now+10_000, "SET", "a", "v", "EX", "10")
	put("w", now+10_000, "SET", "a", "w", "KEEPTTL")
	put("w", now+10_000, "SET", "a", "w", "XX", "KEEPTTL")
	put("1", now+5, "SET", "a", "1", "IFEQ", "w", "PX", "5")
	put("2", now+5, "INCR", "a")
	put("2.5", now+5, "INCRBYFLOAT", "a", "0.5")
	put("x", now+1000, "SETEX", "a", "1", "x")
	put("x", now+1, "PSETEX", "a", "1", "x")
	put("y", 0, "GETSET", "a", "y")
	put("1", 0, "SETNX", "b", "1")
	put("0", 0, "DECR", "b")
	put("5", now+7, "INCREX", "b", "BYINT", "9", "UBOUND", "5", "SATURATE", "PX", "7")
	put("5.5", now+7, "INCREX", "b", "BYFLOAT", ".5", "PX", "9", "ENX")
	put("6.5", 0, "INCREX", "b", "BYFLOAT", "1", "PERSIST")
	put("7", now+1000, "MSETEX", "1", "b", "7", "XX", "EX", "1")
	put("8", now+1000, "MSETEX", "1", "b", "8", "KEEPTTL")
	put("new", 0, "APPEND", "c", "new")
	require.Equal(t, op.Splice, one("APPEND", "c", "er").Code)
	require.Equal(t, op.Splice, one("SETRANGE", "c", "1", "x").Code)
	deadline := one("GETEX", "c", "PXAT", "1700000000001")
	require.Equal(t, op.SetDeadline, deadline.Code)
	require.Equal(t, int64(1_700_000_000_001), deadline.DeadlineMilli)
	require.Zero(t, one("GETEX", "c", "PERSIST").DeadlineMilli)
	require.Equal(t, op.Delete, one("GETDEL", "c").Code)
	require.Equal(t, op.Delete, one("SET", "b", "v", "EXAT", "1").Code)
	require.Equal(t, op.Delete, one("GETEX", "a", "EXAT", "1").Code)
	for _, request := range []string{"DELEX a", "DELEX a IFEQ 1", "DELIFEQ a 1", "INCREX a PXAT 1", "MSETEX 1 a 1 PXAT 1"} {
		require.Equal(t, "+OK", h.Do("SET", "a", "1"))
		require.Equal(t, op.Delete, one(strings.Split(request, " ")...).Code, request)
	}

	require.Equal(t, "+OK", h.Do("SET", "a", "v"))
	h.RequireSilent(func() {
		for _, request := range []string{
			"GET a", "GET nosuch", "SET a w NX", "SET nosuch w XX", "SET a w IFEQ x", "SET nosuch w IFEQ x",
			"SETNX a w", "MSETNX x 1 a 2", "GETDEL nosuch", "GETEX a", "GETEX a PERSIST", "GETEX nosuch EX 10",
			"SETRANGE a 5 ", "SETRANGE nosuch 5 ", "INCR a", "INCRBYFLOAT a 1", "SET a v EX 0", "SET a v FOO",
			"SET a w IFNE v", "SET a w IFDNE x", "DELEX a IFEQ w", "DELEX a IFNE v", "DELEX a FOO v", "DELEX nosuch",
			"DELIFEQ a w", "DELIFEQ nosuch v", "DIGEST a", "MSETEX 2 x 1 a 2 NX", "MSETEX 2 a 1 x 2 XX", "MSETEX 1 a 1 EX 0",
			"INCREX a", "INCREX nosuch UBOUND 0", "INCREX nosuch BYFLOAT 1 UBOUND 0 EX 1", "INCREX nosuch PXAT 1",
			"SET nosuch v EXAT 1", "MSET a 1 b", "LCS a b", "SETRANGE a 536870912 x", "GETEX a EX 0",
		} {
			h.Do(strings.Split(request, " ")...)
		}
	})
}

// Recovery applies all pairs of one MSET or none.
func TestMultipleWritesAreOneUnit(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"MSET", "a", "1", "b", "2", "c", "3"},
		{"MSETNX", "a", "1", "b", "2", "c", "3"},
		{"MSETEX", "3", "a", "1", "b", "2", "c", "3", "EX", "10"},
		{"SETRANGE", "a", "100000", "x"},
	} {
		h := newHarness(t)
		records := h.Written(func() { h.Do(args...) })
		require.Greater(t, len(records), 1)
		for _, r := range records {
			require.Equal(t, records[0].Unit, r.Unit, "%q", args)
		}
	}
}

// For a gap of zeros, only the length is logged.
func TestGapIsNotLogged(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, ":10000001", h.Do("SETRANGE", "new", "10000000", "x"))
	require.Equal(t, "+OK", h.Do("SET", "old", "v"))
	require.Equal(t, ":10000001", h.Do("SETRANGE", "old", "10000000", "x"))
	require.Less(t, h.Log.Bytes, 1000)
	require.Equal(t, commandtest.Bulk("\x00x"), h.Do("GETRANGE", "new", "-2", "-1"))
	require.Equal(t, commandtest.Bulk("v\x00"), h.Do("GETRANGE", "old", "0", "1"))
	v, found := h.Value("new")
	require.True(t, found)
	require.True(t, v.Raw)
}

// A short request cannot allocate much memory, whatever keys it names (I12).
func TestReplyIsBounded(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Ctx.MaxBulkBytes = 4 << 20
	require.Equal(t, "+OK", h.Do("SET", "big", strings.Repeat("x", 1<<20)))
	require.Equal(t, "+OK", h.Do("SET", "small", "y"))
	value := commandtest.Bulk(strings.Repeat("x", 1<<20)) + "\r\n"
	require.Equal(t, "*5\r\n"+value+"$-1\r\n"+strings.Repeat(value, 2)+commandtest.Bulk("y"),
		h.Do("MGET", "big", "none", "big", "big", "small"))
	tooLong := "-ERR the values together exceed the maximum string size (proto-max-bulk-len)"
	require.Equal(t, tooLong, h.Do("MGET", "big", "big", "big", "big", "small"))
	many := append([]string{"MGET"}, slices.Repeat([]string{"big"}, 10_000)...)
	h.Out.Buf = nil
	require.Equal(t, tooLong, h.Do(many...))
	require.Less(t, cap(h.Out.Buf), 2<<20, "nothing is written before it is known to fit")
}

func TestScratchIsNotKeptLarge(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, "*1\r\n$8\r\nacquired", h.Do("IDEM", "k", "BEGIN", "f", "o", "1000"))
	require.Equal(t, ":1", h.Do("IDEM", "k", "COMPLETE", "f", "o", strings.Repeat("r", 1<<20)))
	require.LessOrEqual(t, cap(h.Ctx.Scratch), 64<<10)
	long := strings.Repeat("y", 300_000)
	require.Equal(t, "+OK", h.Do("MSET", "a", long, "b", "y"+"x"))
	require.Equal(t, commandtest.Bulk("y"), h.Do("LCS", "a", "b"))
	require.Equal(t, "+OK", h.Do("SET", "k", "1e4900"))
	h.Do("INCRBYFLOAT", "k", "1")
	require.LessOrEqual(t, cap(h.Ctx.Scratch), 64<<10)
}

// Expired values are absent for every command.
func TestExpiredIsAbsent(t *testing.T) {
	t.Parallel()
	for request, reply := range map[string]string{
		"GET a": "$-1", "MGET a": "*1\r\n$-1", "STRLEN a": ":0", "GETRANGE a 0 -1": "$0\r\n", "GETDEL a": "$-1",
		"GETEX a": "$-1", "GETSET a v": "$-1", "SET a v XX": "$-1", "SET a v NX": "+OK", "SET a v GET": "$-1",
		"SET a 7 IFEQ 5": "$-1", "SETNX a v": ":1", "MSETNX a v": ":1", "APPEND a v": ":1", "SETRANGE a 1 v": ":2",
		"INCR a": ":1", "INCRBYFLOAT a 1": commandtest.Bulk("1"), "LCS a a LEN": ":0", "SET a v KEEPTTL": "+OK",
	} {
		h := newHarness(t)
		require.Equal(t, "+OK", h.Do("SET", "a", "5", "PX", "100"))
		h.Ctx.NowMilli += 100
		require.Equal(t, reply, h.Do(strings.Split(request, " ")...), request)
		if v, found := h.Value("a"); found {
			require.Zero(t, v.DeadlineMilli, "%s inherits no deadline", request)
		}
	}
}

// TestIntegers compares the counters with arithmetic of unlimited precision.
func TestIntegers(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(2, 2))
	h := newHarness(t)
	edges := []int64{0, 1, -1, 1 << 62, -1 << 62, 1<<63 - 1, -1 << 63}
	pick := func() int64 {
		if rnd.IntN(2) == 0 {
			return edges[rnd.IntN(len(edges))]
		}
		return int64(rnd.Uint64())
	}
	for range 2000 {
		have, n := pick(), pick()
		require.Equal(t, "+OK", h.Do("SET", "k", strconv.FormatInt(have, 10)))
		for name, add := range map[string]func() (int64, bool){
			"INCRBY": func() (int64, bool) { return have + n, n >= 0 == (have+n >= have) },
			"DECRBY": func() (int64, bool) { return have - n, n >= 0 == (have-n <= have) },
		} {
			want, ok := add()
			reply := fmt.Sprintf(":%d", want)
			switch {
			case name == "DECRBY" && n == -1<<63:
				reply = "-ERR decrement would overflow"
			case !ok:
				reply = "-ERR increment or decrement would overflow"
			}
			require.Equal(t, reply, h.Do(name, "k", strconv.FormatInt(n, 10)), "%d %s %d", have, name, n)
			require.Equal(t, "+OK", h.Do("SET", "k", strconv.FormatInt(have, 10)))
		}
	}
}

func TestPart(t *testing.T) {
	t.Parallel()
	const length = 5
	at := func(i int64) int64 { // converts a negative position
		if i < 0 {
			return max(i+length, 0)
		}
		return i
	}
	for start := int64(-8); start <= 8; start++ {
		for end := int64(-8); end <= 8; end++ {
			want := ""
			if !(start < 0 && end < 0 && start > end) {
				for i := at(start); i <= at(end) && i < length; i++ {
					want += string("hapax"[i])
				}
			}
			require.Equal(t, want, string(part([]byte("hapax"), start, end)), "%d %d", start, end)
		}
	}
}

func TestRESP3(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Out.Proto = 3
	require.Equal(t, "_", h.Do("GET", "nosuch"))
	require.Equal(t, "_", h.Do("SET", "nosuch", "v", "XX"))
	require.Equal(t, "*1\r\n_", h.Do("MGET", "nosuch"))
	require.Equal(t, "%2\r\n$7\r\nmatches\r\n*0\r\n$3\r\nlen\r\n:0", h.Do("LCS", "a", "b", "IDX"))
	require.Equal(t, commandtest.Bulk("1.5"), h.Do("INCRBYFLOAT", "f", "1.5"))
}

// The most used commands allocate nothing on the Go heap.
func TestHotPathDoesNotAllocate(t *testing.T) {
	h := newHarness(t)
	h.Log.Keep = false
	split := func(s string) (args [][]byte) {
		for arg := range strings.SplitSeq(s, " ") {
			args = append(args, []byte(arg))
		}
		return args
	}
	h.Run(split("SET s " + strings.Repeat("v", 100)))
	h.Run(split("SET n 1"))
	h.Run(split("IDEM pending BEGIN f o 60000"))
	h.Run(split("IDEM done BEGIN f o 60000"))
	h.Run(split("IDEM done COMPLETE f o result"))
	h.Run(split("ONCE once 60000"))
	h.Run(split("LIMIT denied 1 60000"))
	for _, request := range []string{
		"GET s", "GET nosuch", "MGET s n", "STRLEN s", "SET s " + strings.Repeat("w", 100), "INCR n", "SETNX n 1",
		"SET s v XX EX 100", "SET s v NX GET", "SET s v IFEQ v PX 10000", "SETEX s 100 v", "GETEX s EX 100",
		"MSET s v n 1",
		"IDEM pending BEGIN f o 60000", "IDEM pending BEGIN g o 60000", "IDEM done BEGIN f o 60000",
		"IDEM done COMPLETE f o result", "IDEM done COMPLETE f o other",
		"ONCE once 60000", "LIMIT denied 1 60000", "LIMIT allowed 1000000000 60000",
	} {
		args := split(request)
		h.Run(args) // the first call may grow buffers
		require.NotEqual(t, byte('-'), h.Out.Buf[0], "%s: %s", request, h.Out.Buf)
		require.Zero(t, testing.AllocsPerRun(200, func() { h.Run(args) }), request)
	}
}
