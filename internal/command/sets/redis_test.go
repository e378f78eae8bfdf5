//go:build integration

package sets

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// both compares with a redis-server. The order of members may differ.
type both struct{ *commandtest.Both }

func newBoth(t *testing.T, proto int) both {
	b := both{commandtest.NewBoth(t, testTable, proto)}
	b.Do("SET", "string", "value")
	return b
}

// do compares the replies. The order of members may differ.
func (b both) do(args ...string) any {
	b.T.Helper()
	got, want := b.Here.Reply(args...), b.Redis(args...)
	require.Equal(b.T, sorted(args[0], want), sorted(args[0], got), "%.300q", args)
	return got
}

// sorted sorts the members in a reply that has them in any order.
func sorted(name string, reply any) any {
	list := func(items []any) {
		slices.SortFunc(items, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
	}
	switch r := reply.(type) {
	case commandtest.ReplySet:
		list(r)
	case []any:
		switch strings.ToUpper(name) {
		case "SMISMEMBER":
		case "SSCAN":
			list(r[1].([]any))
		default:
			list(r)
		}
	}
	return reply
}

// pick compares SPOP or SRANDMEMBER. The two servers pick different members, so Redis runs the
// command on a copy, and then removes the members that were popped here.
func (b both) pick(args ...string) {
	b.T.Helper()
	key := args[1]
	before, _ := membersOf(b.Redis("SMEMBERS", key))
	b.Redis("DEL", "copy")
	b.Redis("COPY", key, "copy")
	got, want := b.Here.Reply(args...), b.Redis(append([]string{args[0], "copy"}, args[2:]...)...)
	picked, ok := membersOf(got)
	if !ok {
		require.Equal(b.T, want, got, "%q", args)
		return
	}
	theirs, ok := membersOf(want)
	require.True(b.T, ok, "%q: %v here, %v in Redis", args, got, want)
	require.IsType(b.T, want, got, "%q", args)
	require.Len(b.T, picked, len(theirs), "%q", args)
	distinct := map[any]bool{}
	for _, member := range picked {
		require.Contains(b.T, before, member)
		distinct[member] = true
	}
	if len(args) < 3 || args[2][0] != '-' {
		require.Len(b.T, distinct, len(picked), "%q: a member appears twice", args)
	}
	if strings.EqualFold(args[0], "SPOP") && len(picked) > 0 {
		remove := []string{"SREM", key}
		for _, member := range picked {
			remove = append(remove, member.(string))
		}
		require.EqualValues(b.T, len(picked), b.Redis(remove...))
	}
}

func membersOf(reply any) ([]any, bool) {
	switch r := reply.(type) {
	case string:
		return []any{r}, true
	case []any:
		return r, true
	case commandtest.ReplySet:
		return r, true
	}
	return nil, false
}

// key returns one of a few names, so that commands affect each other. One key holds a string.
func (b both) key() string { return b.Of("a", "b", "c", "d", "e", "f", "g", "string") }

func (b both) keys(most int) []string {
	out := make([]string, 1+b.Rnd.IntN(most))
	for i := range out {
		out[i] = b.Of("a", "b", "c", "d", "e", "f")
		if b.Rnd.IntN(20) == 0 {
			out[i] = b.key()
		}
	}
	return out
}

func (b both) member() string {
	switch b.Rnd.IntN(6) {
	case 0: // next to a power of two
		edge := int64(1) << b.number(7, 8, 15, 16, 31, 32, 62)
		return strconv.FormatInt((edge+int64(b.Rnd.IntN(3)-1))*int64(1-2*b.Rnd.IntN(2)), 10)
	case 1:
		return b.Of("9223372036854775807", "-9223372036854775808", "9223372036854775808", "-9223372036854775809",
			"007", "-0", "+1", "0", "1 ", " 1", "1.0", "", "\x00", "\xff\xfe\r\n", "-", "18446744073709551615")
	case 2:
		return strings.Repeat(b.Of("x", "\x00"), 60+b.Rnd.IntN(8))
	case 3:
		return strings.Repeat("y", b.number(1, 127, 128, 255, 256, 5000))
	}
	return strconv.Itoa(b.Rnd.IntN(40) - 10)
}

func (b both) number(n ...int) int { return n[b.Rnd.IntN(len(n))] }

func (b both) members() []string {
	out := make([]string, 1+b.Rnd.IntN(8))
	for i := range out {
		out[i] = b.member()
	}
	return out
}

// many returns so many different members that a set changes its form, of numbers or of words.
func (b both) many() []string {
	out := make([]string, b.number(126, 127, 128, 129, 130, 510, 512, 514)/b.number(1, 2))
	kind, from := b.Of("%d", "word%d"), b.Rnd.IntN(300)
	for i := range out {
		out[i] = fmt.Sprintf(kind, from+i)
	}
	return out
}

func (b both) count() string {
	return b.Of("0", "1", "2", "3", "5", "10", "60", "127", "128", "600", "9223372036854775807", "", "x", "1.0", "-0", "01",
		"9223372036854775808", "-9223372036854775808")
}

func cat(first []string, more ...string) []string { return append(first, more...) }

// next runs one random command.
func (b both) next() {
	switch b.Rnd.IntN(22) {
	case 0, 1, 2:
		b.do(cat([]string{"SADD", b.key()}, b.members()...)...)
	case 3:
		b.do(cat([]string{"SADD", b.key()}, b.many()...)...)
	case 4, 5:
		b.do(cat([]string{"SREM", b.key()}, b.members()...)...)
	case 6:
		b.do(cat([]string{"SREM", b.key()}, b.many()...)...)
	case 7:
		b.do("SISMEMBER", b.key(), b.member())
	case 8:
		b.do(cat([]string{"SMISMEMBER", b.key()}, b.members()...)...)
	case 9:
		b.do("SCARD", b.key())
	case 10, 11:
		b.do("SMOVE", b.key(), b.key(), b.member())
	case 12:
		b.pick(b.Of("SPOP", "SRANDMEMBER"), b.key())
	case 13:
		b.pick(b.Of("SPOP", "SRANDMEMBER"), b.key(), b.count())
	case 14:
		b.pick("SRANDMEMBER", b.key(), b.Of("-1", "-2", "-10", "-300"))
	case 15, 16:
		b.do(cat([]string{b.Of("SINTER", "SUNION", "SDIFF")}, b.keys(9)...)...)
	case 17, 18:
		b.do(cat([]string{b.Of("SINTERSTORE", "SUNIONSTORE", "SDIFFSTORE"), b.key()}, b.keys(9)...)...)
		b.do("SET", "string", "value") // it may have been replaced
	case 19:
		keys := b.keys(3)
		args := cat([]string{"SINTERCARD", strconv.Itoa(len(keys) + b.number(0, 0, 0, 0, 1, -1))}, keys...)
		if b.Rnd.IntN(2) == 0 {
			args = cat(args, b.Of("LIMIT", "limit", "LIMIT", "COUNT"), b.Of("0", "1", "2", "-1", "x", "9223372036854775807"))
		}
		b.do(args...)
	case 20:
		args := []string{"SSCAN", b.key(), b.Of("0", "0", "0", "0", "", "x", "-1x")}
		if b.Rnd.IntN(2) == 0 {
			args = cat(args, "MATCH", b.Of("*", "1*", "word*", "[^1]*", ""))
		}
		b.do(cat(args, "COUNT", b.Of("10000", "10000", "10000", "0", "-1", "x"))...)
	case 21:
		b.do("PEXPIREAT", b.key(), "33177117420000")
	}
}

func TestRandomCommandsAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for range testsize.Of(600, 3000) {
				b.next()
				key := b.key()
				b.do("SMEMBERS", key)
				b.do("PEXPIRETIME", key)
			}
		})
	}
}

// A wrong number of arguments, and arguments that are wrong in several ways at once, so that the
// order of the checks matters.
func TestErrorsAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t, 3)
	b.do("SADD", "set", "a", "b")
	for _, row := range Family {
		name := strings.ToUpper(row.Name)
		for _, key := range []string{"string", "set", "none"} {
			for _, more := range []string{
				"", " x", " x y", " string", " set", " none", " none string", " string none", " set none string", " set string",
				" 0", " 1", " -1", " 1 x", " -1 x", " 0 x", " 0 COUNT", " 0 COUNT 0", " 0 COUNT x", " 0 MATCH", " 0 TYPE set",
				" 0 NOVALUES", " x COUNT x", " 0 COUNT 5 x", " string x", " none x", " set x",
			} {
				args := strings.Fields(name + " " + key + more)
				if row.Name == "sscan" && len(args) > 2 && strings.Contains("1 -1", args[2]) {
					continue // in the middle of a scan, each server is elsewhere
				}
				if row.Name == "spop" || row.Name == "srandmember" {
					b.pick(args...)
				} else {
					b.do(args...)
				}
				b.do("SET", "string", "value")
				b.do("DEL", "set", "none", "x", "y", "0", "1", "-1")
				b.do("SADD", "set", "a", "b")
			}
		}
		b.do(name)
	}
	for _, request := range []string{
		"SINTERCARD 0 set", "SINTERCARD x set", "SINTERCARD -1 set", "SINTERCARD 2 set", "SINTERCARD 1 set LIMIT",
		"SINTERCARD 1 set LIMIT x", "SINTERCARD 1 set LIMIT -1", "SINTERCARD 1 string LIMIT -1", "SINTERCARD 1 string x 1",
		"SINTERCARD 1 set limit 1 LIMIT 0", "SINTERCARD 9223372036854775807 set", "SINTERCARD 9223372036854775808 set",
		"SINTERCARD 2 none string", "SINTERCARD 3 set LIMIT 1", "SINTERCARD 1 set set",
	} {
		b.do(strings.Fields(request)...)
	}
}
