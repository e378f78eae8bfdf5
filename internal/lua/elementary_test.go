package lua

import (
	"math"
	"strconv"
	"strings"
	"testing"
)

// Here the package math is wrong on amd64. The expected values are those of glibc, which Redis uses.
func TestTheEndsOfTheRangeOfFloats(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	for expression, want := range map[string]float64{
		"math.exp(709.5)":    1.3549863193146328e+308,
		"math.exp(709.78)":   1.7928227943945155e+308,
		"math.sinh(-709.7)":  -8.274920138401322e+307,
		"math.cosh(-709.7)":  8.274920138401322e+307,
		"math.log(5e-324)":   -744.4400719213812,
		"math.log10(3e-310)": -309.52287874528037,
		"5e-324 ^ 0.25":      1.4908919308538355e-81,
		"1e-320 ^ -0.75":     1.0000083496943239e+240,
		"1e-320 ^ 0.5":       9.99994433575849e-161,

		"math.exp(709.79)": math.Inf(1), "math.exp(1/0)": math.Inf(1), "math.sinh(-1/0)": math.Inf(-1), "5e-324 ^ 1.75": 0,
	} {
		reply := strings.Fields(eval(m, "return string.format('%.17g', "+expression+")", 2))
		got, err := strconv.ParseFloat(reply[len(reply)-1], 64)
		// A power multiplies the error of its logarithm.
		if err != nil || got != want && !(math.Abs(got/want-1) < 1e-13) {
			t.Errorf("%s = %v, want %v", expression, reply, want)
		}
	}
}
