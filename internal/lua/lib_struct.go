package lua

import (
	"encoding/binary"
	"math"
)

var structFunctions functions

func init() {
	structFunctions = functions{"pack": structPack, "unpack": structUnpack, "size": structSize}
}

// layout reads a format of the library struct, one option after the other.
type layout struct {
	m         *Machine
	format    string
	big       bool // big-endian
	alignment int
}

// next returns the next option with its size, and whether there is one.
func (l *layout) next() (option byte, size int, ok bool) {
	for l.format != "" {
		l.m.work(1)
		c := l.format[0]
		l.format = l.format[1:]
		switch c {
		case ' ':
		case '<', '>':
			l.big = c == '>'
		case '!':
			l.alignment = l.number(8)
			if l.alignment == 0 || l.alignment&(l.alignment-1) != 0 {
				l.m.throwText("alignment %d is not a power of 2", l.alignment)
			}
		default:
			return c, l.size(c), true
		}
	}
	return 0, 0, false
}

func (l *layout) size(option byte) int {
	switch option {
	case 'b', 'B', 'x':
		return 1
	case 'h', 'H':
		return 2
	case 'l', 'L', 'T', 'd':
		return 8
	case 'f':
		return 4
	case 'i', 'I':
		n := l.number(4)
		if n > 32 {
			l.m.throwText("integral size %d is larger than limit of 32", n)
		}
		return n
	case 'c':
		return l.number(1)
	}
	return 0
}

// number reads a number after an option.
func (l *layout) number(otherwise int) int {
	if l.format == "" || !isDigit(l.format[0]) {
		return otherwise
	}
	n := 0
	for ; l.format != "" && isDigit(l.format[0]); l.format = l.format[1:] {
		l.m.work(1)
		n = n*10 + int(l.format[0]-'0')
		if n > math.MaxInt32 {
			l.m.throwText("integral size overflow")
		}
	}
	return n
}

// padding returns how many bytes come before an option at place total.
func (l *layout) padding(option byte, size, total int) int {
	n := min(size, l.alignment)
	if n < 2 || option == 'c' || n&(n-1) != 0 {
		return 0
	}
	return -total & (n - 1)
}

func (m *Machine) newLayout(args []Value) layout {
	return layout{m: m, format: m.stringArgument(args, 0), alignment: 1}
}

func structPack(m *Machine, args []Value) Value {
	l := m.newLayout(args)
	out := m.newBuffer(32)
	for i := 1; ; {
		option, size, ok := l.next()
		if !ok {
			return out.text()
		}
		for range l.padding(option, size, len(out.b)) {
			out.addByte(0)
		}
		if option == 'x' {
			out.addByte(0)
			continue
		}
		l.pack(&out, option, size, args, i)
		i++
	}
}

func (l *layout) pack(out *buffer, option byte, size int, args []Value, i int) {
	m := l.m
	if i >= len(args) {
		args = append(args[:i:i], Value{}) // errors say nil
	}
	switch option {
	case 'b', 'B', 'h', 'H', 'i', 'I', 'l', 'L', 'T':
		f := m.floatArgument(args, i)
		u := toUint(f)
		for k := range size {
			place := k
			if l.big {
				place = size - 1 - k
			}
			out.addByte(byte(u >> (8 * place)))
		}
	case 'f':
		l.packUint(out, uint64(math.Float32bits(float32(m.floatArgument(args, i)))), size)
	case 'd':
		l.packUint(out, math.Float64bits(m.floatArgument(args, i)), size)
	case 's', 'c':
		s := m.stringArgument(args, i)
		if option == 'c' && size > 0 {
			if len(s) < size {
				m.throwArgument(i+1, "string too short")
			}
			s = s[:size]
		}
		out.addString(s)
		if option == 's' {
			out.addByte(0)
		}
	default:
		m.throwArgument(0, "invalid format option '%c'", option)
	}
}

func (l *layout) packUint(out *buffer, u uint64, size int) {
	var b [8]byte
	if l.big {
		binary.BigEndian.PutUint64(b[:], u<<(64-8*size))
	} else {
		binary.LittleEndian.PutUint64(b[:], u)
	}
	out.addString(string(b[:size]))
}

func structUnpack(m *Machine, args []Value) Value {
	l := m.newLayout(args)
	s := m.stringArgument(args, 1)
	at := m.intOr(args, 2, 1) - 1
	if at == -1 {
		m.throwArgument(2, "offset must be 1 or greater")
	}
	var values []Value
	for {
		option, size, ok := l.next()
		if !ok {
			break
		}
		if len(values) >= mostResults {
			m.throwText("stack overflow (too many results)")
		}
		if at >= 0 {
			at += l.padding(option, size, at)
		}
		if option == 'c' && size == 0 { // the size is the value before
			if len(values) == 0 || !values[len(values)-1].isNumber() {
				m.throwText("format 'c0' needs a previous size")
			}
			size = toInt(values[len(values)-1].number())
			values = values[:len(values)-1]
		}
		if at < 0 || size < 0 || at > len(s) || size > len(s)-at {
			m.throwArgument(1, "data string too short")
		}
		if option == 's' {
			if size = m.search(s[at:], "\x00"); size < 0 {
				m.throwText("unfinished string in data")
			}
		}
		if option != 'x' {
			values = append(values, l.unpack(option, s[at:at+size]))
		}
		at += size + int(boolByte(option == 's'))
	}
	return m.returns(append(values, number(float64(at+1)))...)
}

func (l *layout) unpack(option byte, s string) Value {
	u := uint64(0)
	for i := range min(len(s), 8) {
		if l.big {
			u = u<<8 | uint64(s[len(s)-min(len(s), 8)+i])
		} else {
			u |= uint64(s[i]) << (8 * i)
		}
	}
	switch option {
	case 'b', 'h', 'i', 'l':
		shift := 64 - 8*min(len(s), 8)
		return number(float64(int64(u<<shift) >> shift))
	case 'B', 'H', 'I', 'L', 'T':
		return number(float64(u))
	case 'f':
		return number(float64(math.Float32frombits(uint32(u))))
	case 'd':
		return number(math.Float64frombits(u))
	case 's', 'c':
		return l.m.share(s)
	}
	l.m.throwArgument(0, "invalid format option '%c'", option)
	return none
}

func structSize(m *Machine, args []Value) Value {
	l := m.newLayout(args)
	total := 0
	for {
		option, size, ok := l.next()
		switch {
		case !ok:
			return number(float64(total))
		case option == 's':
			m.throwArgument(0, "option 's' has no fixed size")
		case option == 'c' && size == 0:
			m.throwArgument(0, "option 'c0' has no fixed size")
		}
		total += l.padding(option, size, total) + size
	}
}
