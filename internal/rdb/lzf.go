package rdb

// mostGrowth is how many times longer than its compressed form a string can be: three bytes stand
// for up to 264.
const mostGrowth = 264 / 3

// decompress fills out with the string that LZF compressed to in. It returns false unless that has
// exactly this length.
//
// The input is a row of literals and copies. A byte below 32 is followed by that many literal bytes
// and one more. Otherwise its high three bits are the length of a copy minus 2, where 7 means that
// the next byte is added. The low five bits and the next byte are the distance minus 1.
func decompress(in, out []byte) bool {
	done := 0
	for len(in) > 0 {
		control := int(in[0])
		in = in[1:]
		if control < 32 {
			n := control + 1
			if n > len(in) || n > len(out)-done {
				return false
			}
			if len(in) >= 2*stride && len(out)-done >= 2*stride {
				copyStride(out[done:], in)
				copyStride(out[done+stride:], in[stride:])
			} else {
				copy(out[done:], in[:n])
			}
			done, in = done+n, in[n:]
			continue
		}
		n := control>>5 + 2
		if n == 9 {
			if len(in) == 0 {
				return false
			}
			n += int(in[0])
			in = in[1:]
		}
		if len(in) == 0 {
			return false
		}
		from := done - (control&31<<8 | int(in[0])) - 1
		in = in[1:]
		if from < 0 || n > len(out)-done {
			return false
		}
		if from+n <= done && n <= stride && len(out)-done >= stride {
			copyStride(out[done:], out[from:])
			done += n
			continue
		}
		if from+n <= done {
			done += copy(out[done:done+n], out[from:])
			continue
		}
		for range n { // the copy repeats what it has just written
			out[done] = out[from]
			done, from = done+1, from+1
		}
	}
	return done == len(out)
}

const stride = 16

// copyStride copies stride bytes without a call. Most literals and copies are shorter, and the next one
// overwrites the surplus. Calls of copy took a tenth of the time to import lists.
func copyStride(to, from []byte) { *(*[stride]byte)(to) = [stride]byte(from) }
