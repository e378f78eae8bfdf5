package search

import (
	"testing"

	"github.com/hapaxkv/hapax/internal/base/glob"
)

// allTexts returns each text of up to n of these bytes.
func allTexts(alphabet string, n int) [][]byte {
	all := [][]byte{{}}
	for i := 0; len(all[i]) < n; i++ {
		for _, c := range []byte(alphabet) {
			all = append(all, append(append([]byte{}, all[i]...), c))
		}
	}
	return all
}

func TestACompiledPatternMatchesAsGlobDoes(t *testing.T) {
	keys := allTexts(`ab?\`, 4)
	for _, pattern := range allTexts(`ab*?[]\`, 4) {
		matches := compilePattern(pattern)
		for _, key := range keys {
			if matches(key) != glob.Match(pattern, key) {
				t.Fatalf("%q with %q: got %v", pattern, key, matches(key))
			}
		}
	}
}
