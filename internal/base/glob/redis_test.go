//go:build integration

package glob_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// TestMatchAgainstRedis compares Match with KEYS of a redis-server, whose keys are all
// short words over an alphabet of special characters.
func TestMatchAgainstRedis(t *testing.T) {
	t.Parallel()
	ask := commandtest.StartRedis(t)
	rnd := rand.New(rand.NewPCG(3, 4))
	word := func(alphabet string, most int) string {
		s := ""
		for range 1 + rnd.IntN(most) {
			s += string(alphabet[rnd.IntN(len(alphabet))])
		}
		return s
	}
	for range 3000 {
		key, pattern := word("abcC-]\\^*", 5), word("abcC-]\\^*?[[", 8)
		require.Equal(t, "+OK", ask("SET", key, "v"))
		want := ask("EVAL", "return #redis.call('KEYS', ARGV[1])", "0", pattern)
		got := ":0"
		if glob.Match([]byte(pattern), []byte(key)) {
			got = ":1"
		}
		require.Equal(t, want, got, "%q on %q", pattern, key)
		require.Equal(t, ":1", ask("DEL", key))
	}
}
