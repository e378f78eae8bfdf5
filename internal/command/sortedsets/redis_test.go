//go:build integration

package sortedsets

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// both compares with a redis-server.
type both struct{ *commandtest.Both }

func newBoth(t *testing.T, proto int) both {
	b := both{commandtest.NewBoth(t, testTable, proto)}
	redis := b.Redis
	b.Redis = func(args ...string) any { return shortest(redis(args...)) }
	b.others()
	return b
}

// others makes the values that are no sorted sets.
func (b both) others() {
	b.Do("SET", "string", "value")
	b.Do("DEL", "set")
	b.Do("SADD", "set", "a", "b", "7", "m1", "m2")
}

// Do requires the same reply from both. Redis forgets the sign of -0 in a small set.
func (b both) Do(args ...string) any {
	b.T.Helper()
	got, want := shortest(b.Here.Reply(args...)), b.Redis(args...)
	require.Equal(b.T, want, got, "%.300q", args)
	return got
}

// shortest writes the numbers in a reply as Redis 7.2 does, but without the sign of -0. Redis
// 7.0 sends 17 digits.
func shortest(reply any) any {
	switch r := reply.(type) {
	case []any:
		for i := range r {
			r[i] = shortest(r[i])
		}
	case string:
		if r == "-0" {
			return "0"
		}
		f, err := strconv.ParseFloat(r, 64)
		if err == nil && (len(r) > 15 && strings.Contains(r, ".") || strings.Contains(r, "e+") || strings.Contains(r, "e-")) {
			return string(resp.AppendDouble(nil, f))
		}
	}
	return reply
}

func (b both) key() string { return b.Of("a", "b", "c", "a", "b", "c", "none", "string", "set") }

func (b both) own() string { return b.Of("a", "b", "c") }

func (b both) member() string {
	return b.Of("", "a", "b", "ab", "7", "-1", "\x00", "a\x00", "\xff\r\n", strings.Repeat("n", 63+b.Rnd.IntN(3)),
		"m"+strconv.Itoa(b.Rnd.IntN(300)), "m"+strconv.Itoa(b.Rnd.IntN(10)), strings.Repeat("m", 300))
}

func (b both) score() string {
	if b.Rnd.IntN(30) == 0 {
		return b.Of("x", "", "nan", " 1", "1 ", "1e400", "-1e400", "1e-400", "0x", "1_0", "--1")
	}
	return b.Of("0", "1", "2", "-1", "3.5", "0.1", "-0", "inf", "-inf", "+Infinity", "1e20", "0x10", "123456789012345678", "1e-7",
		"2.2250738585072014e-308", strconv.Itoa(b.Rnd.IntN(50)), strconv.Itoa(b.Rnd.IntN(50)))
}

func (b both) limit() string {
	switch b.Rnd.IntN(12) {
	case 0:
		return b.Of("-inf", "+inf", "(-inf", "(inf")
	case 1:
		return b.Of("", "(", " 1", "( 1", "1e400", "(1e-400", "-", "[1", "x", "1 ", "((1")
	}
	return b.Of("", "(") + strconv.Itoa(b.Rnd.IntN(50)-2)
}

func (b both) name() string {
	switch b.Rnd.IntN(4) {
	case 0:
		return b.Of("-", "+", "-", "+", "-x", "+x", "", "x", "1")
	}
	return b.Of("(", "[") + b.member()
}

func (b both) rank() string {
	return b.Of("0", "1", "2", "5", "-1", "-2", "-5", "-200", "200", "100", "9223372036854775807", "-9223372036854775808", "x", "1.0")
}

func (b both) count() string {
	return b.Of("0", "1", "2", "3", "10", "100", "1000", "9223372036854775807", "x", "-1", "")
}

// maybe sometimes returns the words, and otherwise nothing.
func (b both) maybe(words ...string) []string {
	if b.Rnd.IntN(3) > 0 {
		return nil
	}
	return words
}

func cat(parts ...[]string) []string { return slices.Concat(parts...) }

func (b both) add() {
	args := cat([]string{"ZADD", b.Of(b.own(), b.own(), b.own(), b.key())}, b.maybe(b.Of("NX", "XX")), b.maybe(b.Of("GT", "LT", "gt")),
		b.maybe("CH"), b.maybe(b.Of("INCR", "CH", "NX")))
	if b.Rnd.IntN(8) == 0 {
		from := b.Rnd.IntN(300)
		for i := range 120 + b.Rnd.IntN(12) {
			args = append(args, strconv.Itoa(i%7), "m"+strconv.Itoa(from+i))
		}
	}
	for range 1 + b.Rnd.IntN(4)*b.Rnd.IntN(2) {
		args = append(args, b.score(), b.member())
	}
	if b.Rnd.IntN(20) == 0 {
		args = args[:len(args)-1]
	}
	b.Do(args...)
}

// level makes a sorted set whose members all have the same score, as ranges of names need.
func (b both) level(key string) {
	b.Do("DEL", key)
	args := []string{"ZADD", key}
	for range 1 + b.Rnd.IntN(200)*b.Rnd.IntN(2) + b.Rnd.IntN(10) {
		args = append(args, "7", b.member())
	}
	b.Do(args...)
}

func (b both) sources() []string {
	n := 1 + b.Rnd.IntN(4)
	args := []string{strconv.Itoa(n)}
	for range n {
		args = append(args, b.Of(b.own(), b.own(), b.own(), b.own(), "set", "none", b.key()))
	}
	if b.Rnd.IntN(20) == 0 {
		args[0] = b.Of("0", "-1", "x", "100", "9223372036854775807")
	}
	return args
}

func (b both) weights(sources []string) []string {
	args := []string{"WEIGHTS"}
	for range sources[1:] {
		args = append(args, b.Of("1", "2", "0", "-1", "0.5", "inf", b.Of("1", "x")))
	}
	return args
}

// random checks ZRANDMEMBER. The members differ from those of Redis, but not their number and
// form.
func (b both) random(key string, options ...string) {
	b.T.Helper()
	args := append([]string{"ZRANDMEMBER", key}, options...)
	got, want := b.Here.Reply(args...), b.Redis(args...)
	require.IsType(b.T, want, got, "%q", args)
	members, isList := got.([]any)
	if !isList {
		if member, isString := got.(string); isString {
			members = []any{member}
		} else {
			require.Equal(b.T, want, got, "%q", args)
		}
	} else {
		require.Len(b.T, members, len(want.([]any)), "%q", args)
	}
	distinct, withScores := map[string]bool{}, len(options) > 1
	for i := 0; i < len(members); i++ {
		pair, nested := members[i].([]any)
		require.Equal(b.T, withScores && b.Here.Sess.Proto == 3, nested, "%q", args)
		if !nested {
			pair = members[i:min(i+2, len(members))]
		}
		member := pair[0].(string)
		distinct[member] = true
		s := b.Here.Reply("ZSCORE", key, member)
		require.NotEqual(b.T, commandtest.ReplyNull{}, s)
		if withScores {
			require.Equal(b.T, s, pair[1])
		}
		if withScores && !nested {
			i++
		}
	}
	if len(options) > 0 && options[0][0] != '-' {
		n := len(members)
		if withScores && b.Here.Sess.Proto == 2 {
			n /= 2
		}
		require.Len(b.T, distinct, n, "%q: a member appears twice", args)
	}
}

// scan compares all that a scan returns, from cursor 0 until it ends.
func (b both) scan(key string, options ...string) {
	b.T.Helper()
	collect := func(ask func(args ...string) any) any {
		found := map[string]float64{} // a member may be returned twice; Redis writes some large scores in another way
		for cursor := "0"; ; {
			reply := shortest(ask(append([]string{"ZSCAN", key, cursor}, options...)...))
			page, ok := reply.([]any)
			if !ok {
				return reply
			}
			for pair := range slices.Chunk(page[1].([]any), 2) {
				score, err := strconv.ParseFloat(pair[1].(string), 64)
				require.NoError(b.T, err)
				found[pair[0].(string)] = score
			}
			if cursor = page[0].(string); cursor == "0" {
				return found
			}
		}
	}
	require.Equal(b.T, collect(b.Redis), collect(b.Here.Reply), "%q %q", key, options)
}

func (b both) ranges() {
	limit := b.maybe("LIMIT", b.Of("0", "1", "5", "-1", "1000", b.rank()), b.Of("1", "0", "-1", "10", b.rank()))
	scores := b.maybe(b.Of("WITHSCORES", "withscores", "WITHSCORES", "x"))
	switch b.Rnd.IntN(8) {
	case 0:
		b.Do(cat([]string{b.Of("ZRANGE", "ZREVRANGE"), b.key(), b.rank(), b.rank()}, scores, b.maybe("REV"))...)
	case 1:
		b.Do(cat([]string{"ZRANGE", b.key(), b.limit(), b.limit(), "BYSCORE"}, b.maybe("REV"), limit, scores)...)
	case 2:
		b.Do(cat([]string{b.Of("ZRANGEBYSCORE", "ZREVRANGEBYSCORE"), b.key(), b.limit(), b.limit()}, scores, limit)...)
	case 3:
		b.Do("ZCOUNT", b.key(), b.limit(), b.limit())
	case 4:
		b.Do(cat([]string{"ZRANGESTORE", b.own(), b.key(), b.rank(), b.rank()}, b.maybe("REV"))...)
	case 5:
		b.Do(cat([]string{"ZRANGESTORE", b.own(), b.key(), b.limit(), b.limit(), "BYSCORE"}, b.maybe("REV"), limit)...)
	case 6:
		key := b.own()
		b.level(key)
		for range 10 {
			b.Do("ZLEXCOUNT", key, b.name(), b.name())
			b.Do(cat([]string{b.Of("ZRANGEBYLEX", "ZREVRANGEBYLEX"), key, b.name(), b.name()}, limit)...)
			b.Do(cat([]string{"ZRANGE", key, b.name(), b.name(), "BYLEX"}, b.maybe("REV"), limit, b.maybe("WITHSCORES"))...)
		}
		b.Do(b.Of("ZREMRANGEBYLEX", "ZLEXCOUNT"), key, b.name(), b.name())
	case 7:
		b.Do("ZREMRANGEBYSCORE", b.key(), b.limit(), b.limit())
		b.Do("ZREMRANGEBYRANK", b.key(), b.rank(), b.rank())
	}
}

// next runs a random command.
func (b both) next() {
	switch b.Rnd.IntN(16) {
	case 0, 1, 2, 3:
		b.add()
	case 4:
		b.Do("ZINCRBY", b.key(), b.Of(b.score(), b.score(), "NX", "incr"), b.member())
	case 5:
		b.Do(cat([]string{b.Of("ZREM", "ZMSCORE"), b.key(), b.member(), b.member()}, b.maybe(b.member()))...)
	case 6:
		b.Do(b.Of("ZSCORE", "ZRANK", "ZREVRANK"), b.key(), b.member())
	case 7, 8, 9:
		b.ranges()
	case 10:
		b.Do(cat([]string{b.Of("ZPOPMIN", "ZPOPMAX"), b.key()}, b.maybe(b.count()))...)
	case 11:
		b.Do(cat([]string{"ZMPOP"}, b.sources(), []string{b.Of("MIN", "MAX", "min", "MAX", "x")}, b.maybe("COUNT", b.count()), b.maybe(b.Of("COUNT", "x")))...)
	case 12:
		b.random(b.own())
		b.random(b.own(), b.Of("0", "1", "3", "40", "1000", "-1", "-5", "x"))
		b.random(b.own(), b.Of("0", "1", "3", "40", "1000", "-1", "-5", "4611686018427387904"), b.Of("WITHSCORES", "withscores", "x"))
	case 13:
		b.scan(b.key())
		b.scan(b.key(), "COUNT", b.Of("1", "100", "10000", "0", "x"), "MATCH", b.Of("*", "m1*", "[^m]*", "", "a"))
	case 14:
		sources := b.sources()
		name := b.Of("ZUNION", "ZINTER", "ZDIFF", "ZINTERCARD", "ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE")
		args := []string{name}
		if strings.HasSuffix(name, "STORE") {
			args = append(args, b.Of(b.own(), b.own(), "string", "set"))
		}
		options := cat(b.maybe("AGGREGATE", b.Of("SUM", "MIN", "MAX", "min", "max", "AVG")), b.maybe("WITHSCORES"))
		if b.Rnd.IntN(2) == 0 {
			options = cat(b.weights(sources), options)
		}
		if strings.HasPrefix(name, "ZDIFF") && b.Rnd.IntN(4) > 0 {
			options = b.maybe("WITHSCORES")
		}
		if name == "ZINTERCARD" {
			options = b.maybe("LIMIT", b.count())
		}
		b.Do(cat(args, sources, options)...)
		b.others()
	case 15:
		b.Do(b.Of("PEXPIREAT", "DEL"), b.own(), "33177117420000")
	}
}

func TestRandomCommandsAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for range testsize.Of(1000, 3000) {
				b.next()
				key := b.own()
				b.Do("ZRANGE", key, "0", "-1", "WITHSCORES")
				b.Do("ZCARD", key)
				b.Do("PEXPIRETIME", key)
				b.Do("TYPE", key)
			}
		})
	}
}

// A wrong number of arguments, and arguments that are wrong in several ways at once, so that the
// order of the checks matters.
func TestErrorsAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t, 3)
	changed := true // a command may have changed the keys
	for _, row := range Family {
		if row.Flags&command.Blocking != 0 {
			continue // would wait; the scripts have its errors
		}
		b.Do(row.Name)
		for _, key := range []string{"string", "zset", "none", "0", "1", "2", "x"} {
			for _, more := range []string{
				"", "1", "1 a", "x a", "NX a", "1 a 2", "1 a 2 b", "NX XX 1 a", "NX GT 1 a", "GT LT 1 a", "NX XX x a", "INCR 1 a 2 b", "INCR x a 2 b",
				"INCR inf n", "INCR XX 1 a", "INCR NX 1 n", "NX XX", "CH", "x x", "inf n", "(1 (2", "[a [b", "- +", "- + WITHSCORES", "0 -1 LIMIT 0 1", "0 -1 LIMIT 0 -1",
				"0 -1 LIMIT x", "0 -1 LIMIT x 1", "0 -1 BYSCORE LIMIT x 1", "0 -1 BYSCORE BYLEX", "0 -1 REV REV", "x y BYLEX WITHSCORES", "x y BYSCORE LIMIT 0",
				"0 -1 x", "zset 0 -1", "string 0 -1", "zset x y", "none 0 -1", "zset 0 -1 WITHSCORES", "zset 0 1 BYSCORE LIMIT 1 1", "zset x y LIMIT 0 1",
				"a WITHSCORES x", "1 WITHSCORES", "1 WITHSCORES x", "-1 x", "0 x", "x WITHSCORES", "4611686018427387904 WITHSCORES", "-9223372036854775808",
				"0 COUNT", "0 COUNT 0", "0 MATCH", "0 COUNT x", "0 NOVALUES", "x COUNT x",
				"zset", "zset MIN", "zset MIN COUNT", "zset MIN COUNT 0", "zset MAX COUNT x", "zset MAX COUNT 1 COUNT 1", "zset x", "string MIN", "none MIN", "none string MIN",
				"zset MIN x 1", "zset string", "none string", "zset none", "zset zset", "zset WEIGHTS", "zset WEIGHTS x", "string WEIGHTS x", "zset WEIGHTS 1 2", "zset WEIGHTS 1 AGGREGATE",
				"zset AGGREGATE x", "zset WITHSCORES", "zset LIMIT", "zset LIMIT -1", "zset LIMIT x", "zset LIMIT 0", "zset LIMIT 1 LIMIT 0",
				"1 zset", "1 string", "1 zset WITHSCORES", "1 zset WEIGHTS 2", "1 zset AGGREGATE MAX", "0 zset", "x zset", "3 zset", "1 zset LIMIT 1", "1 zset WEIGHTS x y",
			} {
				if changed {
					b.Do("DEL", "zset", "none", "0", "1", "2", "x")
					b.others()
					b.Do("ZADD", "zset", "-inf", "n")
					changed = false
				}
				args := strings.Fields(row.Name + " " + key + " " + more)
				if len(args) == 4 && strings.Contains("zrank zrevrank", row.Name) {
					continue // Redis 7.0 has no WITHSCORE
				}
				if row.Name == "zscan" && len(args) > 2 && args[2] != "0" && args[2] != "x" {
					continue // in the middle of a scan, each server is elsewhere
				}
				_, failed := b.Do(args...).(commandtest.ReplyError)
				changed = !failed && row.Flags&command.Write != 0
			}
		}
	}
}
