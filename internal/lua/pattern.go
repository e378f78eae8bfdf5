package lua

import "strings"

const (
	mostCaptures = 32
	mostPattern  = 4000 // how deep a pattern may recurse

	captureOpen     = -1 // the length of a capture without its end
	capturePosition = -2 // of ()
)

// matcher matches a pattern of Lua at one place after the other.
type matcher struct {
	m        *Machine
	s, p     string
	level    int // number of captures
	captures [mostCaptures]struct{ start, length int }
	depth    int
}

// newMatcher returns a matcher. As in Lua 5.1, a pattern ends at a zero byte.
func (m *Machine) newMatcher(s, p string) matcher {
	if end := m.search(p, "\x00"); end >= 0 {
		p = p[:end]
	}
	return matcher{m: m, s: s, p: p}
}

// isPlain returns true if the pattern has no special characters.
func (x *matcher) isPlain() bool {
	for i := range len(x.p) {
		x.m.workAt(i)
		switch x.p[i] {
		case '^', '$', '*', '+', '?', '.', '(', '[', '%', '-':
			return false
		}
	}
	return true
}

// match matches the pattern from p.p[p] on against the string from s on. It returns where the match
// ends, or -1.
func (x *matcher) match(s, p int) int {
	if x.depth++; x.depth > mostPattern {
		x.m.throwText("pattern too complex")
	}
	e := x.items(s, p)
	x.depth--
	return e
}

// items matches one item of the pattern after the other, and leaves the rest to match where there
// is a choice.
func (x *matcher) items(s, p int) int {
	for p < len(x.p) {
		x.m.work(1)
		switch x.p[p] {
		case '(':
			if p+1 < len(x.p) && x.p[p+1] == ')' {
				return x.open(s, p+2, capturePosition)
			}
			return x.open(s, p+1, captureOpen)
		case ')':
			return x.close(s, p+1)
		case '$':
			if p+1 == len(x.p) {
				if s == len(x.s) {
					return s
				}
				return -1
			}
		case '%':
			if p+1 < len(x.p) {
				switch c := x.p[p+1]; {
				case c == 'b':
					if s = x.balance(s, p+2); s < 0 {
						return -1
					}
					p += 4
					continue
				case c == 'f':
					end := x.frontier(s, p+2)
					if end < 0 {
						return -1
					}
					p = end
					continue
				case isDigit(c):
					if s = x.back(s, c); s < 0 {
						return -1
					}
					p += 2
					continue
				}
			}
		}
		end := x.classEnd(p)
		suffix := byte(0)
		if end < len(x.p) {
			suffix = x.p[end]
		}
		switch suffix {
		case '?':
			if s < len(x.s) && x.single(x.s[s], p, end) {
				if e := x.match(s+1, end+1); e >= 0 {
					return e
				}
			}
			p = end + 1
		case '*':
			return x.longest(s, p, end, 0)
		case '+':
			return x.longest(s, p, end, 1)
		case '-':
			return x.shortest(s, p, end)
		default:
			if s >= len(x.s) || !x.single(x.s[s], p, end) {
				return -1
			}
			s++
			p = end
		}
	}
	return s
}

// longest matches as many characters as possible, at least least.
func (x *matcher) longest(s, p, end, least int) int {
	n := 0
	for s+n < len(x.s) && x.single(x.s[s+n], p, end) {
		x.m.work(1)
		n++
	}
	for ; n >= least; n-- {
		if e := x.match(s+n, end+1); e >= 0 {
			return e
		}
	}
	return -1
}

func (x *matcher) shortest(s, p, end int) int {
	for {
		if e := x.match(s, end+1); e >= 0 {
			return e
		}
		if s >= len(x.s) || !x.single(x.s[s], p, end) {
			return -1
		}
		s++
	}
}

func (x *matcher) open(s, p, length int) int {
	if x.level >= mostCaptures {
		x.m.throwText("too many captures")
	}
	x.captures[x.level].start, x.captures[x.level].length = s, length
	x.level++
	e := x.match(s, p)
	if e < 0 {
		x.level--
	}
	return e
}

func (x *matcher) close(s, p int) int {
	i := x.level - 1
	for i >= 0 && x.captures[i].length != captureOpen {
		i--
	}
	if i < 0 {
		x.m.throwText("invalid pattern capture")
	}
	c := &x.captures[i]
	c.length = s - c.start
	e := x.match(s, p)
	if e < 0 {
		c.length = captureOpen
	}
	return e
}

// balance matches %bxy, whose x is at p.
func (x *matcher) balance(s, p int) int {
	if p+1 >= len(x.p) {
		x.m.throwText("unbalanced pattern")
	}
	if s >= len(x.s) || x.s[s] != x.p[p] {
		return -1
	}
	open := 1
	for i := s + 1; i < len(x.s); i++ {
		x.m.workAt(i)
		if x.s[i] == x.p[p+1] {
			if open--; open == 0 {
				return i + 1
			}
		} else if x.s[i] == x.p[p] {
			open++
		}
	}
	return -1
}

// frontier matches %f[set], whose set is at p, and returns where the set ends.
func (x *matcher) frontier(s, p int) int {
	if p >= len(x.p) || x.p[p] != '[' {
		x.m.throwText("missing '[' after '%%f' in pattern")
	}
	end := x.classEnd(p)
	before, here := byte(0), byte(0)
	if s > 0 {
		before = x.s[s-1]
	}
	if s < len(x.s) {
		here = x.s[s]
	}
	if x.inSet(before, p, end-1) || !x.inSet(here, p, end-1) {
		return -1
	}
	return end
}

// back matches %1 to %9: the text of a capture again.
func (x *matcher) back(s int, digit byte) int {
	i := int(digit) - '1'
	if i < 0 || i >= x.level || x.captures[i].length == captureOpen {
		x.m.throwText("invalid capture index")
	}
	c := x.captures[i]
	if c.length == capturePosition {
		return -1
	}
	text := x.s[c.start : c.start+c.length]
	x.m.workOn(text)
	if strings.HasPrefix(x.s[s:], text) {
		return s + len(text)
	}
	return -1
}

// classEnd returns where the character class at p ends.
func (x *matcher) classEnd(p int) int {
	c := x.p[p]
	p++
	switch c {
	case '%':
		if p == len(x.p) {
			x.m.throwText("malformed pattern (ends with '%%')")
		}
		return p + 1
	case '[':
		if p < len(x.p) && x.p[p] == '^' {
			p++
		}
		for first := true; first || p < len(x.p) && x.p[p] != ']'; first = false {
			x.m.work(1)
			if p >= len(x.p) {
				break
			}
			if x.p[p] == '%' {
				p++
			}
			p++
		}
		if p >= len(x.p) {
			x.m.throwText("malformed pattern (missing ']')")
		}
		return p + 1
	}
	return p
}

// single reports whether c is in the class between p and end.
func (x *matcher) single(c byte, p, end int) bool {
	switch x.p[p] {
	case '.':
		return true
	case '%':
		return inClass(c, x.p[p+1])
	case '[':
		return x.inSet(c, p, end-1)
	}
	return x.p[p] == c
}

// inSet reports whether c is in the set [...] from p to its closing bracket at end.
func (x *matcher) inSet(c byte, p, end int) bool {
	in := true
	p++
	if x.p[p] == '^' {
		in = false
		p++
	}
	for ; p < end; p++ {
		x.m.work(1)
		switch {
		case x.p[p] == '%':
			p++
			if inClass(c, x.p[p]) {
				return in
			}
		case p+2 < end && x.p[p+1] == '-':
			if x.p[p] <= c && c <= x.p[p+2] {
				return in
			}
			p += 2
		case x.p[p] == c:
			return in
		}
	}
	return !in
}

// inClass reports whether c is in the class %class. A capital letter means all others.
func inClass(c, class byte) bool {
	var in bool
	switch class | 0x20 {
	case 'a':
		in = isLetter(c)
	case 'c':
		in = c < ' ' || c == 0x7F
	case 'd':
		in = isDigit(c)
	case 'l':
		in = c-'a' < 26
	case 'p':
		in = c > ' ' && c < 0x7F && !isLetter(c) && !isDigit(c)
	case 's':
		in = isSpace(c)
	case 'u':
		in = c-'A' < 26
	case 'w':
		in = isLetter(c) || isDigit(c)
	case 'x':
		in = isDigit(c) || c|0x20-'a' < 6
	case 'z':
		in = c == 0
	default:
		return class == c
	}
	if !isLetter(class) {
		return class == c
	}
	return in == (class >= 'a')
}

// capture returns capture i of a match from start to end. The whole match counts as the only one
// if there are none.
func (x *matcher) capture(i, start, end int) Value {
	if i >= x.level {
		if i > 0 {
			x.m.throwText("invalid capture index")
		}
		return x.m.share(x.s[start:end])
	}
	c := x.captures[i]
	switch c.length {
	case capturePosition:
		return number(float64(c.start + 1))
	case captureOpen:
		x.m.throwText("unfinished capture")
	}
	return x.m.share(x.s[c.start : c.start+c.length])
}

// appendCaptures appends all captures to m.results.
func (x *matcher) appendCaptures(start, end int) Value {
	for i := range max(x.level, 1) {
		x.m.results = append(x.m.results, x.capture(i, start, end))
	}
	return many(len(x.m.results))
}

// find returns the first match from place s on, or -1.
func (x *matcher) find(s int) (start, end int) {
	anchored := x.p != "" && x.p[0] == '^'
	p := 0
	if anchored {
		p = 1
	}
	for ; s <= len(x.s); s++ {
		x.level = 0
		if end = x.match(s, p); end >= 0 {
			return s, end
		}
		if anchored {
			break
		}
	}
	return -1, -1
}
