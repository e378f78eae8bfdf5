package strictmath

import (
	"math"
	"math/bits"
)

// These approximate the functions between -π/4 and π/4, as polynomials in the square of the angle.
var (
	sineTerms = []float64{1.58962301576546568060e-10, -2.50507477628578072866e-8, 2.75573136213857245213e-6,
		-1.98412698295895385996e-4, 8.33333333332211858878e-3, -1.66666666666666307295e-1}
	cosineTerms = []float64{-1.13585365213876817300e-11, 2.08757008419747316778e-9, -2.75573141792967388112e-7,
		2.48015872888517045348e-5, -1.38888888888730564116e-3, 4.16666666666665929218e-2}
	tangentNumerator   = []float64{-1.30936939181383777646e4, 1.15351664838587416140e6, -1.79565251976484877988e7}
	tangentDenominator = []float64{1, 1.36812963470692954678e4, -1.32089234440210967447e6, 2.50083801823357915839e7,
		-5.38695755929454629881e7}
)

// Sin returns the sine of x radians.
func Sin(x float64) float64 {
	if isSpecial(x) {
		return math.Sin(x)
	}
	return withSignOf(x, sineAfter(reduce(math.Abs(x))))
}

// Cos returns the cosine of x radians.
func Cos(x float64) float64 {
	if isSpecial(x) {
		return math.Cos(x)
	}
	quarters, rest := reduce(math.Abs(x))
	return sineAfter(quarters+1, rest)
}

// sineAfter returns the sine of some quarter turns plus a small angle.
func sineAfter(quarters uint64, angle float64) (y float64) {
	square := angle * angle
	if quarters&1 == 0 {
		y = angle + float64(angle*square*polynomial(square, sineTerms))
	} else {
		y = 1 - float64(square/2) + float64(square*square*polynomial(square, cosineTerms))
	}
	if quarters&2 != 0 {
		return -y
	}
	return y
}

// Tan returns the tangent of x radians.
func Tan(x float64) float64 {
	if isSpecial(x) {
		return math.Tan(x)
	}
	quarters, y := reduce(math.Abs(x))
	if square := y * y; square > 1e-14 {
		y += float64(y * (square * polynomial(square, tangentNumerator) / polynomial(square, tangentDenominator)))
	}
	if quarters&1 != 0 {
		y = -1 / y
	}
	return withSignOf(x, y)
}

// eighthTurn is π/4 as a sum. The first two terms have so few bits that their multiples below largeAngle are exact.
var eighthTurn = [...]float64{7.85398125648498535156e-1, 3.77489470793079817668e-8, 2.69515142907905952645e-15}

const largeAngle = 1 << 29

// reduce splits a positive angle into the nearest number of quarter turns and the rest. Only the two lowest bits of
// quarters count.
func reduce(angle float64) (quarters uint64, rest float64) {
	if angle >= largeAngle {
		return reduceLarge(angle)
	}
	quarters = (uint64(angle*(4/math.Pi)) + 1) / 2
	for _, term := range eighthTurn {
		angle -= float64(float64(2*quarters) * term)
	}
	return quarters, float64(angle)
}

// eighthsPerRadian is 4/π in binary. The point is after the first word.
var eighthsPerRadian = [...]uint64{1,
	0x45f306dc9c882a53, 0xf84eafa3ea69bb81, 0xb6c52b3278872083, 0xfca2c757bd778ac3, 0x6e48dc74849ba5c0,
	0x0c925dd413a32439, 0xfc3bd63962534e7d, 0xd1046bea5d768909, 0xd338e04d68befc82, 0x7323ac7306a673e9,
	0x3908bf177bf25076, 0x3ff12fffbc0b301f, 0xde5e2316b414da3e, 0xda6cfd9e4f96136e, 0x9e8c7ecd3cbfd45a,
	0xea4f758fd7cbe2f6, 0x7a0e73ef14a525d4, 0xd7f6bf623f1aba10, 0xac06608df8f6d757,
}

// reduceLarge is reduce by the method of Payne and Hanek. It multiplies the angle by only 192 bits of 4/π: earlier
// bits add whole turns, and later ones add too little.
func reduceLarge(angle float64) (quarters uint64, rest float64) {
	const floatBits, eighthBits = 53, 3
	fraction, exponent := math.Frexp(angle)
	mantissa := uint64(fraction * (1 << floatBits))
	first := exponent - floatBits + 64 - eighthBits

	var high, low, carry uint64 // the product, without its last word and without whole turns
	for at := first + 128; at >= first; at -= 64 {
		word := eighthsPerRadian[at/64]<<(at%64) | eighthsPerRadian[at/64+1]>>(64-at%64)
		upper, lower := bits.Mul64(word, mantissa)
		sum, overflow := bits.Add64(lower, carry, 0)
		high, low, carry = sum, high, upper+overflow
	}

	eighths, part := high>>(64-eighthBits), high<<eighthBits|low>>(64-eighthBits)
	zeros := bits.LeadingZeros64(part)
	digits := (part<<zeros | low>>(64-zeros)) >> (64 - floatBits)
	rest = math.Ldexp(float64(digits), -floatBits-zeros) - float64(eighths&1)
	return (eighths + 1) / 2, float64(rest * (math.Pi / 4))
}
