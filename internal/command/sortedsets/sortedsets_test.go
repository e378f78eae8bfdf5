package sortedsets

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

// A command that changes nothing writes nothing, so that WATCH sees no change.
func TestNoChangeIsNoWrite(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, ":2", h.Do("ZADD", "a", "1", "x", "2", "y"))
	h.RequireSilent(func() {
		for _, request := range []string{
			"ZADD a 1 x 2 y", "ZADD a CH 1 x", "ZADD a NX 5 x 6 y", "ZADD a XX 5 new", "ZADD a GT 0 x", "ZADD a LT 9 x 9 y", "ZADD a -0 zero XX",
			"ZADD a INCR 0 x", "ZADD a NX INCR 1 x", "ZADD none XX 1 x", "ZINCRBY a 0 x", "ZREM a none", "ZREM none x", "ZPOPMIN a 0", "ZPOPMAX none 3",
			"ZMPOP 2 none nosuch MIN", "ZREMRANGEBYRANK a 5 6", "ZREMRANGEBYSCORE a (2 +inf", "ZREMRANGEBYLEX a (z +", "ZUNIONSTORE none 1 nosuch",
			"ZRANGESTORE none a 5 6", "ZUNION 2 a a", "ZRANDMEMBER a 5", "ZSCAN a 0",
		} {
			h.Do(strings.Fields(request)...)
		}
	})
}

// Only the members that change are written to the log, and a range is written as its ranks.
func TestLogHasOnlyChanges(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Do("ZADD", "a", "1", "x", "2", "y", "3", "z")
	records := h.Written(func() { h.Do("ZADD", "a", "GT", "0", "x", "5", "y", "1", "z", "4", "y") })
	require.Len(t, records, 1)
	want := op.Elements{}
	want.Scored(5, []byte("y"))
	require.Equal(t, want.Bytes, records[0].Value)
	records = h.Written(func() { h.Do("ZPOPMIN", "a", "2") })
	require.Len(t, records, 1)
	require.Equal(t, op.Cut, records[0].Code)
}

// A short request can write much: then the command first asks whether the disk has room.
func TestNeedsRoom(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Do("ZADD", "a", "1", strings.Repeat("x", 100))
	room := 99
	h.Host().Room = &room
	h.RequireSilent(func() {
		for _, request := range []string{"ZRANGESTORE b a 0 -1", "ZUNIONSTORE b 1 a", "ZINTERSTORE a 1 a", "ZDIFFSTORE b 1 a"} {
			require.Equal(t, "-MISCONF no room", h.Do(strings.Fields(request)...), request)
		}
	})
	require.Equal(t, ":0", h.Do("ZRANGESTORE", "a", "a", "5", "6"), "an empty result only deletes")
}

// A scan in steps returns each member of a large sorted set once, even if all have one score.
func TestScanInSteps(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	for _, scores := range []int{1, 10, 1_000_000} {
		h := newHarness(t)
		want := map[string]string{}
		for i := range 5000 {
			member, score := fmt.Sprint("member:", i), strconv.Itoa(random.IntN(scores))
			want[member] = score
			h.Do("ZADD", "a", score, member)
		}
		got, steps := map[string]string{}, 0
		for cursor := "0"; steps == 0 || cursor != "0"; steps++ {
			reply := h.Reply("ZSCAN", "a", cursor, "COUNT", "50").([]any)
			cursor = reply[0].(string)
			for pair := range slices.Chunk(reply[1].([]any), 2) {
				require.Empty(t, got[pair[0].(string)], "%s comes twice", pair[0])
				got[pair[0].(string)] = pair[1].(string)
			}
		}
		require.Equal(t, want, got)
		require.Greater(t, steps, 5000/200)
	}
}

// The access clock tells eviction which keys are in use, even if a command changes nothing.
func TestMarksTheKeyAsUsed(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Do("ZADD", "a", "1", "x")
	for _, request := range []string{
		"ZADD a 1 x", "ZADD a NX INCR 1 x", "ZINCRBY a 0 x", "ZREM a y", "ZSCORE a x", "ZCARD a", "ZRANGE a 0 1", "ZUNION 1 a", "ZREMRANGEBYSCORE a 5 6",
	} {
		h.Ctx.NowMilli += 60_000
		require.Equal(t, ":60", h.Do("OBJECT", "IDLETIME", "a"), request)
		h.Do(strings.Fields(request)...)
		require.Equal(t, ":0", h.Do("OBJECT", "IDLETIME", "a"), request)
	}
}

func TestFrequentCommandsAllocateLittle(t *testing.T) {
	h := newHarness(t)
	h.Log.Keep = false
	for i := range 500 {
		h.Do("ZADD", "a", strconv.Itoa(i), fmt.Sprint("member:", i))
	}
	for _, request := range []string{
		"ZSCORE a member:7", "ZRANK a member:7", "ZCARD a", "ZCOUNT a 5 50", "ZRANGE a 0 10 WITHSCORES", "ZRANGEBYSCORE a 5 50",
		"ZADD a 7 member:7", "ZINCRBY a 1 member:7", "ZADD a GT CH 1 member:9",
	} {
		args := commandtest.Args(strings.Fields(request)...)
		h.Run(args) // the first call may grow buffers
		require.NotEqual(t, byte('-'), h.Out.Buf[0], "%s: %s", request, h.Out.Buf)
		most := 0.0
		if strings.HasPrefix(request, "ZRANGE") {
			most = 1 // the Collection
		}
		require.LessOrEqual(t, testing.AllocsPerRun(200, func() { h.Run(args) }), most, request)
	}
}

// One operation is one command on a sorted set of a million members.
func BenchmarkMillion(b *testing.B) {
	const members = 1_000_000
	for _, same := range []bool{false, true} {
		h := newHarness(b)
		h.Log.Keep = false
		score := func(i int) string {
			if same {
				return "0"
			}
			return strconv.Itoa(i * 7919 % members)
		}
		for i := 0; i < members; i += 100 {
			args := []string{"ZADD", "a"}
			for j := i; j < i+100; j++ {
				args = append(args, score(j), fmt.Sprint("member:", j))
			}
			h.Do(args...)
		}
		cursor := "0"
		for _, x := range []struct {
			name string
			run  func(i int)
		}{
			{"ZSCORE", func(i int) { h.Do("ZSCORE", "a", fmt.Sprint("member:", i*7919%members)) }},
			{"ZADD", func(i int) { h.Do("ZADD", "a", score(i+1), fmt.Sprint("member:", i*7919%members)) }},
			{"ZRANK", func(i int) { h.Do("ZRANK", "a", fmt.Sprint("member:", i*7919%members)) }},
			{"ZRANGE10", func(i int) { h.Do("ZRANGE", "a", strconv.Itoa(i*7919%members), strconv.Itoa(i*7919%members+9)) }},
			{"ZSCAN", func(int) { cursor = strings.SplitN(h.Do("ZSCAN", "a", cursor), "\r\n", 4)[2] }},
		} {
			b.Run(fmt.Sprintf("%s/sameScore=%v", x.name, same), func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					x.run(i)
				}
			})
		}
	}
}
