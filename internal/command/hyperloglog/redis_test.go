//go:build integration

package hyperloglog

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func newBoth(t *testing.T) *commandtest.Both { return commandtest.NewBoth(t, testTable, 2) }

func elements(rnd *rand.Rand, n, among int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = strings.Repeat("e", rnd.IntN(12)) + strconv.Itoa(rnd.IntN(among))
	}
	return out
}

// The values have the same bytes as in Redis. The test avoids PFCOUNT with a single key, because
// Redis then stores the count in the value.
func TestValuesAreThoseOfRedis(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"0", "40", "3000", "20000"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			b := newBoth(t)
			require.Equal(t, "OK", b.Redis("CONFIG", "SET", "hll-sparse-max-bytes", limit))
			bytes, err := strconv.Atoi(limit)
			require.NoError(t, err)
			b.Here.Ctx.HLLSparseMaxBytes = int64(max(bytes, 1))
			key := func() string { return fmt.Sprint("k", b.Rnd.IntN(5)) }
			for range 400 {
				changed := key()
				switch b.Rnd.IntN(10) {
				case 0:
					b.Do("DEL", changed)
				case 1:
					b.Do("PFMERGE", changed, key(), key())
				case 2:
					b.Do("PFCOUNT", changed, key(), key())
				default:
					among := []int{10, 1000, 100_000}[b.Rnd.IntN(3)]
					b.Do(append([]string{"PFADD", changed}, elements(b.Rnd, b.Rnd.IntN(100), among)...)...)
				}
				b.Do("GET", changed)
				b.Do("OBJECT", "ENCODING", changed)
			}
		})
	}
}

// Compares estimates for many sizes. Hapax computes them from the registers, or reads them from
// a value in which Redis stored them.
func TestCountsAreThoseOfRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t)
	for size := 1; size < 3_000_000; size += size/3 + 1 {
		b.Do(append([]string{"PFADD", "k"}, elements(b.Rnd, min(size, 20_000), 1<<40)...)...)
		b.Do("PFCOUNT", "k")
		stored := b.Redis("GET", "k").(string)
		require.Equal(t, "+OK", b.Here.Do("SET", "copy", stored))
		require.Equal(t, b.Redis("PFCOUNT", "k"), b.Here.Reply("PFCOUNT", "copy"))
	}
	// Register values that are too high to be reached by adding elements.
	for range 80 {
		value := []byte("HYLL\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80" + strings.Repeat("\x00", denseBytes-headerBytes))
		lowest := b.Rnd.IntN(52)
		for register := range registers {
			setDenseRegister(value, register, byte(lowest+b.Rnd.IntN(64-lowest)))
		}
		b.Do("SET", "k", string(value))
		b.Do("PFCOUNT", "k")
	}
}

// With a damaged value, the reply and the value afterwards are the same as in Redis. The test
// leaves out values that end within a run: they are corrupt here, but Redis reads on into the
// byte that terminates its string.
func TestDamagedValuesAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t)
	for range 1500 {
		value := randomValue(b.Rnd)
		if endsWithinRun(value) {
			continue
		}
		b.Do("SET", "k", string(value))
		b.Do("SET", "l", string(randomSparse(b.Rnd)))
		switch b.Rnd.IntN(4) {
		case 0:
			b.Do("PFCOUNT", "k")
		case 1:
			b.Do("PFCOUNT", "l", "k")
		case 2:
			b.Do("PFMERGE", "l", "k")
			b.Do("GET", "l")
		case 3:
			reply := b.Do("PFADD", "k", elements(b.Rnd, 1, 1_000_000)[0])
			if _, failed := reply.(commandtest.ReplyError); !failed {
				b.Do("GET", "k")
			}
		}
	}
}

func endsWithinRun(b []byte) bool {
	if check(b) != nil || b[encodingAt] == encodingDense {
		return false
	}
	for b = b[headerBytes:]; len(b) > 0; {
		r := readRun(b)
		if r.size == 0 {
			return true
		}
		b = b[r.size:]
	}
	return false
}
