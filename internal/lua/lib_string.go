package lua

var stringFunctions functions

func init() {
	stringFunctions = functions{
		"byte": stringByte, "char": stringChar, "find": stringFind, "format": stringFormat,
		"dump":   func(m *Machine, _ []Value) Value { m.throwText("unable to dump given function"); return none },
		"gmatch": stringGmatch, "gsub": stringGsub, "match": stringMatch,
		"len": func(m *Machine, args []Value) Value {
			return number(float64(len(m.stringArgument(args, 0))))
		},
		"lower":   stringMap(func(c byte) byte { return c + 32*boolByte(c-'A' < 26) }),
		"upper":   stringMap(func(c byte) byte { return c - 32*boolByte(c-'a' < 26) }),
		"rep":     stringRep,
		"reverse": stringReverse, "sub": stringSub,
	}
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// stringMap makes a function that changes each byte.
func stringMap(change func(byte) byte) native {
	return func(m *Machine, args []Value) Value {
		s := m.stringArgument(args, 0)
		b := m.newBuffer(len(s))
		for i := range len(s) {
			b.addByte(change(s[i]))
		}
		return b.text()
	}
}

// sliceOf converts places as string.sub has them, which count from 1 or from the end, to a slice.
func sliceOf(size, first, last int) (from, to int) {
	if first < 0 {
		first = max(size+first+1, 1)
	}
	if last < 0 {
		last = size + last + 1
	}
	first, last = max(first, 1), min(last, size)
	if first > last {
		return 0, 0
	}
	return first - 1, last
}

func stringSub(m *Machine, args []Value) Value {
	s := m.stringArgument(args, 0)
	from, to := sliceOf(len(s), m.intArgument(args, 1), m.intOr(args, 2, -1))
	return m.share(s[from:to])
}

func stringByte(m *Machine, args []Value) Value {
	s := m.stringArgument(args, 0)
	first := m.intOr(args, 1, 1)
	from, to := sliceOf(len(s), first, m.intOr(args, 2, first))
	if to-from >= mostResults {
		m.throwText("string slice too long")
	}
	m.work((to - from) / valuesPerStep)
	m.results = m.results[:0]
	for i := from; i < to; i++ {
		m.results = append(m.results, number(float64(s[i])))
	}
	return many(to - from)
}

func stringChar(m *Machine, args []Value) Value {
	b := m.newBuffer(len(args))
	for i := range args {
		c := m.int32Argument(args, i)
		if c < 0 || c > 255 {
			m.throwArgument(i, "invalid value")
		}
		b.addByte(byte(c))
	}
	return b.text()
}

func stringRep(m *Machine, args []Value) Value {
	s, n := m.stringArgument(args, 0), max(m.int32Argument(args, 1), 0)
	if len(s) > 0 && n > m.limits.MemoryBytes/len(s) {
		m.endWithoutMemory()
	}
	b := m.newBuffer(len(s) * n)
	b.addString(s[:min(len(s), len(b.all))])
	for len(b.b) < len(b.all) {
		b.addString(stringOf(b.b[:min(len(b.b), len(b.all)-len(b.b))]))
	}
	return b.text()
}

func stringReverse(m *Machine, args []Value) Value {
	s := m.stringArgument(args, 0)
	b := m.newBuffer(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		b.addByte(s[i])
	}
	return b.text()
}

// startOf converts the argument init of find and match.
func (m *Machine) startOf(args []Value, size int) int {
	i := m.intOr(args, 2, 1)
	if i < 0 {
		i = size + i + 1
	}
	return min(max(i-1, 0), size)
}

func stringFind(m *Machine, args []Value) Value {
	s, p := m.stringArgument(args, 0), m.stringArgument(args, 1)
	at := m.startOf(args, len(s))
	x := m.newMatcher(s, p)
	if !argument(args, 3).isFalse() || x.isPlain() {
		i := m.search(s[at:], p)
		if i < 0 {
			return Value{}
		}
		return m.returns(number(float64(at+i+1)), number(float64(at+i+len(p))))
	}
	start, end := x.find(at)
	if start < 0 {
		return Value{}
	}
	m.results = append(m.results[:0], number(float64(start+1)), number(float64(end)))
	if x.level == 0 {
		return many(2)
	}
	return x.appendCaptures(start, end)
}

func stringMatch(m *Machine, args []Value) Value {
	s := m.stringArgument(args, 0)
	x := m.newMatcher(s, m.stringArgument(args, 1))
	start, end := x.find(m.startOf(args, len(s)))
	if start < 0 {
		return Value{}
	}
	m.results = m.results[:0]
	return x.appendCaptures(start, end)
}

func stringGmatch(m *Machine, args []Value) Value {
	subject, pattern := m.share(m.stringArgument(args, 0)), m.share(m.stringArgument(args, 1))
	at := 0
	return m.newHolder(func(m *Machine, _ []Value) Value {
		s := subject.string()
		x := m.newMatcher(s, pattern.string())
		for ; at <= len(s); at++ {
			x.level = 0
			end := x.match(at, 0)
			if end < 0 {
				continue
			}
			start := at
			if at = end; end == start {
				at++
			}
			m.results = m.results[:0]
			return x.appendCaptures(start, end)
		}
		return Value{}
	}, subject, pattern)
}

func stringGsub(m *Machine, args []Value) Value {
	s, p := m.stringArgument(args, 0), m.stringArgument(args, 1)
	by := argument(args, 2)
	switch by.kind() {
	case kindNumber:
		by = m.join([]Value{by})
	case kindString, kindTable, kindFunction:
	default:
		m.throwArgument(2, "string/function/table expected")
	}
	most := m.intOr(args, 3, len(s)+1)
	anchored := p != "" && p[0] == '^'
	if anchored {
		p = p[1:]
	}
	x := m.newMatcher(s, p)
	out := m.newBuffer(len(s))
	n, at := 0, 0
	for n < most {
		m.work(1)
		x.level = 0
		end := x.match(at, 0)
		if end >= 0 {
			n++
			x.replace(&out, by, at, end)
		}
		if end > at {
			at = end
		} else if at < len(s) {
			out.addByte(s[at])
			at++
		} else {
			break
		}
		if anchored {
			break
		}
	}
	out.addString(s[min(at, len(s)):])
	return m.returns(out.text(), number(float64(n)))
}

// replace appends what stands for a match: a string with %1, a field, or what a function returns.
func (x *matcher) replace(out *buffer, by Value, start, end int) {
	m := x.m
	var v Value
	switch by.kind() {
	case kindString:
		x.expand(out, by.string(), start, end)
		return
	case kindTable:
		v = m.index(by, x.capture(0, start, end))
	default:
		m.results = m.results[:0]
		x.appendCaptures(start, end)
		v = m.call1(by, m.results...)
	}
	switch {
	case v.isFalse():
		out.addString(x.s[start:end])
	case v.isString() || v.isNumber():
		out.add(v)
	default:
		m.throwText("invalid replacement value (a %s)", v.kind())
	}
}

func (x *matcher) expand(out *buffer, by string, start, end int) {
	for i := 0; i < len(by); i++ {
		x.m.work(1)
		c := by[i]
		if c != '%' {
			out.addByte(c)
			continue
		}
		if i++; i >= len(by) {
			out.addByte(0) // as Lua does
			return
		}
		switch c := by[i]; {
		case c == '0':
			out.addString(x.s[start:end])
		case isDigit(c):
			out.add(x.capture(int(c-'1'), start, end))
		default:
			out.addByte(c)
		}
	}
}
