package search

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/base/glob"
)

// maxTailBytes limits the memory of a compiled pattern (I12).
const maxTailBytes = 1024

// compilePattern returns glob.Match for one pattern. hapax ops find sends a star, two braces and 64 question marks, which
// took an eighth of a search. So for a star with a tail of fixed length, only the literal bytes are compared.
func compilePattern(pattern []byte) func(key []byte) bool {
	tail, starred := bytes.CutPrefix(pattern, []byte("*"))
	if !starred || len(tail) > maxTailBytes || bytes.ContainsAny(tail, `*[\`) {
		return func(key []byte) bool { return glob.Match(pattern, key) }
	}
	var literals []int
	for i, c := range tail {
		if c != '?' {
			literals = append(literals, i)
		}
	}
	return func(key []byte) bool {
		start := len(key) - len(tail)
		if start < 0 {
			return false
		}
		for _, i := range literals {
			if key[start+i] != tail[i] {
				return false
			}
		}
		return true
	}
}
