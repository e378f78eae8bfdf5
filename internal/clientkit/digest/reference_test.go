package digest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testjson"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// This file defines the canonical form plainly, with encoding/json. Stored fingerprints have that form, so the definition
// must never change. It is the definition of v0.14, plus the rule shortNumbers, which came later.
// Each function returns "" if there is no form.

func TestTheCanonicalFormIsThatOfV014(t *testing.T) {
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	count := map[bool]int{}
	for range testsize.Of(15_000, 1_000_000) {
		count[compareWithReference(t, testjson.Text(random))]++
		compareWithReference(t, []byte(testjson.Number(random)))
	}
	require.Greater(t, min(count[true], count[false]), 2000)
}

func compareWithReference(t *testing.T, text []byte) (hasForm bool) {
	sent := string(text)
	for _, rule := range []numberRule{onlyDoubles, exactNumbers, shortNumbers} {
		want := referenceJSON(text, rule)
		got, ok := canonicalJSON(text, rule)
		if hasForm = want != ""; string(got) != want || ok != hasForm || string(text) != sent {
			t.Fatalf("with rule %d, %q must become %q, but became %q, %t. The input is now %q", rule, sent, want, got, ok, text)
		}
	}
	return hasForm
}

// anyEscape has half of a surrogate pair in its group.
var anyEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f])|\\.`)

func referenceJSON(text []byte, rule numberRule) string {
	isHalf := func(match [][]byte) bool { return match[1] != nil }
	if !json.Valid(text) || !utf8.Valid(text) || slices.ContainsFunc(anyEscape.FindAllSubmatch(text, -1), isHalf) {
		return ""
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return referenceValue(d, rule, 0)
}

func referenceValue(d *json.Decoder, rule numberRule, depth int) string {
	if depth > 128 {
		return ""
	}
	switch token, _ := d.Token(); token := token.(type) {
	case string:
		return referenceString(token)
	case json.Number:
		return referenceNumber(string(token), rule)
	case bool:
		return strconv.FormatBool(token)
	case json.Delim:
		if token == '{' {
			return referenceObject(d, rule, depth)
		}
		var elements []string
		for d.More() {
			if elements = append(elements, referenceValue(d, rule, depth+1)); elements[len(elements)-1] == "" {
				return ""
			}
		}
		d.Token()
		return "[" + strings.Join(elements, ",") + "]"
	}
	return "null"
}

func referenceObject(d *json.Decoder, rule numberRule, depth int) string {
	values := map[string]string{}
	for d.More() {
		name, _ := d.Token()
		value := referenceValue(d, rule, depth+1)
		if value == "" || values[name.(string)] != "" {
			return ""
		}
		values[name.(string)] = value
	}
	d.Token()
	byUnits := func(a, b string) int { return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b))) }
	var members []string
	for _, name := range slices.SortedFunc(maps.Keys(values), byUnits) {
		members = append(members, referenceString(name)+":"+values[name])
	}
	return "{" + strings.Join(members, ",") + "}"
}

var shortEscapes = map[rune]string{'"': `\"`, '\\': `\\`, '\b': `\b`, '\f': `\f`, '\n': `\n`, '\r': `\r`, '\t': `\t`}

func referenceString(text string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case shortEscapes[r] != "":
			out.WriteString(shortEscapes[r])
		case r < ' ':
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteRune(r)
		}
	}
	return `"` + out.String() + `"`
}

func referenceNumber(token string, rule numberRule) string {
	d := referenceDecimalOf(token)
	if f, err := strconv.ParseFloat(token, 64); err == nil {
		text, _ := json.Marshal(f) // it follows ECMAScript, except for -0
		if d.digits == "" {
			return "0"
		} else if d == referenceDecimalOf(string(text)) {
			return string(text)
		}
	}
	_, written, _ := strings.Cut(strings.ToLower(token), "e")
	if exponent, _ := strconv.Atoi(written); rule == onlyDoubles || math.Abs(float64(exponent)) > 1000 {
		return ""
	}
	if d.exponent < 0 || rule == shortNumbers && len(d.digits)+d.exponent > len(token)+24 {
		return d.sign + d.digits + "e" + strconv.Itoa(d.exponent)
	}
	return d.sign + d.digits + strings.Repeat("0", d.exponent)
}

type referenceDecimal struct {
	sign, digits string
	exponent     int
}

func referenceDecimalOf(token string) referenceDecimal {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(token), "e")
	size := strings.TrimPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(size, ".")
	trimmed := strings.TrimRight(whole+fraction, "0")
	power, _ := strconv.Atoi(exponent)
	return referenceDecimal{strings.TrimSuffix(mantissa, size), strings.TrimLeft(trimmed, "0"), power + len(whole) - len(trimmed)}
}
