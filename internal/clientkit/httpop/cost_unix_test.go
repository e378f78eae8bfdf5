//go:build unix

package httpop

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// cost is what a fingerprint takes for each byte of its body.
type cost struct{ allocatedBytes, processorNanos float64 }

// costOf takes the least of a few runs. It counts the processor's time, which other processes do not prolong.
func costOf(t *testing.T, contentType, body string) cost {
	used := func() (allocatedBytes uint64, processor time.Duration) {
		var memory runtime.MemStats
		var usage syscall.Rusage
		runtime.ReadMemStats(&memory)
		require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return memory.TotalAlloc, time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	least, size := cost{1e18, 1e18}, float64(len(body))
	for range 3 {
		bytesBefore, timeBefore := used()
		fingerprintOf(t, Naming{CanonicalJSON: true, ExactNumbers: true}, "POST", "/", body, "Content-Type", contentType)
		bytesAfter, timeAfter := used()
		least.allocatedBytes = min(least.allocatedBytes, float64(bytesAfter-bytesBefore)/size)
		least.processorNanos = min(least.processorNanos, float64(timeAfter-timeBefore)/size)
	}
	return least
}

// filled returns items with commas between them, which take about this size.
func filled(sizeBytes int, item func() string) string {
	var text strings.Builder
	for text.WriteString(item()); text.Len() < sizeBytes; {
		text.WriteString("," + item())
	}
	return text.String()
}

// hostileBodies returns JSON of each shape that is costly for a parser.
func hostileBodies(random *rand.Rand, sizeBytes int) map[string]string {
	array := func(item func() string) string { return "[" + filled(sizeBytes, item) + "]" }
	numbers := func(digits, leastExponent, exponents int) string {
		return array(func() string { return fmt.Sprint(1+random.IntN(digits), "e", leastExponent+random.IntN(exponents)) })
	}
	object := func(stem string) string {
		return "{" + filled(sizeBytes, func() string { return fmt.Sprintf(`"%s%x":0`, stem, random.Uint64()) }) + "}"
	}
	return map[string]string{
		"huge numbers":           numbers(9, 900, 100),
		"numbers that overflow":  numbers(9, 308, 2),
		"numbers with 20 zeros":  numbers(9, 20, 1),
		"tiny numbers":           numbers(9, -324, 17),
		"numbers that underflow": numbers(9, -330, 6),
		"any numbers":            numbers(1e9, -1000, 2000),
		"ties":                   array(func() string { return fmt.Sprint(1<<53 + 1 + 2*random.Int64N(1<<40)) }),
		"one number":             "0." + strings.Repeat("7", sizeBytes),
		"escapes":                `"` + strings.Repeat(`\u0001\ud83d\ude00`, sizeBytes/18) + `"`,
		"unsorted names":         object(""),
		"similar names":          object(strings.Repeat("n", 200)),
		"small objects":          array(func() string { return `{"b":0,"a":0}` }),
		"unsorted at each level": strings.Repeat(`{"b":`, 120) + array(func() string { return "0" }) + strings.Repeat(`,"a":0}`, 120),
	}
}

// The time is compared with that of ordinary numbers, so the speed of the machine does not matter.
func TestTheCostOfAFingerprintIsLinearInTheBody(t *testing.T) {
	const mostAllocatedBytes, mostTimes = 100, 12
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	for _, sizeBytes := range []int{64 << 10, testsize.Of(256<<10, 4<<20)} {
		ordinary := costOf(t, "application/json", "["+filled(sizeBytes, func() string { return "1.5" })+"]")
		check := func(shape, contentType, body string) {
			c := costOf(t, contentType, body)
			t.Logf("%s: %.0f bytes and %.0f ns for each byte", shape, c.allocatedBytes, c.processorNanos)
			if c.allocatedBytes > mostAllocatedBytes || c.processorNanos > mostTimes*ordinary.processorNanos {
				t.Errorf("%d bytes of %s cost too much. Ordinary numbers cost %+v", sizeBytes, shape, ordinary)
			}
		}
		for shape, body := range hostileBodies(random, sizeBytes) {
			check(shape, "application/json", body)
		}
		dashes := strings.Repeat("-", 69) + "b"
		check("empty parts", "multipart/form-data; boundary=b", strings.Repeat("\r\n--b\r\n", sizeBytes/7))
		check("near boundaries", "multipart/form-data; boundary="+dashes, strings.Repeat("-", sizeBytes))
	}
}
