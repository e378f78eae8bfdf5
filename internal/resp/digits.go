package resp

import (
	"math"
	"math/big"
	"math/bits"
	"sort"
	"strconv"
	"sync"
)

// Redis finds the digits of a double with Grisu2 (Florian Loitsch, "Printing Floating-Point Numbers Quickly
// and Accurately with Integers", 2010). They always read back as the same number. But they are not always
// the fewest or the closest, which strconv returns. So the same replies need the same algorithm.

// tenPower is 10^decimal, rounded to mantissa * 2^binary. The highest bit of the mantissa is set.
type tenPower struct {
	mantissa        uint64
	binary, decimal int
}

// tenPowers are the powers that Redis scales with. Others would round differently.
var tenPowers = sync.OnceValue(func() (all []tenPower) {
	const first, last, step = -348, 340, 8
	for decimal := first; decimal <= last; decimal += step {
		exact, _ := new(big.Rat).SetString("1e" + strconv.Itoa(decimal))
		f := new(big.Float).SetPrec(64).SetRat(exact)
		binary := f.MantExp(nil) - 64
		mantissa, _ := f.SetMantExp(f, -binary).Uint64()
		all = append(all, tenPower{mantissa, binary, decimal})
	}
	return all
})

// times returns the high half of n * mantissa, rounded.
func (p *tenPower) times(n uint64) uint64 {
	hi, lo := bits.Mul64(n, p.mantissa)
	return hi + lo>>63
}

// interval holds the numbers that read back as a double. Its fields count in units of 2^-point * 10^scale.
type interval struct {
	top, width uint64
	above      uint64 // how far top is above the double
	point      uint
	scale      int
}

// maxPoint leaves room to multiply a fraction by 10.
const maxPoint = 60

// intervalOf returns the interval of f, which is finite and greater than 0.
func intervalOf(f float64) interval {
	const fractionBits, leastExponent = 52, -1074
	raw := math.Float64bits(f)
	m, exponent := raw&(1<<fractionBits-1), leastExponent
	if biased := int(raw >> fractionBits); biased > 0 {
		m, exponent = m|1<<fractionBits, leastExponent+biased-1
	}
	shift := bits.LeadingZeros64(m)
	middle, up := m<<shift, uint64(1)<<(shift-1)
	down := up
	if m == 1<<fractionBits { // below a power of two, doubles are twice as dense
		down /= 2
	}
	powers := tenPowers()
	pointWith := func(i int) int { return shift - exponent - powers[i].binary - 64 }
	i := sort.Search(len(powers), func(i int) bool { return pointWith(i) <= maxPoint })
	p := &powers[i]
	top, bottom := p.times(middle+up)-1, p.times(middle-down)+1 // times may be off by one
	return interval{top: top, width: top - bottom, above: top - p.times(middle), point: uint(pointWith(i)), scale: -p.decimal}
}

// appendDigits appends the digits of f, which is finite and greater than 0. The last digit has the weight
// 10^scale. They are the first digits of the interval's top, as few as stay within the interval.
func appendDigits(dst []byte, f float64) (digits []byte, scale int) {
	v := intervalOf(f)
	one := uint64(1) << v.point
	n, rest, step := v.top>>v.point, v.top&(one-1), one
	if rest <= v.width {
		for n >= 10 && n%10*step <= v.width-rest {
			n, rest, step = n/10, rest+n%10*step, step*10
			v.scale++
		}
	} else {
		for more := true; more; more = rest >= v.width {
			rest, v.width, v.above = rest*10, v.width*10, v.above*10
			n, rest = n*10+rest>>v.point, rest&(one-1)
			v.scale--
		}
	}
	// n is rest below the top. Lower it while it comes closer to f.
	for rest < v.above && v.width-rest >= step && (rest+step < v.above || v.above-rest > rest+step-v.above) {
		n, rest = n-1, rest+step
	}
	return strconv.AppendUint(dst, n, 10), v.scale
}
