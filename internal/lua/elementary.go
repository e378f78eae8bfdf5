package lua

import "math"

// On amd64, the package math is wrong at the ends of the range of floats. Exp overflows from 709.44, although results
// fit up to 709.78, and Log misreads subnormal numbers. Sinh, Cosh, Log10 and Pow inherit both faults. The functions
// here move such an argument to where the package is right.

const (
	ln2Rounded = 0x1.62e42fefa39efp-1 // the float that is nearest to ln 2
	ln2Rest    = math.Ln2 - ln2Rounded

	leastNormal = 0x1p-1022
)

func isPositiveSubnormal(x float64) bool { return x > 0 && x < leastNormal }

func exp(x float64) float64 {
	const twos = 1024
	if y := math.Exp(x); !math.IsInf(y, 1) {
		return y
	}
	return math.Ldexp(math.Exp(x-twos*ln2Rounded-twos*ln2Rest), twos)
}

func sinh(x float64) float64 {
	if y := math.Sinh(x); !math.IsInf(y, 0) {
		return y
	}
	return math.Copysign(cosh(x), x)
}

func cosh(x float64) float64 {
	if y := math.Cosh(x); !math.IsInf(y, 1) {
		return y
	}
	return exp(math.Abs(x)) / 2
}

func log(x float64) float64 {
	if !isPositiveSubnormal(x) {
		return math.Log(x)
	}
	twos := math.Round(math.Log2(x)) // Log2 reads the exponent correctly
	nearOne := math.Ldexp(x, -int(twos))
	return math.FMA(twos, ln2Rounded, math.FMA(twos, ln2Rest, math.Log(nearOne)))
}

func log10(x float64) float64 { return log(x) * math.Log10E }

func pow(x, y float64) float64 {
	size := math.Abs(y)
	if needsLog := size < 1.5 && size != 0.5; !needsLog || !isPositiveSubnormal(x) { // a higher power is 0 or infinite
		return math.Pow(x, y)
	}
	whole := math.Round(size)
	scaled, twos := math.Frexp(math.Pow(x, whole))
	scaled *= math.Exp((size - whole) * log(x))
	if y < 0 {
		return math.Ldexp(1/scaled, -twos)
	}
	return math.Ldexp(scaled, twos)
}
