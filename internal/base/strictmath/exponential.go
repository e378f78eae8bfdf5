package strictmath

import "math"

// exponentialTerms is the Taylor series of (e^x - 1) / x.
var exponentialTerms = [...]float64{1. / 40320, 1. / 5040, 1. / 720, 1. / 120, 1. / 24, 1. / 6, 1. / 2, 1}

// Exp returns e to the power of x. It asks for fused operations, which are exact on every processor.
func Exp(x float64) float64 {
	const ln2High, ln2Low = 0.69314718055966295651160180568695068359375, 0.28235290563031577122588448175013436e-12
	if isSpecial(x) || math.Abs(x) > 746 { // the result is 0 or infinite
		return math.Exp(x)
	}
	twos := math.RoundToEven(x * math.Log2E)
	small := math.FMA(-twos, ln2Low, math.FMA(-twos, ln2High, x)) / 16
	series := exponentialTerms[0]
	for _, term := range exponentialTerms[1:] {
		series = math.FMA(series, small, term)
	}
	// Squaring four times undoes the division by 16. Until the last time, y is 1 less than the power.
	y := float64(small * series)
	for range 3 {
		y = float64(y * (y + 2))
	}
	return math.Ldexp(math.FMA(y, y+2, 1), int(twos))
}

// The terms of the logarithm's series alternate between these two polynomials.
var (
	logarithmOddTerms  = []float64{1.479819860511658591e-01, 1.818357216161805012e-01, 2.857142874366239149e-01, 6.666666666666735130e-01}
	logarithmEvenTerms = []float64{1.531383769920937332e-01, 2.222219843214978396e-01, 3.999999999940941908e-01}
)

// Log returns the natural logarithm of x.
func Log(x float64) float64 {
	const ln2High, ln2Low = 6.93147180369123816490e-01, 1.90821492927058770002e-10
	if isSpecial(x) || x < 0 {
		return math.Log(x)
	}
	nearOne, exponent := math.Frexp(x)
	if nearOne <= math.Sqrt2/2 {
		nearOne, exponent = nearOne+nearOne, exponent-1
	}
	excess, twos := nearOne-1, float64(exponent)
	ratio := excess / (excess + 2)
	square := ratio * ratio
	fourth := square * square
	series := float64(square*polynomial(fourth, logarithmOddTerms)) + float64(fourth*polynomial(fourth, logarithmEvenTerms))
	halfSquare := float64(excess / 2 * excess)
	correction := float64(ratio*(halfSquare+series)) + float64(twos*ln2Low)
	return float64(twos*ln2High) - (halfSquare - correction - excess)
}

// Log10 returns the decimal logarithm of x.
func Log10(x float64) float64 { return float64(Log(x) * (1 / math.Ln10)) }

// Pow returns x to the power of y.
func Pow(x, y float64) float64 {
	whole, fraction := math.Modf(math.Abs(y))
	if isSpecial(x) || x < 0 || isSpecial(fraction) || math.Abs(y) == 0.5 {
		return math.Pow(x, y) // here it only multiplies, divides, or takes a square root
	}
	if fraction > 0.5 {
		whole, fraction = whole+1, fraction-1
	}
	// The powers of two are counted apart, so that no product overflows before the end.
	power, twos := Exp(float64(fraction*Log(x))), 0
	square, squareTwos := math.Frexp(x)
	for n := uint64(whole); n > 0; n /= 2 {
		if n&1 == 1 {
			power, twos = power*square, twos+squareTwos
		}
		var lost int
		square, lost = math.Frexp(square * square)
		squareTwos = 2*squareTwos + lost // below 2^63, because a float with a fraction is below 2^52
	}
	if y < 0 {
		return math.Ldexp(1/power, -twos)
	}
	return math.Ldexp(power, twos)
}

// These approximate the hyperbolic functions near 0, where the difference of two exponentials would lose digits.
var (
	sinhNumerator   = []float64{-26.30563213397497062819489, -2894.211355989563807284660366, -89912.72022039509355398013511, -630767.3640497716991184787251}
	sinhDenominator = []float64{1, -173.678953558233699533450911, 15215.17378790019070696485176, -630767.3640497716991212077277}
	tanhNumerator   = []float64{-9.64399179425052238628e-1, -9.92877231001918586564e1, -1.61468768441708447952e3}
	tanhDenominator = []float64{1, 1.12811678491632931402e2, 2.23548839060100448583e3, 4.84406305325125486048e3}
)

// Sinh returns the hyperbolic sine of x.
func Sinh(x float64) float64 {
	if math.Abs(x) > 0.5 {
		power := Exp(math.Abs(x))
		return withSignOf(x, float64((power-1/power)/2))
	}
	return polynomial(x*x, sinhNumerator) * x / polynomial(x*x, sinhDenominator)
}

// Cosh returns the hyperbolic cosine of x.
func Cosh(x float64) float64 {
	power := Exp(math.Abs(x))
	return float64((power + 1/power) / 2)
}

// Tanh returns the hyperbolic tangent of x.
func Tanh(x float64) float64 {
	switch size := math.Abs(x); {
	case isSpecial(x):
		return math.Tanh(x)
	case size >= 0.625:
		return withSignOf(x, 1-2/(Exp(size+size)+1))
	}
	square := x * x
	return x + x*square*polynomial(square, tanhNumerator)/polynomial(square, tanhDenominator)
}
