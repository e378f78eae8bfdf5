// Package jsonscan finds the tokens of JSON by their indexes, for fingerprints and for the fields of a request.
//
// It accepts exactly the texts that encoding/json accepts. It never decodes a value or copies the text, and leaves UTF-8
// unchecked. It is faster than that package only in long strings: on Go 1.27 and a Xeon, Valid needs about a quarter of
// the time of json.Valid for a string of 100 KB, and about the same time or a third more for small objects.
package jsonscan

import (
	"encoding/binary"
	"math/bits"
	"strings"
)

// Malformed stands for the end of a token that is no JSON. No function accepts it as an index.
const Malformed = -1

// Next skips white space, and returns the following byte with its index. At the end of the text, the byte is 0.
func Next(text []byte, at int) (c byte, index int) {
	for ; at < len(text); at++ {
		if c = text[at]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c, at
		}
	}
	return 0, at
}

func has(text []byte, at int, c byte) bool { return at < len(text) && text[at] == c }

// WordEnd returns the end of the true, false or null at this index.
func WordEnd(text []byte, at int) int {
	switch rest := text[at:]; {
	case len(rest) >= 4 && (string(rest[:4]) == "true" || string(rest[:4]) == "null"):
		return at + 4
	case len(rest) >= 5 && string(rest[:5]) == "false":
		return at + 5
	}
	return Malformed
}

// Number returns where the parts of the number at this index end. A missing part ends with the part before it.
func Number(text []byte, at int) (wholeEnd, fractionEnd, end int) {
	if has(text, at, '-') {
		at++
	}
	wholeEnd = digitsEnd(text, at)
	if wholeEnd == at || text[at] == '0' && wholeEnd > at+1 {
		return 0, 0, Malformed
	}
	if fractionEnd = wholeEnd; has(text, wholeEnd, '.') {
		if fractionEnd = digitsEnd(text, wholeEnd+1); fractionEnd == wholeEnd+1 {
			return 0, 0, Malformed
		}
	}
	if !has(text, fractionEnd, 'e') && !has(text, fractionEnd, 'E') {
		return wholeEnd, fractionEnd, fractionEnd
	}
	if at = fractionEnd + 1; has(text, at, '+') || has(text, at, '-') {
		at++
	}
	if end = digitsEnd(text, at); end == at {
		return 0, 0, Malformed
	}
	return wholeEnd, fractionEnd, end
}

func digitsEnd(text []byte, at int) int {
	for at < len(text) && text[at]-'0' <= 9 {
		at++
	}
	return at
}

// PlainEnd returns the index of the next quote, backslash or control character, or the length of the text.
func PlainEnd(text []byte, at int) int {
	// It tests eight bytes at once. An ASCII byte sets its high bit in a subtraction only if it is the smaller one.
	// The borrow can also mark later bytes, but only the first mark counts.
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(text); at += 8 {
		w := binary.LittleEndian.Uint64(text[at : at+8])
		if marks := ((w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) &^ w & highBits; marks != 0 {
			return at + bits.TrailingZeros64(marks)/8
		}
	}
	for at < len(text) && text[at] >= ' ' && text[at] != '"' && text[at] != '\\' {
		at++
	}
	return at
}

// A backslash and one of the EscapeLetters stand for the character at the same index of EscapedCharacters.
const (
	EscapeLetters     = `"\/bfnrt`
	EscapedCharacters = "\"\\/\b\f\n\r\t"
)

// Escape returns the UTF-16 code unit for which the escape at this index stands, and the end of the escape.
func Escape(text []byte, at int) (unit rune, end int) {
	switch rest := text[at:]; {
	case len(rest) < 2 || rest[0] != '\\':
	case rest[1] != 'u':
		if i := strings.IndexByte(EscapeLetters, rest[1]); i >= 0 {
			return rune(EscapedCharacters[i]), at + 2
		}
	case len(rest) >= 6:
		if unit = hexValues[rest[2]]<<12 | hexValues[rest[3]]<<8 | hexValues[rest[4]]<<4 | hexValues[rest[5]]; unit >= 0 {
			return unit, at + 6
		}
	}
	return 0, Malformed
}

// hexValues has -1 for each byte that is no hexadecimal digit.
var hexValues = func() (values [256]rune) {
	for c := range values {
		values[c] = rune(max(strings.IndexByte("0123456789abcdef", byte(c)), strings.IndexByte("0123456789ABCDEF", byte(c))))
	}
	return values
}()
