package transcript

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// TestScanWalk checks that SCAN returns every key that exists during the whole walk, while
// others are added and deleted, for any COUNT, and that the walk ends.
func TestScanWalk(t *testing.T) {
	kept := testsize.Of(1500, 3000)
	for _, shards := range []int{1, 4, 16} {
		for _, count := range []string{"1", "10", "1000"} {
			t.Run(fmt.Sprintf("shards%d/count%s", shards, count), func(t *testing.T) {
				t.Parallel()
				conn, err := startMemory(t, localOptions{shards: shards}).Dial()
				require.NoError(t, err)
				for i := range kept {
					mustDo(t, conn, "SET", fmt.Sprintf("kept:%d", i), "x")
				}
				seen := walk(t, conn, count)
				for i := range kept {
					require.True(t, seen[fmt.Sprintf("kept:%d", i)], "kept:%d is missing", i)
				}
			})
		}
	}
}

// walk scans the whole database while it changes other keys.
func walk(t *testing.T, conn Conn, count string) map[string]bool {
	rnd := rand.New(rand.NewPCG(7, 7))
	seen := map[string]bool{}
	cursor, calls := "0", 0
	for {
		for range 3 {
			mustDo(t, conn, "SET", fmt.Sprintf("passing:%d", rnd.IntN(20000)), "x")
			mustDo(t, conn, "DEL", fmt.Sprintf("passing:%d", rnd.IntN(20000)))
		}
		rep := mustDo(t, conn, "SCAN", cursor, "COUNT", count, "MATCH", "kept:*")
		for _, k := range rep.Items[1].Items {
			seen[string(k.Text)] = true
		}
		cursor = string(rep.Items[0].Text)
		if calls++; cursor == "0" {
			return seen
		}
		require.Less(t, calls, 1_000_000, "the walk does not end")
	}
}

// A cursor is the same after Lua has made a number of it and text again, which keeps 14 digits. So it also fits
// into a number of JavaScript.
func TestCursorsSurviveLua(t *testing.T) {
	const n = 2000
	const scan = `
		local cursor, seen, n = '0', {}, 0
		repeat
			local args = {unpack(ARGV)}
			args[#args + 1] = cursor
			local reply = redis.call(unpack(args))
			cursor = tostring(tonumber(reply[1]))
			assert(cursor == reply[1], reply[1] .. ' became ' .. cursor)
			for _, name in ipairs(reply[2]) do
				if name:sub(1, 2) == 'n:' and not seen[name] then seen[name], n = true, n + 1 end
			end
		until cursor == '0'
		return n`
	conn, err := startMemory(t, localOptions{shards: 4}).Dial()
	require.NoError(t, err)
	for i := range n {
		name := fmt.Sprintf("n:%d", i)
		mustDo(t, conn, "HSET", "h", name, "v")
		mustDo(t, conn, "SADD", "s", name)
		mustDo(t, conn, "ZADD", "z", "1", name)
		mustDo(t, conn, "DEDUP", name, "CLAIM", "60000")
		mustDo(t, conn, "IDEM", name+":idem", "BEGIN", "fingerprint", "owner", "60000")
	}
	for command, want := range map[string]int64{"SCAN": 2 * n, "HSCAN h": n, "SSCAN s": n, "ZSCAN z": n, "IDEM SCAN": n, "DEDUP SCAN": n} {
		require.Equal(t, want, mustDo(t, conn, append([]string{"EVAL", scan, "0"}, strings.Fields(command)...)...).Int, command)
	}
}

func mustDo(t *testing.T, conn Conn, words ...string) Reply {
	t.Helper()
	rep, err := Do(conn, words...)
	require.NoError(t, err)
	require.NotEqual(t, byte('-'), rep.Type, "%q: %s", words, rep)
	return rep
}
