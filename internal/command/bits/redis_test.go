//go:build integration

package bits

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// maxBulkBytes is the smallest proto-max-bulk-len that redis-server accepts.
const maxBulkBytes = 1 << 20

// TestAgainstRedis sends the same random commands to redis-server, and compares the replies.
// Many offsets are near the end of a string, of the longest allowed string, or of the numbers
// of 64 bits.
func TestAgainstRedis(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	h := newHarness(t)
	h.Ctx.MaxBulkBytes = maxBulkBytes
	seed := testsize.Seed(t)
	g := &generator{rand.New(rand.NewPCG(seed, 1))}
	ask := func(args ...string) any { return commandtest.AskRedis(t, conn, in, args...) }
	ask("CONFIG", "SET", "proto-max-bulk-len", fmt.Sprint(maxBulkBytes))
	for step := range testsize.Of(500, 1500) {
		k := g.key()
		switch g.IntN(100) {
		case 0: // the key expires
			h.Do("PEXPIREAT", k, fmt.Sprint(h.Ctx.NowMilli+1))
			h.Ctx.NowMilli++
			ask("DEL", k)
		case 1:
			h.Do("EXPIRE", k, "100000")
			ask("EXPIRE", k, "100000")
		}
		args := g.command()
		require.Equal(t, ask(args...), h.Reply(args...), "seed %d, step %d: %q", seed, step, args)
		k = args[1]
		if args[0] == "BITOP" {
			k = args[2]
		}
		require.True(t, ask("GET", k) == h.Reply("GET", k), "seed %d, after step %d: %q", seed, step, args)
		require.Equal(t, ask("TTL", k).(int64) > 0, h.Reply("TTL", k).(int64) > 0, "seed %d, after step %d: %q", seed, step, args)
	}
}

type generator struct{ *rand.Rand }

func (g *generator) of(words ...string) string { return words[g.IntN(len(words))] }

func (g *generator) key() string { return g.of("a", "b", "c", "d", "e") }

// offset returns the offset of a bit, and sometimes an invalid one.
func (g *generator) offset() string {
	switch g.IntN(40) {
	case 0:
		return fmt.Sprint(maxBulkBytes*8 - g.IntN(70))
	case 1:
		return fmt.Sprint(maxBulkBytes*8 + g.IntN(9))
	case 2:
		return g.of("-1", "x", "", "01", "9223372036854775807", "9223372036854775808", "#1", "4294967296")
	case 3, 4:
		return fmt.Sprint(g.IntN(80_000))
	}
	return fmt.Sprint(g.IntN(300))
}

// index returns a start or an end.
func (g *generator) index() string {
	if g.IntN(8) == 0 {
		return g.of("9223372036854775807", "-9223372036854775808", "-9223372036854775807", fmt.Sprint(maxBulkBytes*8-1))
	}
	return fmt.Sprint(g.IntN(600) - 300)
}

func (g *generator) command() []string {
	switch g.IntN(12) {
	case 0, 1:
		return []string{"SETBIT", g.key(), g.offset(), g.of("0", "1", "1", "1", "2")}
	case 2:
		return []string{"GETBIT", g.key(), g.offset()}
	case 3, 4:
		return g.rangeOf([]string{"BITCOUNT", g.key()}, 2)
	case 5, 6:
		return g.rangeOf([]string{"BITPOS", g.key(), g.of("0", "1")}, 1+g.IntN(2))
	case 7, 8:
		args := []string{"BITOP", g.of("AND", "or", "XOR", "NOT"), g.key(), g.of("nosuch", g.key())}
		for args[1] != "NOT" && g.IntN(3) > 0 {
			args = append(args, g.key())
		}
		return args
	case 9:
		fill := g.of("\x00", "\xff", "\xa5", "text")
		return []string{"SET", g.key(), strings.Repeat(fill, g.IntN(40)) + g.of("", "\x01", "\xfe")}
	}
	return g.fields()
}

// rangeOf adds this many indexes to args, and often their unit. Sometimes it adds nothing.
func (g *generator) rangeOf(args []string, indexes int) []string {
	if g.IntN(4) == 0 {
		return args
	}
	for range indexes {
		args = append(args, g.index())
	}
	if indexes == 2 && g.IntN(2) == 0 {
		args = append(args, g.of("BIT", "bit", "BYTE"))
	}
	return args
}

func (g *generator) fields() []string {
	args := []string{g.of("BITFIELD", "BITFIELD", "BITFIELD", "BITFIELD_RO"), g.key()}
	for range g.IntN(7) {
		width := 1 + g.IntN(64)
		encoding := fmt.Sprint(g.of("i", "u"), width)
		if g.IntN(30) == 0 {
			encoding = g.of("u64", "i65", "i0", "x8", "", "i", "u08")
		}
		offset := g.offset()
		if g.IntN(4) == 0 {
			offset = fmt.Sprint("#", g.IntN(20))
		}
		switch g.IntN(8) {
		case 0, 1, 2:
			args = append(args, "GET", encoding, offset)
		case 3, 4:
			args = append(args, "SET", encoding, offset, g.number(width))
		case 5, 6:
			args = append(args, "INCRBY", encoding, offset, g.number(width))
		default:
			args = append(args, "OVERFLOW", g.of("WRAP", "SAT", "SAT", "FAIL", "fail", "X"))
		}
	}
	return args
}

// number returns a number that is often near the limits of a field of this width.
func (g *generator) number(width int) string {
	switch g.IntN(6) {
	case 0:
		return g.of("9223372036854775807", "-9223372036854775808", "0", "-1", "1", "x")
	case 1:
		return fmt.Sprint(int64(g.Uint64()))
	}
	n := int64(1)<<(width-1) - 2 + int64(g.IntN(4))
	if g.IntN(2) == 0 {
		n = -n
	}
	return fmt.Sprint(n)
}
