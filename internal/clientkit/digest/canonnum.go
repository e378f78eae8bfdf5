package digest

import (
	"encoding/json"
	"strconv"
	"strings"
)

// canonicalNumber returns the number as ECMAScript writes the nearest double. ok is false if
// that double has another value: otherwise 9007199254740993 would become ...992, and two
// amounts would have the same fingerprint.
func canonicalNumber(token string) (text string, ok bool) {
	if len(token) <= 15 && !strings.ContainsAny(token, "-.eE") { // a double holds such an integer
		return token, true
	}
	f, err := strconv.ParseFloat(token, 64)
	if err != nil {
		return "", false
	}
	text = ecmaNumber(f)
	return text, decimalOf(token) == decimalOf(text)
}

// exactNumber is canonicalNumber for all numbers. One that no double holds keeps its digits, as a bigint does in Node.
func exactNumber(token string) (text string, ok bool) {
	if text, ok = canonicalNumber(token); ok {
		return text, true
	}
	const maxExponent = 1000
	if _, exponent, has := strings.Cut(strings.ToLower(token), "e"); has {
		if power, err := strconv.Atoi(exponent); err != nil || power > maxExponent || power < -maxExponent {
			return "", false
		}
	}
	d := decimalOf(token)
	if text = d.digits + "e" + strconv.Itoa(d.exponent); d.exponent >= 0 {
		text = d.digits + strings.Repeat("0", d.exponent)
	}
	if d.negative {
		text = "-" + text
	}
	return text, true
}

// ecmaNumber writes a finite double like Number::toString of ECMAScript.
func ecmaNumber(f float64) string {
	if f == 0 {
		return "0" // also for -0
	}
	text, _ := json.Marshal(f) // it follows ECMAScript for every other finite number
	return string(text)
}

// decimal is the exact value of a number: digits * 10^exponent. digits neither begins nor ends
// with a zero, so that equal numbers have equal decimals.
type decimal struct {
	negative bool
	digits   string
	exponent int
}

func decimalOf(token string) decimal {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(token), "e")
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := whole + fraction
	trimmed := strings.TrimRight(digits, "0")
	power, _ := strconv.Atoi(exponent) // after an overflow, the number is zero, or no double holds it
	d := decimal{negative, strings.TrimLeft(trimmed, "0"), power - len(fraction) + len(digits) - len(trimmed)}
	if d.digits == "" {
		return decimal{}
	}
	return d
}
