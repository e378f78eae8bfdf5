//go:build integration

package hashes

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

// both compares with a redis-server. The order of fields may differ.
type both struct{ *commandtest.Both }

func newBoth(t *testing.T, proto int) both {
	b := both{commandtest.NewBoth(t, testTable, proto)}
	b.Do("SET", "string", "value")
	return b
}

// sorted sorts a reply whose fields may come in any order. width is 2 if a value follows each
// field.
func sorted(reply any, width int) any {
	var items []any
	switch r := reply.(type) {
	case []any:
		items = r
	case commandtest.ReplyMap:
		items = r
	default:
		return reply
	}
	groups := slices.Collect(slices.Chunk(items, width))
	slices.SortFunc(groups, func(a, b []any) int { return strings.Compare(a[0].(string), b[0].(string)) })
	sorted := slices.Concat(groups...)
	if _, isMap := reply.(commandtest.ReplyMap); isMap {
		return commandtest.ReplyMap(sorted)
	}
	return append([]any{}, sorted...)
}

// unordered compares replies whose fields may come in any order.
func (b both) unordered(width int, args ...string) any {
	b.T.Helper()
	got, want := sorted(b.Here.Reply(args...), width), sorted(b.Redis(args...), width)
	require.Equal(b.T, want, got, "%.300q", args)
	return got
}

// scan compares all that a scan returns, from cursor 0 until it ends.
func (b both) scan(key string, options ...string) {
	b.T.Helper()
	collect := func(ask func(args ...string) any) any {
		found := map[string]string{} // a field may be returned twice
		for cursor := "0"; ; {
			reply := ask(append([]string{"HSCAN", key, cursor}, options...)...)
			page, ok := reply.([]any)
			if !ok {
				return reply
			}
			for pair := range slices.Chunk(page[1].([]any), 2) {
				found[pair[0].(string)] = pair[1].(string)
			}
			if cursor = page[0].(string); cursor == "0" {
				return found
			}
		}
	}
	require.Equal(b.T, collect(b.Redis), collect(b.Here.Reply), "%q %q", key, options)
}

// random checks HRANDFIELD. The fields differ from those of Redis, but not their number and
// form.
func (b both) random(key string, options ...string) {
	b.T.Helper()
	args := append([]string{"HRANDFIELD", key}, options...)
	got, want := b.Here.Reply(args...), b.Redis(args...)
	require.IsType(b.T, want, got, "%q", args)
	fields, isList := got.([]any)
	if !isList {
		if field, isString := got.(string); isString {
			require.EqualValues(b.T, 1, b.Here.Reply("HEXISTS", key, field))
			return
		}
		require.Equal(b.T, want, got, "%q", args)
		return
	}
	require.Len(b.T, fields, len(want.([]any)), "%q", args)
	if len(options) > 1 {
		fields = b.withoutValues(key, fields)
	}
	distinct := map[any]bool{}
	for _, field := range fields {
		require.EqualValues(b.T, 1, b.Here.Reply("HEXISTS", key, field.(string)))
		distinct[field] = true
	}
	if options[0][0] != '-' {
		require.Len(b.T, distinct, len(fields), "%q: a field appears twice", args)
	}
}

// withoutValues checks the values in a reply and returns the fields.
func (b both) withoutValues(key string, reply []any) (fields []any) {
	if b.Here.Sess.Proto == 3 {
		for i := range reply {
			require.Len(b.T, reply[i], 2)
		}
		reply = slices.Concat(slices.Collect(func(yield func([]any) bool) {
			for _, pair := range reply {
				yield(pair.([]any))
			}
		})...)
	}
	for pair := range slices.Chunk(reply, 2) {
		require.Equal(b.T, b.Here.Reply("HGET", key, pair[0].(string)), pair[1])
		fields = append(fields, pair[0])
	}
	return fields
}

func (b both) key() string { return b.Of("a", "b", "c", "a", "b", "c", "none", "string") }

func (b both) field() string {
	return b.Of("f", "g", "h", "i", "", "0", "7", "-1", "007", "\x00", "\xff\r\n", strings.Repeat("n", 63+b.Rnd.IntN(3)),
		strconv.Itoa(b.Rnd.IntN(600)), strings.Repeat("m", 300))
}

func (b both) value() string {
	return b.Of("", "v", "0", "12", "-7", "007", "3.25", "1e3", "inf", "9223372036854775807", "-9223372036854775808",
		"18446744073709551616", " 1", "\x00\xff\r\n", strings.Repeat("v", 63+b.Rnd.IntN(3)), strings.Repeat("w", 5000))
}

func (b both) increment() string {
	return b.Of("1", "-1", "0", "100", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "0.1", "-2.5",
		"1e2", "01", "+1", "", "x", " 1", "nan", "inf", "-inf", "1e4932")
}

func (b both) fields(first ...string) []string {
	for range 1 + b.Rnd.IntN(5) {
		first = append(first, b.field())
	}
	return first
}

// pairs returns fields with values. Sometimes a value is missing, and sometimes there are so
// many that the hash changes its form.
func (b both) pairs(first ...string) []string {
	if b.Rnd.IntN(8) == 0 {
		from := b.Rnd.IntN(300)
		for i := range 120 + b.Rnd.IntN(12) {
			first = append(first, strconv.Itoa(from+i), "v")
		}
	}
	for range 1 + b.Rnd.IntN(4) {
		first = append(first, b.field(), b.value())
	}
	if b.Rnd.IntN(20) == 0 {
		return append(first, "f")
	}
	return first
}

// next runs a random command for this key.
func (b both) next(key string) {
	switch b.Rnd.IntN(18) {
	case 0, 1, 2:
		b.Do(b.pairs(b.Of("HSET", "HSET", "HMSET", "hset"), key)...)
	case 3:
		b.Do("HSETNX", key, b.field(), b.value())
	case 4, 5:
		b.Do(b.Of("HGET", "HEXISTS", "HSTRLEN"), key, b.field())
	case 6:
		b.Do(b.fields("HMGET", key)...)
	case 7:
		b.Do(b.fields("HDEL", key)...)
	case 8: // delete many, sometimes all
		names := []string{"HDEL", key}
		for i := range 600 {
			names = append(names, strconv.Itoa(i))
		}
		b.Do(names...)
	case 9, 10:
		b.Do("HINCRBY", key, b.field(), b.increment())
	case 11, 12:
		b.Do("HINCRBYFLOAT", key, b.field(), b.increment())
	case 13:
		b.random(key)
	case 14:
		b.random(key, b.Of("0", "1", "2", "5", "30", "127", "9223372036854775807", "-1", "-2", "-300", "x", ""))
	case 15:
		b.random(key, b.Of("0", "1", "2", "5", "30", "127", "4611686018427387903", "4611686018427387904", "-1", "-2", "-300"),
			b.Of("WITHVALUES", "withvalues", "x"))
	case 16:
		b.scan(key)
		b.scan(key, "COUNT", b.Of("1", "100", "10000", "0", "x"), "MATCH", b.Of("*", "1*", "[^1]*", "", "f"))
	case 17:
		b.Do(b.Of("PEXPIREAT", "DEL"), key, "33177117420000")
		b.Do("SET", "string", "value")
	}
}

func TestRandomCommandsAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for range testsize.Of(600, 2000) {
				key := b.key()
				b.next(key)
				b.unordered(2, "HGETALL", key)
				b.Do("HLEN", key)
				b.Do("PEXPIRETIME", key)
				if b.Rnd.IntN(10) == 0 {
					b.unordered(1, "HKEYS", key)
					b.unordered(1, "HVALS", key)
				}
			}
		})
	}
}

// A wrong number of arguments, and arguments that are wrong in several ways at once, so that the
// order of the checks matters.
func TestErrorsAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t, 3)
	for _, row := range Family {
		if known := b.Redis("COMMAND", "INFO", row.Name).([]any); known[0] == any(commandtest.ReplyNull{}) {
			continue // Redis 7.4 and 8 have more commands
		}
		b.Do(row.Name)
		for _, key := range []string{"string", "hash", "none"} {
			for _, more := range []string{
				"", "f", "f v", "f v g", "f v g w", "f 1", "f x", "f inf", "f nan", "f 1 x", "n 1", "n 9223372036854775807", "n inf",
				"n 1e4932", "1", "0 x", "0 x y", "-1 x", "x WITHVALUES", "x x", "1 WITHVALUES x", "4611686018427387904 WITHVALUES",
				"-4611686018427387904 WITHVALUES", "-4611686018427387904 x", "-9223372036854775808", "-9223372036854775808 x",
				"0 COUNT", "0 COUNT 0", "0 COUNT x", "0 COUNT -1", "0 MATCH", "0 MATCH x COUNT", "0 TYPE hash", "0 x 1",
				"0 COUNT 5 x", "x COUNT x", "-", "+0", "00", "18446744073709551616",
			} {
				b.Do("DEL", "hash", "none")
				b.Do("HSET", "hash", "n", "1")
				args := strings.Fields(row.Name + " " + key + " " + more)
				b.Do(args...)
			}
		}
	}
}
