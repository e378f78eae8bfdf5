//go:build integration

package transcript

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// streamCommand creates streams only under keys of its own. Ids are given, because the servers' clocks
// differ, and few, so that the commands affect each other.
func (g *generator) streamCommand() []string {
	own := func() string { return fmt.Sprintf("x%d", g.rnd.IntN(2)) }
	key := func() string { return g.of(own(), own(), own(), own(), own(), g.key(), "xnone") }
	id := func() string {
		return g.of("0", fmt.Sprintf("%d-%d", g.rnd.IntN(12), g.rnd.IntN(3)), fmt.Sprint(g.rnd.IntN(12)), fmt.Sprintf("%d-%d", g.rnd.IntN(12), g.rnd.IntN(3)),
			fmt.Sprint(g.rnd.IntN(12)), fmt.Sprintf("%d-%d", g.rnd.IntN(12), g.rnd.IntN(3)), g.of("x", "1-", "-", "+", "01", "1-x", "18446744073709551615"))
	}
	after := func() string { return strings.TrimPrefix(id(), "+") } // "+" is the last entry since Redis 7.4
	bound := func() string { return g.of("-", "+", id(), id(), "("+id()) }
	group := func() string { return g.of("g", "g", "g", "h") }
	consumer := func() string { return g.of("ann", "bob", "eve") }
	count := func() []string { return g.maybe("COUNT", g.of("1", "2", "3", "0", "-1", "x")) }
	trim := func() []string {
		return g.maybe(cat([]string{g.of("MAXLEN", "MINID")}, g.maybe(g.of("=", "=", "~")), []string{g.of("3", "5", "8", "x", "-1")}, g.maybe("LIMIT", g.of("0", "1", "-1")))...)
	}
	switch g.rnd.IntN(24) {
	case 0, 1, 2, 3, 4, 5:
		next := fmt.Sprintf("%d-*", g.rnd.IntN(14))
		return cat([]string{"XADD", own()}, g.maybe("NOMKSTREAM"), trim(), []string{g.of(next, next, next, id()), g.of("f", "g"), g.smallInt()}, g.maybe("h", g.int()))
	case 6:
		return cat([]string{g.of("XRANGE", "XREVRANGE"), key(), bound(), bound()}, count())
	case 7:
		return cat([]string{"XDEL", key(), id()}, g.maybe(id(), id()))
	case 8:
		return cat([]string{"XTRIM", own()}, trim())
	case 9, 10, 11, 12:
		return cat([]string{"XREADGROUP", "GROUP", group(), consumer()}, count(), g.maybe("NOACK"), []string{"STREAMS", key(), g.of(">", ">", ">", "0", after(), "$")})
	case 13:
		return cat([]string{"XREAD"}, count(), []string{"STREAMS", key(), own(), after(), g.of(after(), "$", ">")})
	case 14, 15:
		return cat([]string{"XACK", key(), group(), id()}, g.maybe(id(), id()))
	case 16:
		return cat([]string{"XPENDING", key(), group()}, g.maybe(cat(g.maybe("IDLE", g.of("0", "900000", "x")), []string{bound(), bound(), g.of("1", "5", "10", "0")}, g.maybe(consumer()))...))
	case 17:
		return cat([]string{"XCLAIM", key(), group(), "ann", g.of("0", "0", "900000", "x"), id()}, g.maybe(id()), g.maybe("FORCE"), g.maybe("RETRYCOUNT", g.smallInt()),
			g.maybe("TIME", g.smallInt()), g.maybe("JUSTID"), g.maybe("LASTID", id()))
	case 18:
		return cat([]string{"XAUTOCLAIM", key(), group(), "ann", g.of("0", "0", "900000", "x"), bound()}, g.maybe("COUNT", g.of("1", "2", "0")), g.maybe("JUSTID"))
	case 19, 20:
		return cat([]string{"XGROUP", g.of("CREATE", "CREATE", "SETID"), own(), group(), g.of("0", "$", id())}, g.maybe("MKSTREAM"), g.maybe("ENTRIESREAD", g.smallInt()))
	case 21:
		if g.rnd.IntN(4) == 0 {
			return []string{"XGROUP", "DESTROY", key(), group()}
		}
		return []string{"XGROUP", g.of("CREATECONSUMER", "DELCONSUMER"), key(), group(), g.of("bob", "eve")} // redis-server 7.0 does not create ann if she claims nothing
	case 22:
		return []string{"XINFO", "GROUPS", key()}
	}
	return g.ofTwo([]string{g.of("XLEN", "TYPE", "XLEN"), key()}, []string{g.of("RENAME", "COPY", "DEL"), own(), own()})
}

// TestStreamsAsInRedis compares streams as TestDifferential does. It sends only commands about streams,
// since groups, consumers and pending entries need many commands to affect each other.
func TestStreamsAsInRedis(t *testing.T) {
	compareFamily(t, "7.0", (*generator).streamCommand)
}

// compareFamily sends the commands of next to Hapax, and to a redis-server of at least this version.
func compareFamily(t *testing.T, version string, next func(*generator) []string) {
	forEachSeed(t, redisSince(version), func(t *testing.T, g *generator, p *pair, _ *memory, _ *oracle) {
		var past string
		for range differentialSteps {
			args := next(g)
			h, r, same := p.run(t, args)
			past = past[max(0, len(past)-2500):] + fmt.Sprintf("%q\n", args)
			require.True(t, same, "%q\nhapax: %s\nredis: %s\nbefore it:\n%s", args, h, r, past)
		}
	})
}

// forEachSeed runs a comparison with each of these versions of Redis, in both protocols.
func forEachSeed(t *testing.T, versions []string, compare func(*testing.T, *generator, *pair, *memory, *oracle)) {
	seed := testsize.Seed(t)
	for i := range differentialSeeds() {
		for _, version := range versions {
			t.Run(fmt.Sprintf("seed%d on %s", seed+i, version), func(t *testing.T) {
				t.Parallel()
				redis := startOracle(t, version)
				hapax := startMemory(t, localOptions{shards: 4, systemClock: true})
				compare(t, newGenerator(seed+i), dialPair(t, "a", int(2+(seed+i)%2), hapax, redis), hapax, redis)
			})
		}
	}
}
