package lua

import "math"

// These functions read the arguments of functions of the library, with Lua's conversions and
// errors. i counts from 0.

func argument(args []Value, i int) Value {
	if i < len(args) {
		return args[i]
	}
	return Value{}
}

func (m *Machine) anyArgument(args []Value, i int) Value {
	if i >= len(args) {
		m.throwArgument(i, "value expected")
	}
	return args[i]
}

func (m *Machine) tableArgument(args []Value, i int) *Table {
	if t := argument(args, i).table(); t != nil {
		return t
	}
	m.throwType(args, i, "table")
	return nil
}

func (m *Machine) functionArgument(args []Value, i int) Value {
	if argument(args, i).function() == nil {
		m.throwType(args, i, "function")
	}
	return args[i]
}

func (m *Machine) floatArgument(args []Value, i int) float64 {
	f, ok := m.toNumber(argument(args, i))
	if !ok {
		m.throwType(args, i, "number")
	}
	return f
}

// intArgument cuts a number to a whole one. What does not fit becomes the smallest integer, as on
// the processors that Redis runs on.
func (m *Machine) intArgument(args []Value, i int) int { return toInt(m.floatArgument(args, i)) }

// int32Argument is for functions that have only 32 bits for a number. Larger ones lose their upper bits.
func (m *Machine) int32Argument(args []Value, i int) int { return int(int32(m.intArgument(args, i))) }

func toInt(f float64) int {
	if f >= -(1<<63) && f < 1<<63 {
		return int(f)
	}
	return math.MinInt
}

// toUint is the same for an unsigned integer.
func toUint(f float64) uint64 {
	if f >= 1<<63 {
		return uint64(toInt(f-1<<63)) ^ 1<<63
	}
	return uint64(toInt(f))
}

func (m *Machine) intOr(args []Value, i, otherwise int) int {
	if argument(args, i).isNil() {
		return otherwise
	}
	return m.intArgument(args, i)
}

// stringArgument converts numbers to strings.
func (m *Machine) stringArgument(args []Value, i int) string {
	v := argument(args, i)
	switch {
	case v.isString():
		return v.string()
	case v.isNumber():
		return m.join([]Value{v}).string()
	}
	m.throwType(args, i, "string")
	return ""
}
