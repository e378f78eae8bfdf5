package lua

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonReader reads JSON as cjson does, which accepts more than the standard: numbers in
// hexadecimal, NaN and infinity, and control characters in strings.
type jsonReader struct {
	m     *Machine
	s     string
	i     int
	depth int

	value  Value  // of the last token, if it is one
	token  string // its name in errors
	symbol byte   // one of {}[]:, or 0
	start  int    // where it began
}

func jsonDecode(m *Machine, args []Value) Value {
	m.jsonArgument(args)
	r := jsonReader{m: m, s: m.stringArgument(args, 0)}
	r.next()
	v := r.read()
	r.next()
	if r.token != "T_END" {
		r.fail("the end")
	}
	return v
}

func (r *jsonReader) fail(expected string) {
	r.m.throwText("Expected %s but found %s at character %d", expected, r.token, r.start+1)
}

// failToken reports a token that can't be read.
func (r *jsonReader) failToken(problem string, at int) {
	r.token, r.start = problem, at
	r.fail("value")
}

// next reads a token.
func (r *jsonReader) next() {
	for r.i < len(r.s) && isSpace(r.s[r.i]) {
		r.m.workAt(r.i)
		r.i++
	}
	r.start, r.symbol = r.i, 0
	if r.i == len(r.s) {
		r.token = "T_END"
		return
	}
	r.m.work(1)
	switch c := r.s[r.i]; c {
	case '{', '}', '[', ']', ':', ',':
		r.symbol, r.token = c, jsonToken(c)
		r.i++
	case '"':
		r.token = "T_STRING"
		r.readString()
	default:
		r.readWord()
	}
}

// readWord reads a number, or true, false and null.
func (r *jsonReader) readWord() {
	rest := r.s[r.i:]
	for _, w := range []struct {
		word, token string
		v           Value
	}{{"true", "T_BOOLEAN", boolean(true)}, {"false", "T_BOOLEAN", boolean(false)}, {"null", "T_NULL", null}} {
		if strings.HasPrefix(rest, w.word) {
			r.value, r.token = w.v, w.token
			r.i += len(w.word)
			return
		}
	}
	r.token = "invalid token"
	strict := !r.m.json.decodeInvalid
	c := rest[0]
	switch {
	case c|0x20 == 'i' || c|0x20 == 'n' || c == '+':
		if strict {
			return
		}
	case c != '-' && !isDigit(c):
		return
	}
	n := numberLength(rest[:min(len(rest), mostNumeral+3)]) // with the beginning of an exponent
	r.m.work(n / 2)
	f, ok := parseNumber(rest[:n])
	if !ok || strict && !isStrictNumber(rest[:n]) {
		if !isLetter(c) {
			r.token = "invalid number"
		}
		return
	}
	r.value, r.token = number(f), "T_NUMBER"
	r.i += n
}

// isStrictNumber refuses infinity, NaN, hexadecimal numbers and leading zeros.
func isStrictNumber(s string) bool {
	s = strings.TrimPrefix(s, "-")
	return isDigit(s[0]) && (s[0] != '0' || len(s) == 1 || !isDigit(s[1]) && s[1]|0x20 != 'x')
}

// numberLength returns how many bytes at the beginning of s are a number for C's strtod.
func numberLength(s string) int {
	i := 0
	if s[0] == '-' || s[0] == '+' {
		i++
	}
	for _, word := range []string{"infinity", "inf", "nan"} {
		if len(s)-i >= len(word) && strings.EqualFold(s[i:i+len(word)], word) {
			return i + len(word)
		}
	}
	isDigitHere, exponent := isDigit, byte('e')
	if len(s)-i > 2 && s[i] == '0' && s[i+1]|0x20 == 'x' {
		i += 2
		isDigitHere = func(c byte) bool { return isDigit(c) || c|0x20-'a' < 6 }
		exponent = 'p'
	}
	for point := false; i < len(s) && (isDigitHere(s[i]) || s[i] == '.' && !point); i++ {
		point = point || s[i] == '.'
	}
	if i < len(s) && s[i]|0x20 == exponent {
		end := i + 1
		if end < len(s) && (s[end] == '-' || s[end] == '+') {
			end++
		}
		if end < len(s) && isDigit(s[end]) {
			for i = end; i < len(s) && isDigit(s[i]); i++ {
			}
		}
	}
	return i
}

// readString reads a string. One without escapes shares the memory of the source.
func (r *jsonReader) readString() {
	r.i++
	begin := r.i
	for r.i < len(r.s) && r.s[r.i] != '"' && r.s[r.i] != '\\' {
		r.m.workAt(r.i)
		r.i++
	}
	if r.i < len(r.s) && r.s[r.i] == '"' {
		r.value = r.m.share(r.s[begin:r.i])
		r.i++
		return
	}
	out := r.m.newBuffer(0)
	out.addString(r.s[begin:r.i])
	for r.i < len(r.s) {
		switch c := r.s[r.i]; c {
		case '"':
			r.i++
			r.value = out.text()
			return
		case '\\':
			r.readEscape(&out)
		default:
			out.addByte(c)
			r.i++
		}
	}
	r.failToken("unexpected end of string", len(r.s))
}

func (r *jsonReader) readEscape(out *buffer) {
	r.m.work(1)
	c := byte(0)
	if r.i+1 < len(r.s) {
		c = r.s[r.i+1]
	}
	if c == 'u' {
		r.readUnicode(out)
		return
	}
	i := strings.IndexByte(`"\/bfnrt`, c)
	if i < 0 {
		r.failToken("invalid escape code", r.i)
	}
	out.addByte("\"\\/\b\f\n\r\t"[i])
	r.i += 2
}

// readUnicode reads \uXXXX, or two of them for characters beyond 16 bits.
func (r *jsonReader) readUnicode(out *buffer) {
	at := r.i
	c := r.hex(r.i)
	r.i += 6
	if utf16.IsSurrogate(c) {
		c = utf16.DecodeRune(c, r.hex(r.i))
		r.i += 6
		if c == utf8.RuneError {
			c = -1
		}
	}
	if c < 0 {
		r.failToken("invalid unicode escape code", at)
	}
	var b [utf8.UTFMax]byte
	out.addString(string(b[:utf8.EncodeRune(b[:], c)]))
}

// hex returns the number of the \uXXXX at i, or -1.
func (r *jsonReader) hex(i int) rune {
	if i+6 > len(r.s) || r.s[i] != '\\' || r.s[i+1] != 'u' {
		return -1
	}
	n, err := strconv.ParseUint(r.s[i+2:i+6], 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}

// read makes a value of the current token and those that belong to it.
func (r *jsonReader) read() Value {
	switch {
	case r.symbol == '{':
		return r.readObject()
	case r.symbol == '[':
		return r.readArray()
	case r.symbol != 0 || r.token == "T_END" || strings.HasPrefix(r.token, "invalid"):
		r.fail("value")
	}
	return r.value
}

func (r *jsonReader) enter() {
	if r.depth++; r.depth > r.m.json.decodeDepth || r.depth > mostReplyDepth {
		r.m.throwText("Found too many nested data structures (%d) at character %d", r.depth, r.i)
	}
}

func (r *jsonReader) readArray() Value {
	r.enter()
	t := r.m.newTable(0, 0)
	r.next()
	for i := 1; r.symbol != ']' || i > 1; i++ {
		t.setIndex(i, r.read())
		r.next()
		if r.symbol == ']' {
			break
		}
		if r.symbol != ',' {
			r.fail("comma or array end")
		}
		r.next()
	}
	r.depth--
	return t.value()
}

func (r *jsonReader) readObject() Value {
	r.enter()
	t := r.m.newTable(0, 0)
	r.next()
	for first := true; r.symbol != '}' || !first; first = false {
		if r.token != "T_STRING" {
			r.fail("object key string")
		}
		key := r.value
		r.next()
		if r.symbol != ':' {
			r.fail("colon")
		}
		r.next()
		t.setText(key.text(), r.read())
		r.next()
		if r.symbol == '}' {
			break
		}
		if r.symbol != ',' {
			r.fail("comma or object end")
		}
		r.next()
	}
	r.depth--
	return t.value()
}
