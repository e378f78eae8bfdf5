//go:build integration

package lists

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// both compares with a redis-server.
type both struct{ *commandtest.Both }

func newBoth(t *testing.T, proto int) both {
	b := both{commandtest.NewBoth(t, testTable, proto)}
	b.Do("SET", "string", "value")
	return b
}

// key returns one of a few names, so that commands affect each other. One key holds a string.
func (b both) key() string {
	if b.Rnd.IntN(20) == 0 {
		return "string"
	}
	return b.Of("a", "b", "c", "d")
}

// value returns one of a few short elements, so that lists have equal neighbours, or a special
// one.
func (b both) value() string {
	switch b.Rnd.IntN(12) {
	case 0:
		return b.Of("9223372036854775807", "-9223372036854775808", "007", "-0", "1.5", "", "\x00", "\xff\r\n")
	case 1:
		return strings.Repeat("y", b.number(63, 64, 127, 128, 1000, 1024, 1025, 5000))
	}
	return b.Of("1", "2", "3")
}

func (b both) number(n ...int) int { return n[b.Rnd.IntN(len(n))] }

func (b both) values() []string {
	out := make([]string, b.number(1, 1, 2, 3, 5, 10, 40, 130, 300))
	for i := range out {
		out[i] = b.value()
	}
	return out
}

func (b both) int() string {
	if b.Rnd.IntN(3) > 0 {
		return strconv.Itoa(b.Rnd.IntN(400) - 200)
	}
	return b.Of("0", "0", "1", "-1", "2", "-2", "x", "", "1.0", "9223372036854775807", "-9223372036854775807",
		"-9223372036854775808", "9223372036854775808")
}

func (b both) side() string { return b.Of("LEFT", "RIGHT", "left", "Right", "LEFT", "RIGHT", "UP") }

func cat(first []string, more ...string) []string { return append(first, more...) }

// maybe sometimes adds the words.
func (b both) maybe(args []string, words ...string) []string {
	if b.Rnd.IntN(3) > 0 {
		return args
	}
	return append(args, words...)
}

// next runs one random command.
func (b both) next() {
	switch b.Rnd.IntN(22) {
	case 0, 1, 2, 3:
		b.Do(cat([]string{b.Of("LPUSH", "RPUSH"), b.key()}, b.values()...)...)
	case 4:
		b.Do(cat([]string{b.Of("LPUSHX", "RPUSHX"), b.key()}, b.values()...)...)
	case 5, 6:
		b.Do(b.maybe([]string{b.Of("LPOP", "RPOP"), b.key()}, b.int())...)
	case 7:
		b.Do("LLEN", b.key())
	case 8:
		b.Do("LRANGE", b.key(), b.int(), b.int())
	case 9:
		b.Do("LINDEX", b.key(), b.int())
	case 10, 11:
		b.Do("LSET", b.key(), b.int(), b.value())
	case 12, 13:
		b.Do("LINSERT", b.key(), b.Of("BEFORE", "AFTER", "before", "x"), b.value(), b.value())
	case 14, 15:
		b.Do("LREM", b.key(), b.Of("0", "1", "-1", "2", "-2", "5", "-5", b.int()), b.value())
	case 16:
		b.Do("LTRIM", b.key(), b.Of("0", "1", "10", b.int()), b.Of("-1", "-2", "-10", b.int()))
	case 17:
		args := b.maybe([]string{"LPOS", b.key(), b.value()}, "RANK", b.Of("1", "-1", "2", "-3", "300", "0", "x"))
		args = b.maybe(args, "COUNT", b.Of("0", "1", "2", b.int()))
		b.Do(b.maybe(args, b.Of("MAXLEN", "maxlen", "x"), b.Of("0", "1", "20", b.int()))...)
	case 18, 19:
		b.Do("LMOVE", b.key(), b.key(), b.side(), b.side())
	case 20:
		b.Do("RPOPLPUSH", b.key(), b.key())
	case 21:
		args := []string{"LMPOP", b.Of("1", "2", "3", "2", "0", "x"), b.key(), b.key(), b.side()}
		b.Do(b.maybe(args, "COUNT", b.Of("1", "2", "100", b.int()))...)
	}
}

func TestRandomCommandsAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for i := range testsize.Of(400, 2000) {
				b.next()
				key := b.Of("a", "b", "c", "d")
				b.Do("LRANGE", key, "0", "-1")
				b.Do("PEXPIRETIME", key)
				if i%100 == 0 {
					b.Do("PEXPIREAT", key, "33177117420000")
				}
			}
		})
	}
}

// sortArgs returns random options of SORT. BY with a star and ALPHA never come together, because
// Redis returns elements with equal texts in any order.
func (b both) sortArgs() (args []string) {
	switch b.Rnd.IntN(4) {
	case 0:
		args = cat(args, "BY", b.Of("w_*", "h_*->weight", "none_*", "w_*->", "h_*", "string*", "*"))
	case 1:
		args = cat(args, "by", b.Of("nosort", "", "#", "x->y"))
	case 2:
		args = cat(args, "ALPHA")
	}
	args = b.maybe(args, b.Of("ASC", "DESC", "desc", "DESC"))
	if b.Rnd.IntN(3) == 0 {
		args = cat(args, "LIMIT", b.Of("0", "1", "2", "-1", "100", b.int()), b.Of("0", "1", "2", "3", "-1", b.int()))
	}
	for b.Rnd.IntN(3) == 0 {
		args = cat(args, "GET", b.Of("#", "w_*", "h_*->weight", "h_*->name", "h_*->", "none_*", "nostar", "w_*->x", "string"))
	}
	return args
}

func TestSortAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for i := range 2000 {
				if i%20 == 0 {
					b.Do("DEL", "list", "set", "words")
					for range b.Rnd.IntN(12) {
						n := strconv.Itoa(b.Rnd.IntN(25) - 5)
						b.Do("RPUSH", "list", b.Of(n, n, n, "1.5", "-2e3", "0x10", "inf", "", " 7", "007"))
						b.Do("SADD", "set", n)
						b.Do("RPUSH", "words", b.Of(n, "b", "a", "", "B", "ab"))
						b.Do("SET", "w_"+n, b.Of("3", "1", "2", "10", "-1"))
						b.Do("HSET", "h_"+n, "weight", b.Of("3", "1", "2.5", "10"), "name", "name"+n)
					}
				}
				args := b.sortArgs()
				key := b.Of("list", "list", "words", "set", "none", "string")
				store := b.Rnd.IntN(4) == 0
				if key == "set" && !store && len(args) > 0 && args[0] == "by" {
					continue // a set has no order
				}
				if store {
					b.Do(cat([]string{"SORT", key, "STORE", "result"}, args...)...)
					b.Do("LRANGE", "result", "0", "-1")
					continue
				}
				b.Do(cat([]string{b.Of("SORT", "SORT_RO", "sort"), key}, args...)...)
			}
		})
	}
}

// A wrong number of arguments, and arguments that are wrong in several ways at once, so that the
// order of the checks matters.
func TestErrorsAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t, 3)
	b.Do("RPUSH", "list", "a", "b")
	for _, row := range Family {
		if row.Flags&command.Blocking != 0 {
			continue // would wait; the scripts have its errors
		}
		name := strings.ToUpper(row.Name)
		for _, key := range []string{"string", "list", "none"} {
			for _, more := range []string{
				"", " x", " x y", " string", " list", " none", " none list", " string none", " list none string", " list string",
				" 0", " 1", " -1", " 1 x", " -1 x", " 0 x", " x 0", " 9 x", " BEFORE a b", " after x b", " x a b", " 0 -1",
				" a RANK 0", " a RANK x COUNT -1", " a COUNT -1", " a COUNT x", " a MAXLEN -1", " a RANK", " a x 1",
				" none LEFT LEFT", " none LEFT x", " none x LEFT", " string LEFT RIGHT",
				" list RIGHT LEFT", " LIMIT 0", " LIMIT 0 x", " LIMIT x 0 FOO", " BY", " GET", " STORE", " ALPHA STORE none",
				" ALPHA STORE string", " ALPHA x", " DESC ALPHA GET # GET x*", " BY x* STORE none GET #",
			} {
				b.Do(strings.Fields(name + " " + key + more)...)
				b.Do("SET", "string", "value")
				b.Do("DEL", "list", "none", "x", "y", "0", "1", "-1")
				b.Do("RPUSH", "list", "a", "b")
			}
		}
		b.Do(name)
	}
	for _, request := range []string{
		"LMPOP 0 list LEFT", "LMPOP x list LEFT", "LMPOP -1 list LEFT", "LMPOP 1 list", "LMPOP 2 list LEFT", "LMPOP 1 list x",
		"LMPOP 1 list LEFT COUNT", "LMPOP 1 list LEFT COUNT 0", "LMPOP 1 list LEFT COUNT x", "LMPOP 1 list LEFT COUNT 1 COUNT 1",
		"LMPOP 1 list LEFT COUNT 0 x", "LMPOP 1 list LEFT x 1", "LMPOP 1 string LEFT COUNT 0", "LMPOP 2 none string LEFT",
		"LMPOP 2 none list RIGHT COUNT 9", "LMPOP 1 none LEFT", "LMPOP 100 none LEFT",
	} {
		b.Do(strings.Fields(request)...)
	}
}
