//go:build integration

package transcript

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestIntegerSetsAsInRedis compares the order of members, which TestDifferential ignores.
func TestIntegerSetsAsInRedis(t *testing.T) {
	forEachSeed(t, []string{"7.0"}, func(t *testing.T, g *generator, p *pair, _ *memory, _ *oracle) {
		for _, most := range []int{5, 512, 700} {
			p.equal(t, "CONFIG", "SET", "set-max-intset-entries", strconv.Itoa(most))
			p.equal(t, "FLUSHALL")
			for range most { // so that the union is an intset too
				member := strconv.FormatInt(int64(g.rnd.Uint64())>>g.rnd.IntN(64), 10)
				p.equal(t, "SADD", "all", member)
				p.equal(t, "SADD", g.of("a", "b"), member)
			}
			for _, args := range [][]string{
				{"SMEMBERS", "all"}, {"SSCAN", "all", "0"}, {"SSCAN", "all", "0", "MATCH", "*1"}, {"OBJECT", "ENCODING", "all"},
				{"SINTER", "all", "a"}, {"SUNION", "a", "b"}, {"SDIFF", "all", "a"}, {"SUNIONSTORE", "c", "b", "a"}, {"SMEMBERS", "c"},
				{"SORT", "all", "BY", "nosort", "LIMIT", "1", "3"}, {"SRANDMEMBER", "all", "1000"}, {"SPOP", "all", "1000"},
			} {
				p.equal(t, args...)
			}
		}
	})
}

// score returns a number of any size, or one like those that applications use.
func (g *generator) score() string {
	f := math.Float64frombits(g.rnd.Uint64())
	switch g.rnd.IntN(6) {
	case 0:
		f = float64(int64(g.rnd.Uint64()) >> g.rnd.IntN(16))
	case 1:
		f = math.Ldexp(1, g.rnd.IntN(2098)-1074)
	case 2:
		f = 1.8e9 * g.rnd.Float64()
	case 3:
		return fmt.Sprintf("%de%d", 1+g.rnd.Int64N(1<<g.rnd.IntN(60)), g.rnd.IntN(50)-25)
	}
	if math.IsNaN(f) {
		f = math.Inf(1)
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

// sameScores is equal, except where Redis has not found the fewest or closest digits of a double. That is so for
// about one in a thousand.
func (p *pair) sameScores(t *testing.T, args ...string) {
	t.Helper()
	var compare func(h, r Reply)
	compare = func(h, r Reply) {
		require.Equal(t, r.Type, h.Type)
		require.Len(t, h.Items, len(r.Items))
		for i := range h.Items {
			compare(h.Items[i], r.Items[i])
		}
		ours, theirs := string(h.Text), string(r.Text)
		if ours == theirs {
			return
		}
		f, err := strconv.ParseFloat(theirs, 64)
		require.NoError(t, err)
		require.False(t, f == math.Trunc(f) && math.Abs(f) <= 1<<62, "%s instead of %s", ours, theirs)
		require.NotEqual(t, digitsOf(theirs), digitsOf(ours), "%s instead of %s", ours, theirs)
		back, err := strconv.ParseFloat(ours, 64)
		require.NoError(t, err)
		require.Equal(t, f, back)
	}
	compare(p.both(t, args...))
}

func digitsOf(double string) string {
	mantissa, _, _ := strings.Cut(double, "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

func TestScoresAsInRedis(t *testing.T) {
	forEachSeed(t, redisSince("8.8"), func(t *testing.T, g *generator, p *pair, _ *memory, _ *oracle) {
		for range 10 {
			add := []string{"ZADD", "z"}
			for i := range 1000 {
				add = append(add, g.score(), strconv.Itoa(i))
			}
			p.equal(t, add...)
			p.sameScores(t, "ZRANGE", "z", "0", "-1", "WITHSCORES")
			p.sameScores(t, "EVAL", "return {{double = tonumber(ARGV[1])}, redis.call('ECHO', tonumber(ARGV[1]))}", "0", g.score())
			p.equal(t, "SADD", "s", g.smallInt())
			p.sameScores(t, g.of("ZUNION", "ZINTER"), "2", "z", "s", "WEIGHTS", g.of("1", "0", "2.5"), "3", "AGGREGATE", g.of("COUNT", "SUM"), "WITHSCORES")
		}
	})
}
