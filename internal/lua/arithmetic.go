package lua

import (
	"math"
	"math/bits"
)

// arithmetic runs an operator whose operands are not both numbers: they are strings with numbers,
// or have a metamethod.
func (m *Machine) arithmetic(op token, a, b Value) Value {
	x, okA := m.toNumber(a)
	y, okB := m.toNumber(b)
	if okA && okB {
		return number(calculate(op, x, y))
	}
	event := m.eventOf(op)
	handler := m.metamethod(a, event)
	if handler.isNil() {
		handler = m.metamethod(b, event)
	}
	switch {
	case !handler.isNil():
		return m.handle(handler, a, b)
	case okA:
		m.throwOperand("perform arithmetic on", b, 1)
	}
	m.throwOperand("perform arithmetic on", a, 0)
	return Value{}
}

func (m *Machine) eventOf(op token) *text {
	switch op {
	case '+':
		return m.names.add
	case '-':
		return m.names.sub
	case '*':
		return m.names.mul
	case '/':
		return m.names.div
	case '%':
		return m.names.mod
	case '^':
		return m.names.pow
	}
	return m.names.unm
}

func calculate(op token, a, b float64) float64 {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	case '/':
		return a / b
	case '%':
		return modulo(a, b)
	case '^':
		return power(a, b)
	}
	return -a
}

// modulo is a - floor(a/b)*b. The product is rounded first: with a fused subtraction, 1 % 0.1 would be negative.
func modulo(a, b float64) float64 {
	if b > 0 && a >= 0 && a < 1<<53 && b < 1<<53 {
		if x, y := int64(a), int64(b); float64(x) == a && float64(y) == b {
			return float64(x % y)
		}
	}
	return a - float64(math.Floor(a/b)*b)
}

func power(a, b float64) float64 {
	if b == 2 {
		return a * a
	}
	rough := pow(a, b)
	if size := math.Abs(rough); b == math.Trunc(b) && math.Abs(b) < 1<<20 && size > 1e-250 && size < 1e250 {
		return wholePower(a, int(b))
	}
	return rough
}

// wholePower computes with twice the precision, as the sum of two floats. Pow rounds after each
// multiplication, so its last two digits of 1.1^50 differ from those of Redis.
func wholePower(a float64, n int) float64 {
	high, low := 1.0, 0.0
	times := func(h, l float64) {
		product := float64(high * h)
		rest := math.FMA(high, h, -product) + (float64(high*l) + float64(low*h))
		high = product + rest
		low = rest - (high - product)
	}
	count := uint(max(n, -n))
	for bit := bits.Len(count) - 1; bit >= 0; bit-- {
		if times(high, low); count>>bit&1 == 1 {
			times(a, 0)
		}
	}
	if n >= 0 {
		return high
	}
	inverse := 1 / high
	return inverse + float64(inverse*(math.FMA(-inverse, high, 1)-float64(inverse*low)))
}

// toNumber converts a number or a string with a number.
func (m *Machine) toNumber(v Value) (float64, bool) {
	if v.isNumber() {
		return v.number(), true
	}
	if v.isString() {
		m.work(len(v.string()) / 2)
		return parseNumber(v.string())
	}
	return 0, false
}

// concatenate joins values from the right, because .. binds to the right.
func (m *Machine) concatenate(vs []Value) Value {
	for len(vs) > 1 {
		n := len(vs)
		k := 0 // how many of the last values are strings or numbers
		for k < n && (vs[n-1-k].isString() || vs[n-1-k].isNumber()) {
			k++
		}
		if k >= 2 {
			vs[n-k] = m.join(vs[n-k:])
			vs = vs[:n-k+1]
			continue
		}
		a, b := vs[n-2], vs[n-1]
		handler := m.metamethod(a, m.names.concat)
		if handler.isNil() {
			handler = m.metamethod(b, m.names.concat)
		}
		if handler.isNil() {
			if a.isString() || a.isNumber() {
				m.throwOperand("concatenate", b, n-1)
			}
			m.throwOperand("concatenate", a, n-2)
		}
		vs[n-2] = m.handle(handler, a, b)
		vs = vs[:n-1]
	}
	return vs[0]
}

// join makes one string of strings and numbers.
func (m *Machine) join(vs []Value) Value {
	size := 0
	for _, v := range vs {
		if v.isString() {
			size += len(v.string())
		} else {
			size += maxNumberBytes
		}
	}
	b := m.newBuffer(size)
	for _, v := range vs {
		b.add(v)
	}
	return b.text()
}
