package hyperloglog

import (
	"math/rand/v2"
)

// randomSparse returns a valid value.
func randomSparse(rnd *rand.Rand) []byte {
	s := sketch{b: emptySketch(nil), maxSparseBytes: 3000}
	for range rnd.IntN(200) {
		s.raise(rnd.IntN(registers), byte(1+rnd.IntN(8)))
	}
	return s.b
}

// randomValue returns a value in which some bytes may be changed, added or missing.
func randomValue(rnd *rand.Rand) []byte {
	b := randomSparse(rnd)
	for range rnd.IntN(4) {
		at := rnd.IntN(len(b))
		if rnd.IntN(3) > 0 {
			at = min(headerBytes+rnd.IntN(8), len(b)-1)
		}
		switch rnd.IntN(4) {
		case 0:
			b = b[:at+1]
		case 1:
			b = append(b, byte(rnd.Uint32()))
		default:
			b[at] = byte(rnd.Uint32())
		}
	}
	return b
}
