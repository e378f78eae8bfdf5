// Package strictmath has the elementary functions whose results reach a reply. Each gives the same bits on every
// processor, apart from the sign of NaN.
//
// The package math does not. On arm64 the compiler fuses a multiplication and an addition into one instruction that
// rounds once, and Exp and Log have assembly code for each architecture. So a script or a distance would change its
// last digit when a node of another architecture becomes the leader.
//
// The results are those that Go 1.26 gives on amd64, which our releases have answered. That fixes the methods and
// their coefficients: Exp follows Shibata's SLEEF, Log follows FreeBSD's fdlibm, Sinh follows Hart and Cheney, and the
// others follow Moshier's Cephes. A conversion to float64 around a product makes every compiler round the product.
package strictmath

import "math"

// polynomial evaluates by Horner's rule. The coefficient of the highest power is first.
func polynomial(x float64, coefficients []float64) float64 {
	sum := coefficients[0]
	for _, c := range coefficients[1:] {
		sum = float64(sum*x) + c
	}
	return sum
}

// isSpecial reports whether x is zero, infinite or NaN. For these, the package math returns constants.
func isSpecial(x float64) bool { return x == 0 || math.IsInf(x, 0) || math.IsNaN(x) }

// withSignOf completes an odd function, whose result y was computed for the magnitude of x.
func withSignOf(x, y float64) float64 {
	if x < 0 {
		return -y
	}
	return y
}
