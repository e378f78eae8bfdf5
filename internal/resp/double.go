package resp

import (
	"math"
	"strconv"
)

// maxDoubleBytes is enough for any double: a sign, 17 digits, a point, and up to six
// zeros after it or an exponent.
const maxDoubleBytes = 32

// maxExactInteger is the greatest double that is printed with all digits of an integer.
const maxExactInteger = 1 << 62

// A number is printed without an exponent in three cases: fewer than plainZeros zeros
// follow an integer's digits, fewer than plainZeros digits follow the point, or the
// first digit is fewer than plainPlaces places away from the point.
const (
	plainZeros  = 7
	plainPlaces = 4
)

// AppendDouble appends f as Redis does since 7.2: few digits that read back as
// f, integers without a point, an exponent only for very large and very small numbers,
// and the words inf, -inf and nan.
func AppendDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0"...)
	case f == math.Trunc(f) && math.Abs(f) <= maxExactInteger:
		return strconv.AppendInt(dst, int64(f), 10)
	}

	var text [maxDoubleBytes]byte
	digits, scale := appendDigits(text[:0], math.Abs(f))
	if math.Signbit(f) {
		dst = append(dst, '-')
	}
	return appendDecimal(dst, digits, scale)
}

// appendDecimal appends digits as a decimal number. The last digit has the weight
// 10^scale.
func appendDecimal(dst, digits []byte, scale int) []byte {
	exponent := scale + len(digits) - 1 // of the first digit
	switch {
	case scale >= 0 && exponent < len(digits)+plainZeros:
		dst = append(dst, digits...)
		return appendZeros(dst, scale)
	case scale < 0 && (scale > -plainZeros || -plainPlaces < exponent && exponent < plainPlaces):
		if exponent < 0 {
			dst = append(dst, "0."...)
			dst = appendZeros(dst, -exponent-1)
			return append(dst, digits...)
		}
		dst = append(dst, digits[:exponent+1]...)
		dst = append(dst, '.')
		return append(dst, digits[exponent+1:]...)
	}

	dst = append(dst, digits[0])
	if len(digits) > 1 {
		dst = append(dst, '.')
		dst = append(dst, digits[1:]...)
	}
	dst = append(dst, 'e')
	if exponent >= 0 {
		dst = append(dst, '+')
	}
	return strconv.AppendInt(dst, int64(exponent), 10)
}

func appendZeros(dst []byte, n int) []byte {
	for range n {
		dst = append(dst, '0')
	}
	return dst
}
