//go:build integration

package strs

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// If several subsequences have the maximum length, the result is the same as in Redis.
func TestCommonAgainstRedis(t *testing.T) {
	t.Parallel()
	ask := commandtest.StartRedis(t)
	seed := testsize.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		letters := 1 + rnd.IntN(6)
		var texts [2]string
		for i := range texts {
			var text strings.Builder
			for range 1 + rnd.IntN(150) {
				text.WriteByte(byte('a' + rnd.IntN(letters)))
			}
			texts[i] = text.String()
		}
		require.Equal(t, "+OK", ask("MSET", "a", texts[0], "b", texts[1]))
		var common string
		newCommon([]byte(texts[0]), []byte(texts[1]), true).walk(func(run span) {
			common = texts[0][run.inA:run.inA+run.length] + common
		})
		require.Equal(t, ask("LCS", "a", "b"), common, "%q %q", texts[0], texts[1])
	}
}
