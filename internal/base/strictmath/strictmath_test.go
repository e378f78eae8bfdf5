package strictmath

import (
	"encoding/binary"
	"hash/crc64"
	"math"
	"math/rand/v2"
	"testing"
)

type function func(x, y float64) float64

func unary(f func(float64) float64) function { return func(x, _ float64) float64 { return f(x) } }

// Each checksum is of the results that the package math of Go 1.26 gave on amd64.
var functions = []struct {
	name         string
	ours, theirs function
	checksum     uint64
}{
	{"Sin", unary(Sin), unary(math.Sin), 0x7ce4137b221cc33c},
	{"Cos", unary(Cos), unary(math.Cos), 0xa34c920444a1f71a},
	{"Tan", unary(Tan), unary(math.Tan), 0xacd2b9df27b5cbde},
	{"Asin", unary(Asin), unary(math.Asin), 0x66303bc17a2cbc51},
	{"Acos", unary(Acos), unary(math.Acos), 0x7edf585e810c8930},
	{"Atan", unary(Atan), unary(math.Atan), 0xc0205bcc273ac16f},
	{"Atan2", Atan2, math.Atan2, 0x8b67cf66f56e4fcc},
	{"Exp", unary(Exp), unary(math.Exp), 0x2988074ba2dd2b52},
	{"Log", unary(Log), unary(math.Log), 0xfca4b0e150f5b368},
	{"Log10", unary(Log10), unary(math.Log10), 0xc8955a9b242051a1},
	{"Pow", Pow, math.Pow, 0x6f57f34fd4425c6a},
	{"Sinh", unary(Sinh), unary(math.Sinh), 0x4ab8d69af9813ded},
	{"Cosh", unary(Cosh), unary(math.Cosh), 0xf1d40ec3b41e1034},
	{"Tanh", unary(Tanh), unary(math.Tanh), 0xb7c8d49f5ac1bbbb},
}

// edges are the special values, and those at which a function changes its method.
var edges = []float64{0, 1e-300, 1e-7, 0.5, 0.625, 0.66, 0.7, math.Sqrt2 / 2, math.Pi / 4, 1, math.Pi / 2, 2, 1 + math.Sqrt2,
	3, math.Pi, 10, 21, 44, 709, 745, 746, largeAngle, 1<<52 - 0.5, 1 << 53, 1 << 63, math.MaxFloat64, math.Inf(1), math.NaN()}

// eachArgument visits all pairs of edges and their neighbours, and n random pairs. It leaves out the two ranges of
// TestTheEndsOfTheRange.
func eachArgument(n int, visit func(x, y float64)) {
	pair := func(x, y float64) {
		if size := math.Abs(x); !(size > 0 && size < 0x1p-1022 || size > 709.4 && size < 709.8) {
			visit(x, y)
		}
	}
	var near []float64
	for _, x := range edges {
		near = append(near, x, -x, math.Nextafter(x, 0), math.Nextafter(x, math.Inf(1)))
	}
	for _, x := range near {
		for _, y := range near {
			pair(x, y)
		}
	}
	source := rand.NewPCG(1, 2)
	random := func() float64 {
		choice := source.Uint64()
		if choice%4 == 0 {
			return math.Float64frombits(source.Uint64())
		}
		return math.Ldexp(float64(int64(source.Uint64())), int(choice>>8%20)-70) // below 2^-7 to 2^12
	}
	for range n {
		pair(random(), random())
	}
}

func checksumOf(f function) uint64 {
	var results []byte
	eachArgument(50_000, func(x, y float64) {
		result := f(x, y)
		if math.IsNaN(result) {
			result = math.NaN()
		}
		results = binary.LittleEndian.AppendUint64(results, math.Float64bits(result))
	})
	return crc64.Checksum(results, crc64.MakeTable(crc64.ECMA))
}

func TestEveryProcessorGivesTheResultsOfAmd64(t *testing.T) {
	for _, f := range functions {
		if got := checksumOf(f.ours); got != f.checksum {
			t.Errorf("%s: the checksum is %#x, want %#x. That of the package math is %#x here", f.name, got, f.checksum, checksumOf(f.theirs))
		}
	}
}

// Here the package math is wrong on amd64 and right on arm64. The expected values are those of glibc.
func TestTheEndsOfTheRange(t *testing.T) {
	for name, c := range map[string]struct{ got, want float64 }{
		"Exp(709.5)":  {Exp(709.5), 1.3549863193146328e+308},
		"Log(5e-324)": {Log(5e-324), -744.4400719213812},
	} {
		if !(math.Abs(c.got/c.want-1) < 1e-15) {
			t.Errorf("%s = %v, want %v", name, c.got, c.want)
		}
	}
}
