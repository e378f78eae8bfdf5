package digest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestNumbersAtTheEndsOfTheRangeKeepTheirForm(t *testing.T) {
	tokens := []string{
		"5e-324", "-5E-324", "4e-324", "2e-324", "3e-324", "9e-325", "1e-323", "4.9406564584124654e-324", "0.5e-323", "0e-400",
		"2.225073858507201e-308", "2.2250738585072014e-308", "2.9999999999999997e-308", "3e-308", "4.450147717014403e-308",
		"1e308", "1.7976931348623157e308", "1.7976931348623158e308", "1.8e308", "1e309", "1e9223372036854775807",
		"10e9223372036854775807", "0.1e-9223372036854775808", "5" + strings.Repeat("0", 900) + "e-1224",
		"0." + strings.Repeat("0", 323) + "5", "1" + strings.Repeat("0", 308),
	}
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	shortest := func(f float64) string { return strconv.FormatFloat(f, 'e', -1, 64) }
	for range testsize.Of(5_000, 500_000) {
		tiny := math.Float64frombits(random.Uint64() >> (10 + random.IntN(54)))
		huge := math.Float64frombits(math.Float64bits(math.MaxFloat64) - random.Uint64()>>(10+random.IntN(54)))
		digits := 1 + random.Uint64()>>random.IntN(64)
		tokens = append(tokens, shortest(tiny), shortest(-tiny), shortest(huge),
			fmt.Sprint(digits, "e-", 305+random.IntN(40)), fmt.Sprint(digits, "e", 288+random.IntN(25)))
	}
	for _, token := range tokens {
		compareWithReference(t, []byte(token))
	}
}

// ParseFloat allocates nothing while it is slow, so the test of linear fingerprints cannot see this cost.
func TestShortNumbersAtTheEndsOfTheRangeAreNotParsed(t *testing.T) {
	for _, token := range []string{"5e-324", "1e-325", "1e-310", "4.9406564584124654e-324", "2.2250738585072011e-308", "2e308", "1.7976931348623159e308", "1e309"} {
		n := numberOf([]byte(token))
		require.NotEqual(t, byParsing, testFor(n.decimal(nil), len(token)), token)
	}
}

func TestAnExactNumberDoesNotGrow(t *testing.T) {
	zeros := func(n int) string { return strings.Repeat("0", n) }
	for token, want := range map[string]string{
		"1e999": "1e999", "10E+998": "1e999", "-1.5e999": "-15e998", "1e-999": "1e-999", "1e20": "1" + zeros(20),
		"9007199254740993": "9007199254740993", "1" + zeros(999): "1" + zeros(999),
		"123456789012345678901e27": "123456789012345678901" + zeros(27), "123456789012345678901e28": "123456789012345678901e28",
	} {
		got, ok := ExactJSON([]byte(token))
		require.True(t, ok, token)
		require.Equal(t, want, string(got), token)
	}
	inRun, _ := canonicalJSON([]byte("1e999"), exactNumbers)
	require.Equal(t, "1"+zeros(999), string(inRun), "the other languages write a bigint so")
}
