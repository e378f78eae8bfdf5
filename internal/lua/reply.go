package lua

import (
	"bytes"
	"strconv"
	"strings"
)

// Reply receives what a script returns.
type Reply interface {
	Null()
	Simple(s string)
	Error(s string)
	Int(n int64)
	Bulk(b []byte)
	Array(n int)
	Map(pairs int)
	Set(n int)
	Double(f float64)
	Bool(b bool)
	BigNumber(digits string)
	Verbatim(format, s string)
}

// mostReplyDepth is how deep tables in a reply may nest.
const mostReplyDepth = 1000

// replyHeadBytes is about what a value takes in a reply, besides its text.
const replyHeadBytes = 16

// growReply limits the reply. A small table can contain the same value very often.
func (m *Machine) growReply(bytes int) {
	if m.job.replyBytes += bytes; m.job.replyBytes > m.limits.MemoryBytes {
		m.endWithoutMemory()
	}
}

// replyText returns a string that goes into the reply.
func (m *Machine) replyText(v Value) string {
	m.growReply(len(v.string()))
	return v.string()
}

// reply writes v as Redis does. An error may leave an incomplete reply.
func (m *Machine) reply(v Value, depth int) {
	out := m.job.out
	m.work(1)
	m.growReply(replyHeadBytes)
	switch v.kind() {
	case kindString:
		out.Bulk(bytesOf(m.replyText(v)))
	case kindNumber:
		out.Int(int64(toInt(v.number())))
	case kindBoolean:
		switch {
		case m.resp3:
			out.Bool(!v.isFalse())
		case v.isFalse():
			out.Null()
		default:
			out.Int(1)
		}
	case kindTable:
		if depth > mostReplyDepth {
			out.Error("ERR reached lua stack limit")
			return
		}
		if !m.replyMarked(v.table(), depth) {
			m.replyArray(v.table(), depth)
		}
	default:
		out.Null()
	}
}

// replyMarked writes a table that stands for another type, because of one of its fields.
func (m *Machine) replyMarked(t *Table, depth int) bool {
	if len(t.entries) == 0 {
		return false
	}
	out := m.job.out
	if v := t.getText(m.names.err); v.isString() {
		out.Error(strings.TrimPrefix(m.replyText(v), "-"))
	} else if v := t.getText(m.names.ok); v.isString() {
		out.Simple(oneLine(m.replyText(v)))
	} else if v := t.getText(m.names.double); v.isNumber() {
		out.Double(v.number())
	} else if inner := t.getText(m.names.mapping).table(); inner != nil {
		out.Map(inner.count())
		m.replyEntries(inner, depth, true)
	} else if inner := t.getText(m.names.set).table(); inner != nil {
		out.Set(inner.count())
		m.replyEntries(inner, depth, false)
	} else if v := t.getText(m.names.bigNumber); v.isString() {
		out.BigNumber(oneLine(m.replyText(v)))
	} else if inner := t.getText(m.names.verbatim).table(); inner != nil {
		format, text := inner.getText(m.names.format), inner.getText(m.names.string)
		if !format.isString() || !text.isString() {
			return false
		}
		out.Verbatim(m.replyText(format), m.replyText(text))
	} else {
		return false
	}
	return true
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ").Replace

// count returns the number of keys.
func (t *Table) count() int {
	t.machine.work((len(t.array) + len(t.entries)) / valuesPerStep)
	n := 0
	for _, v := range t.array {
		if !v.isNil() {
			n++
		}
	}
	for i := range t.entries {
		if !t.entries[i].value.isNil() {
			n++
		}
	}
	return n
}

func (m *Machine) replyEntries(t *Table, depth int, values bool) {
	for place := 0; ; {
		var key, value Value
		if key, value, place = t.step(place); key.isNil() {
			return
		}
		m.reply(key, depth+1)
		if values {
			m.reply(value, depth+1)
		}
	}
}

// replyArray writes the elements up to the first nil.
func (m *Machine) replyArray(t *Table, depth int) {
	n := 0
	for n < len(t.array) && !t.array[n].isNil() {
		n++
	}
	m.job.out.Array(n)
	for i := range n {
		m.reply(t.array[i], depth+1)
	}
}

// listTable makes the table of keys or of other arguments.
func (m *Machine) listTable(list [][]byte) Value {
	t := m.newTable(len(list), 0)
	for i, b := range list {
		t.setIndex(i+1, m.newString(stringOf(b)))
	}
	return t.value()
}

// replyReader makes Lua values of a reply in RESP2 or RESP3, which the host guarantees to be
// complete.
type replyReader struct {
	m *Machine
	b []byte
}

// line returns the first byte of a reply and the rest of its line.
func (r *replyReader) line() (kind byte, rest []byte) {
	end := bytes.IndexByte(r.b, '\r')
	kind, rest = r.b[0], r.b[1:end]
	r.b = r.b[end+2:]
	return kind, rest
}

func (r *replyReader) bytes(n int) string {
	s := stringOf(r.b[:n])
	r.b = r.b[n+2:]
	return s
}

// wrap makes a table with one field, which is how Lua sees the types that it does not have.
func (r *replyReader) wrap(field *text, v Value) Value {
	t := r.m.newTable(0, 1)
	t.setText(field, v)
	return t.value()
}

func (r *replyReader) value() Value {
	m := r.m
	kind, text := r.line()
	n := 0
	if kind != '+' { // the error for "OK" would be allocated
		n, _ = strconv.Atoi(stringOf(text))
	}
	switch kind {
	case ':':
		return number(float64(n))
	case '$', '*':
		if n < 0 {
			return boolean(false)
		}
		if kind == '$' {
			return m.newString(r.bytes(n))
		}
		return r.array(n)
	case '+':
		return r.wrap(m.names.ok, m.newString(stringOf(text)))
	case '-':
		return r.wrap(m.names.err, m.newString(stringOf(text)))
	case '_':
		return Value{}
	case '#':
		return boolean(text[0] == 't')
	case ',':
		f, _ := parseNumber(stringOf(text))
		return r.wrap(m.names.double, number(f))
	case '(':
		return r.wrap(m.names.bigNumber, m.newString(stringOf(text)))
	case '=':
		s := r.bytes(n)
		t := m.newTable(0, 2)
		t.setText(m.names.string, m.newString(s[4:]))
		t.setText(m.names.format, m.newString(s[:3]))
		return r.wrap(m.names.verbatim, t.value())
	case '%', '~':
		return r.keyed(kind, n)
	}
	panic("unknown type of reply: " + string(rune(kind)))
}

func (r *replyReader) array(n int) Value {
	t := r.m.newTable(n, 0)
	t.array = t.array[:n]
	for i := range t.array {
		t.array[i] = r.value()
	}
	t.shrink()
	return t.value()
}

// keyed makes the table of a map, or of a set, whose members have the value true.
func (r *replyReader) keyed(kind byte, n int) Value {
	t := r.m.newTable(0, n)
	for range n {
		key, value := r.value(), boolean(true)
		if kind == '%' {
			value = r.value()
		}
		if !key.isNil() {
			t.set(key, value)
		}
	}
	if kind == '%' {
		return r.wrap(r.m.names.mapping, t.value())
	}
	return r.wrap(r.m.names.set, t.value())
}
