package lua

import "math"

func oneFloat(f func(float64) float64) native {
	return func(m *Machine, args []Value) Value { return number(f(m.floatArgument(args, 0))) }
}

func twoFloats(f func(a, b float64) float64) native {
	return func(m *Machine, args []Value) Value {
		b := m.floatArgument(args, 1) // C reads the last argument first
		return number(f(m.floatArgument(args, 0), b))
	}
}

func (m *Machine) openMath() {
	t := m.openTable("math", functions{
		"abs": oneFloat(math.Abs), "acos": oneFloat(math.Acos), "asin": oneFloat(math.Asin),
		"atan": oneFloat(math.Atan), "atan2": twoFloats(math.Atan2), "ceil": oneFloat(math.Ceil),
		"cos": oneFloat(math.Cos), "cosh": oneFloat(cosh), "exp": oneFloat(exp),
		"deg":   oneFloat(func(x float64) float64 { return x / (math.Pi / 180) }),
		"floor": oneFloat(math.Floor), "fmod": mathMod, "mod": mathMod,
		"frexp": func(m *Machine, args []Value) Value {
			fraction, exponent := math.Frexp(m.floatArgument(args, 0))
			return m.returns(number(fraction), number(float64(exponent)))
		},
		"ldexp": func(m *Machine, args []Value) Value {
			return number(math.Ldexp(m.floatArgument(args, 0), m.intArgument(args, 1)))
		},
		"log": oneFloat(log), "log10": oneFloat(log10),
		"max":  extreme(func(a, b float64) bool { return a > b }),
		"min":  extreme(func(a, b float64) bool { return a < b }),
		"modf": mathModf, "pow": twoFloats(power),
		"rad":    oneFloat(func(x float64) float64 { return x * (math.Pi / 180) }),
		"random": mathRandom, "randomseed": mathRandomSeed,
		"sin": oneFloat(math.Sin), "sinh": oneFloat(sinh), "sqrt": oneFloat(math.Sqrt),
		"tan": oneFloat(math.Tan), "tanh": oneFloat(math.Tanh),
	})
	t.setText(constant("pi"), number(math.Pi))
	t.setText(constant("huge"), number(math.Inf(1)))
}

func mathMod(m *Machine, args []Value) Value {
	b, a := m.floatArgument(args, 1), m.floatArgument(args, 0)
	_, high := math.Frexp(a)
	_, low := math.Frexp(b)
	m.work(max(high-low, 0) / 4) // Go subtracts once for each bit between them
	return number(math.Mod(a, b))
}

// extreme makes math.max and math.min.
func extreme(better func(a, b float64) bool) native {
	return func(m *Machine, args []Value) Value {
		best := m.floatArgument(args, 0)
		for i := 1; i < len(args); i++ {
			if f := m.floatArgument(args, i); better(f, best) {
				best = f
			}
		}
		return number(best)
	}
}

func mathModf(m *Machine, args []Value) Value {
	f := m.floatArgument(args, 0)
	whole, fraction := math.Trunc(f), f-math.Trunc(f)
	if math.IsInf(f, 0) {
		fraction = 0
	}
	return m.returns(number(whole), number(fraction))
}

// The generator is the one of POSIX's lrand48, as in Redis. A run continues the sequence of the one
// before, because scripts use it to make names unique.

func (m *Machine) startRandom() { m.seed(0x1234ABCD) }

func (m *Machine) seed(n int32) { m.random = uint64(uint32(n))<<16 | 0x330E }

func (m *Machine) nextRandom() float64 {
	const most = 1<<31 - 1
	m.random = (m.random*0x5DEECE66D + 0xB) & (1<<48 - 1)
	return float64(m.random>>17%most) / most
}

func mathRandomSeed(m *Machine, args []Value) Value {
	m.seed(int32(m.intArgument(args, 0)))
	return none
}

func mathRandom(m *Machine, args []Value) Value {
	f := m.nextRandom()
	low, high := 1, 0
	switch len(args) {
	case 0:
		return number(f)
	case 1:
		if high = m.intArgument(args, 0); high < 1 {
			m.throwArgument(0, "interval is empty")
		}
	case 2:
		if low, high = m.intArgument(args, 0), m.intArgument(args, 1); low > high {
			m.throwArgument(1, "interval is empty")
		}
	default:
		m.throwText("wrong number of arguments")
	}
	return number(math.Floor(f*(float64(high)-float64(low)+1)) + float64(low))
}

func osClock(m *Machine, _ []Value) Value { return number(m.host.Seconds()) }
