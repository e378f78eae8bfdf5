package hyperloglog

import "math"

// histogram says for each value how many registers have it.
type histogram [64]int

// estimate returns the estimated number of distinct elements. It is algorithm 6 of Otmar Ertl,
// "New cardinality estimation algorithms for HyperLogLog sketches" (arXiv:1702.01284). The
// conversions to float64 round every product before it is added, so that all processors give
// the same result.
func (h *histogram) estimate() int64 {
	const m = float64(registers)
	z := float64(m * tau(float64((m-float64(h[countedBits+1]))/m)))
	for value := countedBits; value >= 1; value-- {
		z = (z + float64(h[value])) * 0.5
	}
	z += float64(m * sigma(float64(h[0])/m))
	const alpha = 0.721347520444481703680 // 1 / (2 ln 2)
	estimate := math.Round(alpha * m * m / z)
	if estimate >= 1<<63 { // every register is full, or nearly: no command creates such a value
		return math.MinInt64 // as redis-server answers on amd64
	}
	return int64(estimate)
}

func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	for y, z := 1.0, x; ; y += y {
		x *= x
		before := z
		z += float64(x * y)
		if z == before {
			return z
		}
	}
}

func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	for y, z := 0.5, 1-x; ; y *= 0.5 {
		x = math.Sqrt(x)
		before := z
		z -= float64(float64((1-x)*(1-x)) * y)
		if z == before {
			return z / 3
		}
	}
}

// histogramOf returns the histogram of a stored HyperLogLog.
func histogramOf(b []byte) (h histogram, err error) {
	if b[encodingAt] == encodingSparse {
		err = eachRun(b, func(_ int, r run) { h[r.value] += r.length })
		return h, err
	}
	var t tally
	for g := range groups {
		t.add(spread(group(b, g)))
	}
	return t.histogram(), nil
}

// tally counts eight registers at a time, each in its own table. With a single table, equal
// registers would increment the same counter, and each increment would wait for the last one.
type tally [groupSize][64]uint16

// add counts the eight registers of a group, which have one byte each.
func (t *tally) add(group uint64) {
	t[0][group&63]++
	t[1][group>>8&63]++
	t[2][group>>16&63]++
	t[3][group>>24&63]++
	t[4][group>>32&63]++
	t[5][group>>40&63]++
	t[6][group>>48&63]++
	t[7][group>>56&63]++
}

func (t *tally) histogram() (h histogram) {
	for i := range t {
		for value, n := range t[i] {
			h[value] += int(n)
		}
	}
	return h
}
