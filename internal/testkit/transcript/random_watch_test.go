//go:build integration

package transcript

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// watchedByRedisAlone are the commands that Redis can take for a change although the value stays the same.
var watchedByRedisAlone = []string{"LTRIM"}

// TestWatchAsInRedis watches and caches all keys while another client sends one command. EXEC must fail on both
// servers or on none. Hapax must invalidate what Redis does. It invalidates more, such as a stream after XACK.
func TestWatchAsInRedis(t *testing.T) {
	t.Run("all", func(t *testing.T) { compareWatches(t, "7.0", (*generator).dataCommand) })
	t.Run("newer", func(t *testing.T) {
		compareWatches(t, "8.8", func(g *generator) []string {
			return g.ofTwo(g.groupCommand(), g.ofTwo(g.fieldCommand(), g.newerStringCommand()))
		})
	})
}

// dataCommand returns a command that reads or writes keys.
func (g *generator) dataCommand() []string {
	all := []func() []string{
		g.streamCommand, g.streamCommand, g.streamCommand, g.membersCommand, g.hashCommand, g.listCommand, g.scoredCommand,
		g.hyperLogLogCommand, g.bitCommand, g.keysCommand, g.expireCommand, g.stringCommand,
	}
	return all[g.rnd.IntN(len(all))]()
}

func compareWatches(t *testing.T, version string, next func(*generator) []string) {
	keys := strings.Fields("k0 k1 k2 k3 k4 k5 x0 x1 s0 s1 s2 m0 m1 m2 l0 l1 l2 z0 z1 z2 h0 h1 h2 h i string")
	forEachSeed(t, []string{version}, func(t *testing.T, g *generator, p *pair, hapax *memory, redis *oracle) {
		g.watches = true
		watcher := dialPair(t, "b", 3, hapax, redis)
		watcher.equal(t, "CLIENT", "TRACKING", "ON", "BCAST")
		for range differentialSteps / 6 {
			watcher.equal(t, cat([]string{"WATCH"}, keys)...)
			args := next(g)
			if expiresAtOnce(args) {
				continue
			}
			p.both(t, args...)
			aborted, invalid := execAfter(t, watcher.hapax)
			wantAborted, wantInvalid := execAfter(t, watcher.redis)
			if !aborted && slices.Contains(watchedByRedisAlone, strings.ToUpper(args[0])) {
				continue
			}
			require.Equal(t, wantAborted, aborted, "%q", args)
			require.Subset(t, invalid, wantInvalid, "%q", args)
		}
	})
}

// expiresAtOnce tells whether a command has a deadline in the past. Redis writes such a value, and removes it later.
func expiresAtOnce(args []string) bool {
	i := slices.IndexFunc(args[:len(args)-1], func(arg string) bool { return arg == "EXAT" || arg == "PXAT" })
	return i >= 0 && len(args[i+1]) == 1
}

// execAfter runs an empty transaction. It returns the keys that were invalidated before its end.
func execAfter(t *testing.T, c Conn) (aborted bool, invalid []string) {
	for _, name := range []string{"MULTI", "EXEC"} {
		r, err := Do(c, name)
		for ; err == nil && r.Type == '>'; r, err = c.Receive() {
			for _, key := range r.Items[1].Items {
				invalid = append(invalid, string(key.Text))
			}
		}
		require.NoError(t, err)
		aborted = r.Type != '*'
	}
	return aborted, invalid
}
