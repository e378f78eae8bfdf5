package lua

import (
	"bytes"
	"strconv"
	"strings"
)

// Reply receives what a script returns.
type Reply interface {
	// MoveTo continues the output in buf, which has room for the Len bytes that were written.
	Len() int
	MoveTo(buf []byte)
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

// replyWith writes the result of a run. A table or string may be in it many times, so a small value can
// have a reply of any size. That is measured first, and counts as memory of the run.
func (m *Machine) replyWith(v Value) {
	// Earlier output is copied too. If that is the larger part, it is cheaper to let the buffer grow.
	if size := m.replyBytes(v, 0, 0); size > chunkBytes && size > m.job.out.Len() {
		m.job.out.MoveTo(allocate[byte](&m.mem, m.job.out.Len()+size))
	}
	m.reply(v, 0)
}

// framingBytes is the most that an element of a reply needs besides its text.
const framingBytes = 32

// replyBytes adds the size of v's reply to size.
func (m *Machine) replyBytes(v Value, depth, size int) int {
	m.work(1)
	size += framingBytes
	t := v.table()
	switch {
	case size > m.limits.MemoryBytes:
		m.endWithoutMemory()
	case v.isString():
		return size + len(v.string())
	case t == nil || depth > mostReplyDepth:
		return size
	}
	switch mark, inner := m.markOf(t); mark {
	case nil:
		for i := 0; i < len(t.array) && !t.array[i].isNil(); i++ {
			size = m.replyBytes(t.array[i], depth+1, size)
		}
	case m.names.mapping, m.names.set:
		for key, value, place := inner.table().step(0); place > 0; key, value, place = inner.table().step(place) {
			if size = m.replyBytes(key, depth+1, size); mark == m.names.mapping {
				size = m.replyBytes(value, depth+1, size)
			}
		}
	case m.names.verbatim:
		size = m.replyBytes(inner.table().getText(m.names.string), depth, size)
	default:
		size = m.replyBytes(inner, depth, size)
	}
	return size
}

// reply writes v as Redis does. An error may leave an incomplete reply.
func (m *Machine) reply(v Value, depth int) {
	out := m.job.out
	m.work(1)
	switch v.kind() {
	case kindString:
		m.workOn(v.string())
		out.Bulk(bytesOf(v.string()))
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
		m.replyWithTable(v.table(), depth)
	default:
		out.Null()
	}
}

// markOf returns the field that makes a table stand for another type, with its value. It is nil for an array.
func (m *Machine) markOf(t *Table) (*text, Value) {
	if len(t.entries) == 0 {
		return nil, Value{}
	}
	n := &m.names
	kinds := [...]kind{kindString, kindString, kindNumber, kindString, kindTable, kindTable, kindTable}
	for i, mark := range [...]*text{n.err, n.ok, n.double, n.bigNumber, n.verbatim, n.mapping, n.set} {
		v := t.getText(mark)
		if v.kind() != kinds[i] {
			continue
		}
		if mark != n.verbatim || v.table().getText(n.format).isString() && v.table().getText(n.string).isString() {
			return mark, v
		}
	}
	return nil, Value{}
}

func (m *Machine) replyWithTable(t *Table, depth int) {
	out := m.job.out
	switch mark, v := m.markOf(t); mark {
	case nil:
		m.replyArray(t, depth)
	case m.names.err:
		out.Error(m.replyLine(v))
	case m.names.ok:
		out.Simple(oneLine(m.replyLine(v)))
	case m.names.double:
		out.Double(v.number())
	case m.names.bigNumber:
		m.workOn(v.string())
		out.BigNumber(oneLine(v.string()))
	case m.names.verbatim:
		text := v.table().getText(m.names.string).string()
		m.workOn(text)
		out.Verbatim(v.table().getText(m.names.format).string(), text)
	case m.names.mapping:
		out.Map(v.table().count())
		m.replyEntries(v.table(), depth, true)
	default:
		out.Set(v.table().count())
		m.replyEntries(v.table(), depth, false)
	}
}

// replyLine returns the text of an error or status. It ends at a zero byte, as in Redis.
func (m *Machine) replyLine(v Value) string {
	m.workOn(v.string())
	line, _, _ := strings.Cut(v.string(), "\x00")
	return line
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ").Replace

// count returns the number of keys.
func (t *Table) count() int {
	n := 0
	for i, v := range t.array {
		t.machine.workAt(i)
		if !v.isNil() {
			n++
		}
	}
	for i := range t.entries {
		t.machine.workAt(i)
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
	t.array = t.array[:len(list)]
	for i, b := range list {
		t.array[i] = m.argument(b)
	}
	return t.value()
}

// argument copies b, unless it is long: a script that stores 25 MB would hold them once more. A function can keep an
// argument for its next call, so it always gets a copy.
func (m *Machine) argument(b []byte) Value {
	if len(b) <= pieceBytes || m.mem.lasting {
		return m.newString(stringOf(b))
	}
	m.mem.count(len(b))
	return m.share(stringOf(b))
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
		r.m.work(1)
		t.array[i] = r.value()
	}
	t.shrink()
	return t.value()
}

// keyed makes the table of a map, or of a set, whose members have the value true.
func (r *replyReader) keyed(kind byte, n int) Value {
	t := r.m.newTable(0, n)
	for range n {
		r.m.work(1)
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
