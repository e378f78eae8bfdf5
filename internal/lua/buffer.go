package lua

// buffer builds a string in the memory of the run. It gives b room for one piece at a time, so
// every loop that fills it counts steps.
type buffer struct {
	m   *Machine
	b   []byte
	all []byte // the memory that b is the beginning of
}

func (m *Machine) newBuffer(size int) buffer {
	all := m.mem.bytes.take(&m.mem, size)
	return buffer{m, all[:0:min(size, pieceBytes)], all}
}

// room makes sure that n more bytes fit, which are at most a piece.
func (b *buffer) room(n int) {
	if cap(b.b)-len(b.b) < n {
		b.extend(n)
	}
}

// extend gets memory for n more bytes, and gives b room for the next piece.
func (b *buffer) extend(n int) {
	if len(b.all)-len(b.b) < n {
		larger := b.m.newBuffer(max(2*len(b.all), len(b.b)+n, 32))
		larger.addString(stringOf(b.b))
		*b = larger
	}
	b.b = b.all[:len(b.b):min(len(b.all), len(b.b)+pieceBytes)]
	b.m.work((cap(b.b) - len(b.b)) / bytesPerStep)
}

func (b *buffer) addString(s string) {
	for len(s) > cap(b.b)-len(b.b) {
		b.extend(len(s))
		n := min(len(s), cap(b.b)-len(b.b))
		b.b, s = append(b.b, s[:n]...), s[n:]
	}
	b.b = append(b.b, s...)
}

func (b *buffer) addByte(c byte) {
	b.room(1)
	b.b = append(b.b, c)
}

// add appends a string or a number.
func (b *buffer) add(v Value) {
	if v.isString() {
		b.addString(v.string())
		return
	}
	b.room(maxNumberBytes)
	b.b = appendNumber(b.b, v.number())
}

// text ends the buffer and returns its string.
func (b *buffer) text() Value {
	b.m.mem.bytes.giveBack(b.all, len(b.all)-len(b.b))
	return b.m.share(stringOf(b.b))
}

// share makes a Value of a string that lives in the memory of the run, or outlives it. Its steps include
// those of its hash, which a table may need.
func (m *Machine) share(s string) Value {
	m.workOn(s)
	t := m.mem.texts.one(&m.mem)
	t.kind, t.s = kindString, s
	return t.value()
}

// newString copies s into the memory of the run.
func (m *Machine) newString(s string) Value {
	if len(s) > pieceBytes {
		b := m.newBuffer(len(s))
		b.addString(s)
		return b.text()
	}
	b := m.mem.bytes.take(&m.mem, len(s))
	copy(b, s)
	return m.share(stringOf(b))
}
