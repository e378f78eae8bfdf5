package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// generator creates random commands for a few keys, so that they affect each other. All
// commands are valid. Other tests cover invalid ones.
type generator struct {
	rnd    *rand.Rand
	gentle bool // only IDEM and DEDUP change their records
	short  bool // the elements of collections are short
	large  bool // some hashes are so large that snapshots read them from views
	values int  // counter that makes each value different
	// tokens returns the tokens that clients got for a key, oldest first.
	tokens func(key string) []string
	// idemKeys and dedupKeys end with ids, so the store packs them when their records are on disk. They may be empty.
	idemKeys, dedupKeys []string
}

func (g *generator) of(words ...string) string { return words[g.rnd.IntN(len(words))] }

// maybe sometimes returns the words, and otherwise nothing.
func (g *generator) maybe(words ...string) []string {
	if g.rnd.IntN(3) > 0 {
		return nil
	}
	return words
}

func cat(parts ...[]string) []string {
	var out []string
	for _, p := range parts {
		out = append(out, p...)
	}
	return out
}

// key returns a key. Some keys are in different slots, some share one, and some hold records of
// Hapax's own commands.
func (g *generator) key() string {
	if len(g.idemKeys) > 0 && g.rnd.IntN(4) == 0 {
		return g.of(g.idemKeys...)
	}
	switch g.rnd.IntN(12) {
	case 0, 1, 2:
		return fmt.Sprintf("{t}%d", g.rnd.IntN(4))
	case 3:
		return g.of("i", "o", "l", "h", "s", "q", "z") + fmt.Sprint(g.rnd.IntN(4))
	}
	return fmt.Sprintf("k%d", g.rnd.IntN(6))
}

func (g *generator) keys() []string {
	out := []string{g.key()}
	for g.rnd.IntN(2) == 0 {
		out = append(out, g.key())
	}
	return out
}

func (g *generator) pairs() []string {
	var out []string
	for _, k := range g.keys() {
		out = append(out, k, g.value())
	}
	return out
}

func (g *generator) value() string {
	g.values++
	switch g.rnd.IntN(10) {
	case 0:
		return strings.Repeat("x", 1+g.rnd.IntN(3000))
	case 1:
		return ""
	case 2, 3:
		return fmt.Sprint(g.rnd.IntN(100))
	}
	return fmt.Sprintf("v%d", g.values)
}

func (g *generator) db() string { return fmt.Sprint(g.rnd.IntN(databases)) }

// milli returns a time to live. Some end during the test, others do not.
func (g *generator) milli() string {
	if g.rnd.IntN(4) == 0 {
		return "1000000"
	}
	return fmt.Sprint(1 + g.rnd.IntN(3000))
}

func (g *generator) next() []string {
	kinds := []func() []string{g.stringCommand, g.stringCommand, g.native, g.native, g.dedup, g.dedup, g.onDedup, g.keyCommand, g.expireCommand, g.databaseCommand, g.hashCommand, g.hashCommand, g.setCommand, g.setCommand, g.listCommand, g.listCommand, g.sortedCommand, g.sortedCommand, g.streamCommand, g.streamCommand}
	if g.gentle {
		kinds = []func() []string{g.native, g.native, g.dedup, g.dedup, g.private, g.hashCommand, g.setCommand, g.listCommand, g.sortedCommand, g.streamCommand}
	}
	return kinds[g.rnd.IntN(len(kinds))]()
}

// private returns a command for a key that holds no such record.
func (g *generator) private() []string {
	k := "p" + g.key()
	switch g.rnd.IntN(5) {
	case 0:
		return []string{"GET", k}
	case 1:
		return []string{"INCR", "n" + k}
	case 2:
		return []string{"DEL", k}
	case 3:
		return []string{"SET", k, g.value(), "PX", g.milli()}
	}
	return []string{"SET", k, g.value()}
}

func (g *generator) stringCommand() []string {
	switch g.rnd.IntN(16) {
	case 0:
		return []string{"SETNX", g.key(), g.value()}
	case 1:
		return []string{g.of("GETSET", "APPEND"), g.key(), g.value()}
	case 2:
		return []string{"GETDEL", g.key()}
	case 3:
		return cat([]string{"GETEX", g.key()}, g.maybe("PX", g.milli()))
	case 4:
		return cat([]string{"MGET"}, g.keys())
	case 5, 6:
		return cat([]string{g.of("MSET", "MSET", "MSETNX")}, g.pairs())
	case 7:
		return []string{g.of("INCR", "DECR"), g.key()}
	case 8:
		return []string{"INCRBY", g.key(), fmt.Sprint(g.rnd.IntN(1000) - 500)}
	case 9:
		return []string{"SETRANGE", g.key(), fmt.Sprint(g.rnd.IntN(40)), g.value()}
	case 10:
		return []string{g.of("GET", "STRLEN"), g.key()}
	case 11, 12:
		return []string{"SET", g.key(), g.value(), g.of("NX", "XX")}
	case 13:
		return cat([]string{"SET", g.key(), g.value()}, g.maybe("GET"), g.maybe("KEEPTTL"))
	case 14:
		return []string{"SET", g.key(), g.value(), "PX", g.milli()}
	}
	return []string{"SET", g.key(), g.value()}
}

func (g *generator) keyCommand() []string {
	switch g.rnd.IntN(8) {
	case 0, 1:
		return cat([]string{g.of("DEL", "UNLINK")}, g.keys())
	case 2:
		return cat([]string{"EXISTS"}, g.keys())
	case 3:
		return []string{g.of("RENAME", "RENAMENX"), g.key(), g.key()}
	case 4:
		return []string{"MOVE", g.key(), g.db()}
	case 5:
		return cat([]string{"COPY", g.key(), g.key()}, g.maybe("DB", g.db()), g.maybe("REPLACE"))
	case 6:
		return []string{"COPY", g.key(), g.key(), "DB", g.db(), "REPLACE"}
	}
	return []string{"TYPE", g.key()}
}

func (g *generator) expireCommand() []string {
	switch g.rnd.IntN(6) {
	case 0:
		return cat([]string{"EXPIRE", g.key(), fmt.Sprint(g.rnd.IntN(4))}, g.maybe(g.of("NX", "XX", "GT", "LT")))
	case 1, 2:
		return cat([]string{"PEXPIRE", g.key(), g.milli()}, g.maybe(g.of("NX", "XX", "GT", "LT")))
	case 3:
		return []string{"PERSIST", g.key()}
	}
	return []string{g.of("PTTL", "PEXPIRETIME"), g.key()}
}

func (g *generator) databaseCommand() []string {
	switch g.rnd.IntN(12) {
	case 0:
		return []string{"FLUSHDB"}
	case 1:
		return []string{"FLUSHALL"}
	case 2, 3, 4:
		return []string{"SWAPDB", g.db(), g.db()}
	case 5, 6, 7:
		return []string{"KEYS", "*"}
	}
	return []string{"SELECT", g.db()}
}

func (g *generator) dedupKey() string {
	if len(g.dedupKeys) > 0 && g.rnd.IntN(2) == 0 {
		return g.of(g.dedupKeys...)
	}
	return fmt.Sprintf("d%d", g.rnd.IntN(4))
}

// dedup returns an ACCEPT, ABANDON or RENEW, mostly with the latest token.
func (g *generator) dedup() []string {
	k := g.dedupKey()
	token := g.of("none", strings.Repeat("0", 32))
	if known := g.tokens(k); len(known) > 0 && g.rnd.IntN(12) > 0 {
		token = known[max(len(known)-1-g.rnd.IntN(4)/2, 0)]
	}
	switch g.rnd.IntN(12) {
	case 0, 1, 2:
		return cat([]string{"DEDUP", k, "ACCEPT", token}, g.settleOptions(), g.result())
	case 3, 6:
		return cat([]string{"DEDUP", k, "ABANDON", token}, g.settleOptions(), g.maybe("FORGET"))
	case 4:
		return []string{"DEDUP", k, "RENEW", token, g.lease()}
	case 5:
		return []string{"DEDUP", k, g.of("INFO", "ERASE")}
	}
	return cat([]string{"DEDUP", k, "CLAIM", g.lease()}, g.maybe("RETAIN", g.milli()), g.claimOptions())
}

// settleOptions returns none in most calls, because RECONCILED is usually refused.
func (g *generator) settleOptions() []string {
	if g.rnd.IntN(3) > 0 {
		return nil
	}
	return cat(g.maybe("RETAIN", g.milli()), g.maybe("RECONCILED"))
}

// claimOptions returns none in a third of the calls. There are few attempts, so that they repeat.
func (g *generator) claimOptions() []string {
	if g.rnd.IntN(3) == 0 {
		return nil
	}
	fingerprint, attempt := []string{"FINGERPRINT", g.of("f", "f", "f", "g")}, []string{"ATTEMPT", "attempt-number-" + g.of("1", "2", "33")}
	named := [][]string{nil, fingerprint, attempt, cat(fingerprint, attempt), cat(attempt, fingerprint)}[g.rnd.IntN(5)]
	return cat(named, g.maybe("HOLD"), g.maybe("LABEL", strings.Repeat("l", 1+g.rnd.IntN(512))))
}

func (g *generator) result() []string {
	if g.rnd.IntN(3) == 0 {
		return nil
	}
	return []string{"RESULT", g.of(g.value(), strings.Repeat("z", g.rnd.IntN(2000)))}
}

// lease returns a lease that ends during the test, often soon.
func (g *generator) lease() string { return fmt.Sprint(1 + g.rnd.IntN(10+g.rnd.IntN(1000))) }

// onDedup returns another command on a DEDUP record. It never changes bytes within the record,
// because the model knows tokens and fences only as placeholders.
func (g *generator) onDedup() []string {
	k := g.dedupKey()
	switch g.rnd.IntN(14) {
	case 0:
		return []string{g.of("DEL", "UNLINK"), k}
	case 1:
		return []string{g.of("RENAME", "RENAMENX"), k, g.dedupKey()}
	case 2:
		return cat([]string{"COPY", k, g.dedupKey()}, g.maybe("REPLACE"))
	case 3:
		return []string{"COPY", k, g.dedupKey(), "DB", g.db(), "REPLACE"}
	case 4:
		return []string{"MOVE", k, g.db()}
	case 5:
		return []string{g.of("GET", "STRLEN"), k}
	case 6:
		return []string{"MGET", k, g.dedupKey()}
	case 7:
		return []string{"PEXPIRE", k, g.milli()}
	case 8:
		return []string{g.of("PTTL", "PEXPIRETIME", "PERSIST"), k}
	case 9:
		return []string{g.of("GETSET", "APPEND"), k, g.value()}
	case 10:
		return []string{"SET", k, g.value(), "GET"}
	case 11:
		return []string{"SET", k, g.value(), "PX", g.milli()}
	}
	return []string{g.of("GETDEL", "TYPE"), k}
}

func (g *generator) native() []string {
	if g.rnd.IntN(4) == 0 {
		return g.run()
	}
	n := g.rnd.IntN(4)
	switch g.rnd.IntN(8) {
	case 0, 1, 2:
		return []string{"IDEM", fmt.Sprintf("i%d", n), "BEGIN", g.of("f", "f", "f", "g"), g.of("a", "b", "c"), g.milli()}
	case 3, 4, 5:
		return []string{"IDEM", fmt.Sprintf("i%d", n), "COMPLETE", "f", g.of("a", "b", "c"), g.of("r", "r", "s", strings.Repeat("z", g.rnd.IntN(2000)))}
	case 6:
		return []string{"ONCE", fmt.Sprintf("o%d", n), g.milli()}
	}
	return []string{"LIMIT", fmt.Sprintf("l%d", n), g.of("3", "7"), g.of("500", "1000"), g.of("0", "1", "2", "9")}
}
