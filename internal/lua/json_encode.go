package lua

import (
	"math"
	"strings"
)

func jsonEncode(m *Machine, args []Value) Value {
	out := m.newBuffer(64)
	m.encodeJSON(&out, m.jsonArgument(args), 0)
	return out.text()
}

func (m *Machine) encodeJSON(out *buffer, v Value, depth int) {
	m.work(1)
	switch v.kind() {
	case kindString:
		quoteJSON(out, v.string())
	case kindNumber:
		m.encodeNumber(out, v.number())
	case kindBoolean:
		out.addString(map[bool]string{true: "false", false: "true"}[v.isFalse()])
	case kindNil, kindUserdata:
		out.addString("null")
	case kindTable:
		if depth++; depth > m.json.encodeDepth || depth > mostReplyDepth {
			m.throwText("Cannot serialise, excessive nesting (%d)", depth)
		}
		t := v.table()
		if n := m.arrayLength(t); n > 0 {
			m.encodeArray(out, t, n, depth)
		} else {
			m.encodeObject(out, t, depth)
		}
	default:
		m.throwText("Cannot serialise %s: type not supported", v.kind())
	}
}

func (m *Machine) encodeNumber(out *buffer, f float64) {
	if math.IsInf(f, 0) || f != f {
		switch m.json.encodeInvalid {
		case "null":
			out.addString("null")
			return
		case "off":
			m.throwText("Cannot serialise number: must not be NaN or Inf")
		}
		f = math.Abs(f) * math.Copysign(1, f) // -nan is written as nan
	}
	out.room(maxNumberBytes)
	if m.json.precision == 14 {
		out.b = appendNumber(out.b, f)
	} else {
		out.b = appendFloat(out.b, f, 'g', m.json.precision)
	}
}

// arrayLength returns the greatest key of a table whose keys are all positive whole numbers, or 0.
func (m *Machine) arrayLength(t *Table) int {
	most, count := len(t.array), t.count()
	for i := range t.entries {
		m.workAt(i)
		if e := &t.entries[i]; !e.value.isNil() {
			n := position(e.key) + 1
			if n < 1 {
				return 0
			}
			most = max(most, n)
		}
	}
	o := &m.json
	if o.sparseRatio > 0 && most > o.sparseSafe && most > count*o.sparseRatio {
		if !o.convertSparse {
			m.throwText("Cannot serialise table: excessively sparse array")
		}
		return 0
	}
	return most
}

func (m *Machine) encodeArray(out *buffer, t *Table, n, depth int) {
	for i := 1; i <= n; i++ {
		out.addByte("[,"[min(i-1, 1)])
		m.encodeJSON(out, t.getIndex(i), depth)
	}
	out.addByte(']')
}

func (m *Machine) encodeObject(out *buffer, t *Table, depth int) {
	out.addByte('{')
	first := true
	for place := 0; ; first = false {
		var key, value Value
		if key, value, place = t.step(place); key.isNil() {
			break
		}
		if !first {
			out.addByte(',')
		}
		switch {
		case key.isString():
			quoteJSON(out, key.string())
		case key.isNumber():
			out.addByte('"')
			m.encodeNumber(out, key.number())
			out.addByte('"')
		default:
			m.throwText("Cannot serialise %s: table key must be a number or string", key.kind())
		}
		out.addByte(':')
		m.encodeJSON(out, value, depth)
	}
	out.addByte('}')
}

const hexDigits = "0123456789abcdef"

// jsonEscapes has the letter after the backslash for bytes that are not written as \u00XX.
var jsonEscapes = [256]byte{
	'"': '"', '\\': '\\', '/': '/', '\n': 'n', '\r': 'r', '\t': 't', '\b': 'b', '\f': 'f',
}

func quoteJSON(out *buffer, s string) {
	out.addByte('"')
	plain := 0 // s[plain:i] needs no escape
	for i := range len(s) {
		out.m.workAt(i)
		c := s[i]
		if c >= ' ' && c != 0x7F && jsonEscapes[c] == 0 {
			continue
		}
		out.addString(s[plain:i])
		plain = i + 1
		if e := jsonEscapes[c]; e != 0 {
			out.addByte('\\')
			out.addByte(e)
		} else {
			out.addString(`\u00`)
			out.addByte(hexDigits[c>>4])
			out.addByte(hexDigits[c&15])
		}
	}
	out.addString(s[plain:])
	out.addByte('"')
}

// jsonToken is the name of a token in errors of cjson.decode.
func jsonToken(c byte) string {
	if i := strings.IndexByte("{}[]:,", c); i >= 0 {
		return [...]string{"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA"}[i]
	}
	return "invalid token"
}
