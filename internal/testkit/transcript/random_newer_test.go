//go:build integration

package transcript

import "testing"

func TestExpiringFieldsAsInRedis(t *testing.T) { compareFamily(t, "8.8", (*generator).fieldCommand) }
func TestNewerStringsAsInRedis(t *testing.T) {
	compareFamily(t, "8.8", (*generator).newerStringCommand)
}

// shuffled joins groups of arguments in any order.
func (g *generator) shuffled(parts ...[]string) []string {
	g.rnd.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return cat(parts...)
}

// deadlineOption sometimes returns an option about a deadline. Times are absolute, because the clocks of
// the servers differ.
func (g *generator) deadlineOption() []string {
	at := g.ofTwo([]string{"EXAT", g.atSeconds()}, []string{"PXAT", g.atMilli()})
	return g.ofTwo(at, g.maybe(g.of("KEEPTTL", "PERSIST")))
}

// fieldCommand returns a command about fields that expire.
func (g *generator) fieldCommand() []string {
	key, a, b := g.of("h", "h", "h", "i", "string"), g.of("a", "b", "c"), g.of("a", "b", "c")
	n := g.of("2", "2", "2", "2", g.smallInt())
	fields := []string{"FIELDS", n, a, b}
	switch g.rnd.IntN(8) {
	case 0, 1:
		head := g.ofTwo([]string{"HEXPIREAT", key, g.atSeconds()}, []string{"HPEXPIREAT", key, g.atMilli()})
		return g.mangle(cat(head, g.shuffled(fields, g.maybe(g.of("NX", "XX", "GT", "LT")), g.maybe("LT"))))
	case 2, 3:
		return g.mangle(cat([]string{g.of("HEXPIRETIME", "HPEXPIRETIME", "HPERSIST", "HGETDEL"), key}, fields))
	case 4:
		return g.mangle(cat([]string{"HGETEX", key}, g.shuffled(fields, g.deadlineOption())))
	case 5, 6: // not mangled: Hapax also has the NX of Valkey
		return cat([]string{"HSETEX", key}, g.shuffled([]string{"FIELDS", n, a, "1", b, "2"}, g.deadlineOption(), g.maybe(g.of("FNX", "FXX"))))
	}
	return g.ofTwo([]string{g.of("HSET", "HINCRBY"), key, a, "1"}, []string{"SET", "string", "v"})
}

// newerStringCommand returns a command about strings that came with Redis 8.
func (g *generator) newerStringCommand() []string {
	const digestOfHello = "9555e8555c62dcfd"
	condition := g.ofTwo([]string{g.of("IFEQ", "IFNE"), g.value()}, []string{g.of("IFDEQ", "IFDNE"), digestOfHello})
	switch g.rnd.IntN(7) {
	case 0:
		return cat([]string{"SET", g.key(), g.value()}, g.shuffled(condition, g.maybe("GET"), g.deadlineOption()))
	case 1:
		return g.mangle(cat([]string{"DELEX", g.key()}, condition))
	case 2:
		return g.mangle(cat([]string{"MSETEX", "2", g.key(), g.value(), g.key(), g.value()}, g.shuffled(g.maybe(g.of("NX", "XX")), g.deadlineOption())))
	case 3, 4:
		return g.mangle(cat([]string{"INCREX", g.key()}, g.shuffled(g.maybe(g.of("BYINT", "BYFLOAT"), g.int()), g.maybe("LBOUND", g.int()),
			g.maybe("UBOUND", g.int()), g.maybe("SATURATE"), g.maybe("ENX"), g.deadlineOption())))
	case 5:
		return cat([]string{"BITOP", g.of("DIFF", "DIFF1", "ANDOR", "ONE"), g.key(), g.key()}, g.maybe(g.keys()...))
	}
	return []string{g.of("DIGEST", "GET", "PEXPIRETIME"), g.key()}
}
