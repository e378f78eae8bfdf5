package strictmath

import "math"

// These approximate the arctangent up to 0.66, as polynomials in the square of its argument.
var (
	arctangentNumerator = []float64{-8.750608600031904122785e-01, -1.615753718733365076637e+01,
		-7.500855792314704667340e+01, -1.228866684490136173410e+02, -6.485021904942025371773e+01}
	arctangentDenominator = []float64{1, 2.485846490142306297962e+01, 1.650270098316988542046e+02,
		4.328810604912902668951e+02, 4.853903996359136964868e+02, 1.945506571482613964425e+02}
)

// Atan returns the arctangent of x in radians.
func Atan(x float64) float64 {
	const lostOfHalfPi = 6.123233995736765886130e-17 // what a float64 lacks of π/2
	switch size := math.Abs(x); {
	case isSpecial(x):
		return math.Atan(x)
	case size <= 0.66:
		return smallAtan(x)
	case size <= 1+math.Sqrt2:
		return withSignOf(x, math.Pi/4+smallAtan((size-1)/(size+1))+lostOfHalfPi/2)
	default:
		return withSignOf(x, math.Pi/2-smallAtan(1/size)+lostOfHalfPi)
	}
}

func smallAtan(x float64) float64 {
	square := x * x
	return x + float64(x*(square*polynomial(square, arctangentNumerator)/polynomial(square, arctangentDenominator)))
}

// Atan2 returns the angle of the point (x, y), between -π and π.
func Atan2(y, x float64) float64 {
	if isSpecial(x) || isSpecial(y) {
		return math.Atan2(y, x)
	}
	switch angle := Atan(y / x); {
	case x > 0:
		return angle
	case angle > 0:
		return angle - math.Pi
	default:
		return angle + math.Pi
	}
}

// Asin returns the arcsine of x in radians.
func Asin(x float64) float64 {
	sine := math.Abs(x)
	if isSpecial(x) || sine > 1 {
		return math.Asin(x)
	}
	cosine := math.Sqrt(1 - float64(x*x))
	if sine <= 0.7 {
		return Atan(x / cosine)
	}
	return withSignOf(x, math.Pi/2-Atan(cosine/sine))
}

// Acos returns the arccosine of x in radians.
func Acos(x float64) float64 { return math.Pi/2 - Asin(x) }
