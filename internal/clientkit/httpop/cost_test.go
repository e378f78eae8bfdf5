package httpop

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// allocatedFor returns the bytes that a fingerprint allocates. It takes the least of a few runs, because other
// goroutines allocate too.
func allocatedFor(t *testing.T, contentType, body string) (leastBytes uint64) {
	leastBytes = math.MaxUint64
	for range 3 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		fingerprintOf(t, Naming{CanonicalJSON: true, ExactNumbers: true}, "POST", "/", body, "Content-Type", contentType)
		runtime.ReadMemStats(&after)
		leastBytes = min(leastBytes, after.TotalAlloc-before.TotalAlloc)
	}
	return leastBytes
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

// The allocated bytes include the canonical form, so they also bound what is hashed.
func TestTheCostOfAFingerprintIsLinearInTheBody(t *testing.T) {
	const mostBytesForEachByte = 100
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	for _, sizeBytes := range []int{64 << 10, testsize.Of(256<<10, 4<<20)} {
		check := func(shape, contentType, body string) {
			allocated := allocatedFor(t, contentType, body) / uint64(len(body))
			t.Logf("%s: %d bytes for each byte", shape, allocated)
			if allocated > mostBytesForEachByte {
				t.Errorf("%d bytes of %s allocate %d times their size", sizeBytes, shape, allocated)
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
