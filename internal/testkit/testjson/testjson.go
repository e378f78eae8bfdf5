// Package testjson makes random JSON, with the spellings and mistakes in which its readers could differ.
package testjson

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Text returns a short text. About one in three has a wrong, a missing or a further byte, or is cut off.
func Text(random *rand.Rand) []byte {
	const wrongBytes = "{}[]\",:\\/0-+.eEutn \x00\x0c\x1f\x7f\xff"
	text := []byte(value(random, 0))
	at, wrong := random.IntN(len(text)), wrongBytes[random.IntN(len(wrongBytes))]
	switch random.IntN(12) {
	case 0:
		text[at] = wrong
	case 1:
		return slices.Delete(text, at, at+1)
	case 2:
		return slices.Insert(text, at+random.IntN(2), wrong)
	case 3:
		return text[:at]
	}
	return text
}

func oneOf(random *rand.Rand, texts ...string) string { return texts[random.IntN(len(texts))] }

func spaced(random *rand.Rand, text string) string {
	return oneOf(random, "", "", "", "", " ", "\r\n\t") + text + oneOf(random, "", "", "", "", "", " ")
}

func value(random *rand.Rand, depth int) string {
	members := func(member func() string) string {
		all := make([]string, random.IntN(5))
		for i := range all {
			all[i] = member()
		}
		return spaced(random, strings.Join(all, ","))
	}
	inner := func() string { return value(random, depth+1) }
	switch random.IntN(4 + 2*depth) {
	case 0, 1:
		return spaced(random, "{"+members(func() string { return spaced(random, quoted(random)) + ":" + inner() })+"}")
	case 2:
		return spaced(random, "["+members(inner)+"]")
	}
	return spaced(random, oneOf(random, quoted(random), Number(random), oneOf(random, "true", "false", "null", "12", "0.25")))
}

func quoted(random *rand.Rand) string {
	text := `"`
	for range random.IntN(4) {
		text += oneOf(random, "a", "b", "A", ".", "/", "[", "}", "some plain text", "é", "\ufb33", "\ufffd", "😀", "\x7f", `\"`, `\\`, `\/`, `\b\f\n\r\t`,
			`\u0061`, `\u000A`, `\u001f`, `\u0022`, `\u005C`, `\u00e9`, `\uFB33`, `\ufffd`, `\ud83d\ude00`, fmt.Sprintf(`\u%04x`, random.IntN(1<<16)))
	}
	return text + `"`
}

// Number returns a valid number. Many are near a length or a size at which the form of a double changes.
func Number(random *rand.Rand) string {
	sign := oneOf(random, "", "-")
	if random.IntN(3) == 0 {
		anyDouble := math.Float64frombits(random.Uint64N(math.Float64bits(math.MaxFloat64)))
		usual := random.Float64() * math.Pow10(random.IntN(36)-12)
		return sign + strconv.FormatFloat([]float64{anyDouble, usual}[random.IntN(2)], "eEfg"[random.IntN(4)], -1, 64)
	}
	digits := func() string { return strconv.FormatUint(random.Uint64()>>random.IntN(64), 10) }
	zeros := func() string { return strings.Repeat("0", random.IntN(2)*random.IntN(9)) }
	text := sign + oneOf(random, "0", "10", digits())
	text += oneOf(random, "", ".0"+zeros(), "."+zeros()+digits()+zeros())
	exponent := []int{0, 10, 290, 305, 990}[random.IntN(5)] + random.IntN(20)
	return text + oneOf(random, "", "", oneOf(random, "e", "E+", "e-", "e-0")+strconv.Itoa(exponent))
}
