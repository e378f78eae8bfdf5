//go:build integration

package transcript

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// generator creates random commands for a few keys, so that they affect each other. Most
// are valid. Some have options that exclude each other, values out of range, or a wrong
// number of arguments.
type generator struct {
	rnd *rand.Rand
	// floats selects between INCRBYFLOAT and OBJECT ENCODING. Redis calls the result of
	// INCRBYFLOAT embstr even if it is an integer. Hapax calls any integer int. So the two
	// never run on the same keys.
	floats bool
	// watches selects between WATCH and SET with a deadline in the past. redis-server
	// treats such a SET as a change even if the key did not exist before. Hapax does not,
	// because nothing has changed.
	watches bool
}

func newGenerator(seed uint64) *generator {
	return &generator{rnd: rand.New(rand.NewPCG(seed, 1)), floats: seed%2 == 0, watches: seed%3 > 0}
}

func (g *generator) of(words ...string) string { return words[g.rnd.IntN(len(words))] }

// maybe sometimes returns the words, and otherwise nothing.
func (g *generator) maybe(words ...string) []string {
	if g.rnd.IntN(3) > 0 {
		return nil
	}
	return words
}

func (g *generator) key() string { return fmt.Sprintf("k%d", g.rnd.IntN(6)) }

func (g *generator) keys() []string {
	out := []string{g.key()}
	for g.rnd.IntN(3) == 0 {
		out = append(out, g.key())
	}
	return out
}

func (g *generator) int() string {
	return g.of("0", "1", "-1", "7", "100", "-100", "9223372036854775807", "-9223372036854775808",
		"9223372036854775806", "4611686018427387904", "01", "+1", "1.0", "", "x", " 1", "9223372036854775808")
}

func (g *generator) smallInt() string {
	return g.of("0", "1", "2", "3", "5", "10", "-1", "-2", "-5", "-10", "100", "x")
}

func (g *generator) value() string {
	return g.of("", "a", "hello", "12", "-7", "10000", "9223372036854775807", "3.25", "1e3", "0", "007",
		"\x00\xff\r\n", strings.Repeat("v", 44), strings.Repeat("w", 45), strings.Repeat("z", 700))
}

func (g *generator) db() string { return g.of("0", "0", "1", "2", "16", "-1", "x") }

// Relative times are far in the future or in the past, and never the same twice. The clocks
// of the two servers differ a little, and this must not decide an EXPIRE GT.
func (g *generator) seconds() string {
	return g.of(g.far(""), g.far(""), g.far(""), g.far(""), "0", "-1", "9223372036854775", "9223372036854775807", "x", "1.5")
}

func (g *generator) milli() string {
	return g.of(g.far("000"), g.far("000"), g.far("000"), "0", "-1", "9223372036854775807", "x")
}

// far returns a number of seconds. With zeros it is in milliseconds.
func (g *generator) far(zeros string) string {
	return fmt.Sprintf("%d%s", 1000+2*clockToleranceMilli/1000*g.rnd.IntN(50_000_000), zeros)
}

func (g *generator) atSeconds() string {
	return g.of("33177117420", "33177117420", "33177117421", "40000000000", "1", "0", "-1", "9223372036854776", "x")
}

func (g *generator) atMilli() string {
	return g.of("33177117420000", "33177117420000", "33177117420500", "40000000000000", "1", "0", "-5", "9223372036854775807", "x")
}

// mangle sometimes changes the shape of a command.
func (g *generator) mangle(args []string) []string {
	switch g.rnd.IntN(40) {
	case 0:
		if args[0] == "SCAN" {
			return args[:1] // without COUNT, each server returns other keys
		}
		return args[:1+g.rnd.IntN(len(args))]
	case 1:
		return append(args, g.of("x", "NX", "GET", "1"))
	case 2:
		args[0] = strings.ToLower(args[0])
	}
	return args
}

// next returns the next command.
func (g *generator) next() []string {
	switch g.rnd.IntN(21) {
	case 20:
		return g.scriptCommand()
	case 15:
		return g.membersCommand() // not mangled: SPOP without its count returns any member
	case 16:
		return g.hashCommand()
	case 17:
		return g.listCommand()
	case 18:
		return g.scoredCommand()
	case 19:
		return g.streamCommand()
	case 14:
		return g.hyperLogLogCommand()
	case 10, 11, 12:
		return g.mangle(g.transactionCommand())
	case 13:
		return g.bitCommand() // redis-server 7.0 takes wrong ranges of a missing key
	case 0, 1:
		return g.mangle(g.keysCommand())
	case 2:
		return g.serverCommand() // not mangled: with arguments missing, some of these describe the server itself
	case 3:
		return g.mangle(g.expireCommand())
	case 4:
		return g.mangle(g.databaseCommand())
	default:
		return g.mangle(g.stringCommand())
	}
}

func cat(parts ...[]string) []string {
	var out []string
	for _, p := range parts {
		out = append(out, p...)
	}
	return out
}

// transactionCommand sometimes returns a command that is not allowed at this point.
func (g *generator) transactionCommand() []string {
	switch g.rnd.IntN(12) {
	case 0, 1, 2, 3:
		return []string{"MULTI"}
	case 4, 5, 6:
		return []string{"EXEC"}
	case 7:
		return []string{g.of("DISCARD", "DISCARD", "UNWATCH", "UNWATCH", "RESET")}
	}
	if !g.watches {
		return []string{"UNWATCH"}
	}
	return cat([]string{"WATCH"}, g.keys())
}

// payload returns what DUMP returns for the string hello or 10, or something wrong.
func (g *generator) payload() string {
	return g.of("\x00\x05hello\x09\x00\xb3\x80\x8e\xba1\xb2C\xbb", "\x00\xc0\n\x06\x00\xf8r?\xc5\xfb\xfb_(",
		"\x02\x00\x09\x00\xea<h\xcc\xcf\x0fZY", "", "wrong")
}

func (g *generator) keysCommand() []string {
	switch g.rnd.IntN(13) {
	case 0:
		return cat([]string{g.of("DEL", "UNLINK")}, g.keys())
	case 1:
		return cat([]string{g.of("EXISTS", "TOUCH")}, g.keys())
	case 2:
		return []string{"TYPE", g.key()}
	case 3, 4:
		return []string{g.of("RENAME", "RENAMENX"), g.key(), g.key()}
	case 5, 6:
		return cat([]string{"COPY", g.key(), g.key()}, g.maybe("DB", g.db()), g.maybe("REPLACE"), g.maybe("DB", g.db()))
	case 7:
		return []string{"MOVE", g.key(), g.db()}
	case 8:
		return []string{"KEYS", g.of("*", "k?", "k[0-3]", "k[^0-3]", "nosuch", "k1", "\\k2", "k*[135]")}
	case 9:
		return cat([]string{"SCAN", "0", "COUNT", g.of("100", "1000", "100", "0", "x")},
			g.maybe("MATCH", g.of("*", "k?", "k[2-9]")), g.maybe("TYPE", g.of("string", "list", "STRING")))
	case 10:
		// Not REFCOUNT: whether Redis shares a small integer depends on the command that
		// created it.
		if g.floats {
			return []string{"OBJECT", "IDLETIME", "nosuch"}
		}
		return []string{"OBJECT", "ENCODING", g.key()}
	case 11:
		return cat([]string{"RESTORE", g.key(), g.of("0", "0", g.far("000"), "-1", "x"), g.payload()}, g.maybe("REPLACE"),
			g.maybe(g.of("IDLETIME", "FREQ", "ABSTTL"), g.smallInt()), g.maybe("REPLACE"))
	default:
		// Not DBSIZE: each server decides itself when an expired key stops counting. Asking
		// for every key makes both remove it.
		return []string{"EXISTS", "k0", "k1", "k2", "k3", "k4", "k5"}
	}
}

// serverCommand returns a command about the connection or the server, if two servers can
// reply the same. These are mostly errors.
func (g *generator) serverCommand() []string {
	word := g.of("0", "-1", "x", "yes", "OFF", "normal", "pubsub", "default", "999999999", "ERROR", "TYPE", "a b", "")
	switch g.rnd.IntN(11) {
	case 0, 1:
		return []string{"CLIENT", g.of("SETNAME", "NO-EVICT", "UNBLOCK", "NOSUCH"), word}
	case 2:
		return []string{"CLIENT", "GETNAME"}
	case 3:
		return []string{"CLIENT", "KILL", g.of("ID", "TYPE", "ADDR", "LADDR", "USER", "NOSUCH"), word, "ID", "999999999"}
	case 4:
		return []string{"CLIENT", "LIST", g.of("TYPE", "ID", "NOSUCH"), g.of("x", "pubsub", "999999999")}
	case 5:
		return cat([]string{"COMMAND", g.of("GETKEYS", "GETKEYSANDFLAGS"), g.of("GET", "MSET", "DEL", "COPY", "PING", "NOSUCH"), "a"}, g.maybe("b"), g.maybe("c"))
	case 6:
		return cat([]string{"COMMAND", "LIST", "FILTERBY", g.of("PATTERN", "MODULE", "x"), g.of("get", "x")}, g.maybe(word))
	case 7:
		return []string{"WAIT", g.of("0", "-1", "x"), g.of("0", "1", "-1", "x")}
	case 8:
		return cat([]string{"MEMORY", "USAGE", "nosuch"}, g.maybe("SAMPLES", word))
	case 9:
		return cat([]string{"AUTH"}, g.maybe("default"), []string{word})
	default:
		return cat([]string{g.of("PING", "ECHO", "TIME", "ROLE")}, []string{word, word})
	}
}

func (g *generator) expireCommand() []string {
	options := cat(g.maybe(g.of("NX", "XX", "GT", "LT")), g.maybe(g.of("NX", "XX", "gt", "lt", "ZZ")))
	switch g.rnd.IntN(9) {
	case 0, 1:
		return cat([]string{"EXPIRE", g.key(), g.seconds()}, options)
	case 2:
		return cat([]string{"PEXPIRE", g.key(), g.milli()}, options)
	case 3:
		return cat([]string{"EXPIREAT", g.key(), g.atSeconds()}, options)
	case 4, 5:
		return cat([]string{"PEXPIREAT", g.key(), g.atMilli()}, options)
	case 6:
		return []string{"PERSIST", g.key()}
	default:
		return []string{g.of("TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME"), g.key()}
	}
}

func (g *generator) databaseCommand() []string {
	switch g.rnd.IntN(24) {
	case 0:
		return cat([]string{g.of("FLUSHDB", "FLUSHALL")}, g.maybe(g.of("ASYNC", "SYNC", "NOW")))
	case 1, 2, 3:
		return []string{"SWAPDB", g.db(), g.db()}
	case 4, 5, 6, 7, 8, 9:
		return []string{"SELECT", g.db()}
	default:
		return []string{"GET", g.key()}
	}
}

func (g *generator) stringCommand() []string {
	switch g.rnd.IntN(20) {
	case 0, 1, 2:
		return g.setCommand()
	case 3:
		return []string{"GET", g.key()}
	case 4:
		return []string{"SETNX", g.key(), g.value()}
	case 5:
		return g.ofTwo([]string{"SETEX", g.key(), g.seconds(), g.value()}, []string{"PSETEX", g.key(), g.milli(), g.value()})
	case 6:
		return g.ofTwo([]string{"GETSET", g.key(), g.value()}, []string{"GETDEL", g.key()})
	case 7:
		return g.getexCommand()
	case 8:
		return cat([]string{"MGET"}, g.keys())
	case 9, 10:
		out := []string{g.of("MSET", "MSETNX")}
		for _, k := range g.keys() {
			out = append(out, k, g.value())
		}
		return out
	case 11, 12:
		return []string{"APPEND", g.key(), g.value()}
	case 13:
		return []string{"STRLEN", g.key()}
	case 14:
		return []string{g.of("GETRANGE", "SUBSTR"), g.key(), g.smallInt(), g.smallInt()}
	case 15:
		return []string{"SETRANGE", g.key(), g.smallInt(), g.value()}
	case 16, 17:
		return g.ofTwo([]string{g.of("INCR", "DECR"), g.key()}, []string{g.of("INCRBY", "DECRBY"), g.key(), g.int()})
	case 18:
		if !g.floats {
			return []string{"GET", g.key()}
		}
		return []string{"INCRBYFLOAT", g.key(), g.of("0.1", "0.25", "-3.5", "1e2", "5", "x", "", "1e-3", "inf", "nan")}
	default:
		return cat([]string{"LCS", g.key(), g.key()}, g.maybe("LEN"), g.maybe("IDX"), g.maybe("MINMATCHLEN", g.smallInt()), g.maybe("WITHMATCHLEN"))
	}
}

// bitCommand changes a string where OBJECT ENCODING does not look: redis-server says
// "raw" also after a SETBIT that changed nothing. Hapax then writes nothing.
func (g *generator) bitCommand() []string {
	offset := g.of("0", "1", "7", "8", "20", "63", "300", "5000", "-1", "4294967296")
	encoding := g.of("u1", "i5", "u8", "i16", "u63", "i64", "u64")
	index := func() string { return g.of("0", "1", "2", "9", "40", "-1", "-3", "-30") }
	n := g.rnd.IntN(12)
	if !g.floats {
		n %= 6
	}
	switch n {
	case 0:
		return []string{"GETBIT", g.key(), offset}
	case 1:
		return cat([]string{"BITCOUNT", g.key(), index(), index()}, g.maybe(g.of("BIT", "byte")))
	case 2, 3:
		return cat([]string{"BITPOS", g.key(), g.of("0", "1"), index(), index()}, g.maybe(g.of("BIT", "byte")))
	case 4:
		return []string{"BITFIELD_RO", g.key(), "GET", encoding, offset}
	case 5:
		return cat([]string{"BITOP", g.of("AND", "OR", "XOR", "NOT"), g.key()}, g.keys())
	case 6, 7, 8:
		return []string{"SETBIT", g.key(), offset, g.of("0", "1")}
	}
	mode := g.of("WRAP", "SAT")
	if !g.watches { // redis-server does not take it for a change when only the length changes
		mode = "FAIL"
	}
	return []string{"BITFIELD", g.key(), "OVERFLOW", mode, g.of("SET", "INCRBY"), encoding, offset, g.int(), "GET", "u8", "0"}
}

// hyperLogLogCommand changes keys of its own. PFCOUNT always gets several keys,
// because with one, redis-server stores the count in the value.
func (g *generator) hyperLogLogCommand() []string {
	key := func() string { return fmt.Sprintf("h%d", g.rnd.IntN(3)) }
	switch g.rnd.IntN(8) {
	case 0:
		return []string{g.of("GET", "GETDEL"), key()}
	case 1:
		return []string{"PFCOUNT", key(), g.of(key(), key(), g.key())}
	case 2:
		return g.mangle(cat([]string{"PFMERGE", key(), key()}, g.maybe(key()), g.maybe(g.key())))
	}
	out := []string{"PFADD", key()}
	for range g.rnd.IntN(30) {
		out = append(out, fmt.Sprint(g.rnd.IntN(5000)))
	}
	return g.mangle(out)
}

// membersCommand changes sets under keys of its own, because OBJECT ENCODING differs. Random
// picks are only compared if they return all members.
func (g *generator) membersCommand() []string {
	own := func() string { return fmt.Sprintf("s%d", g.rnd.IntN(3)) }
	key := func() string { return g.of(own(), own(), own(), g.key()) }
	members := make([]string, 1+g.rnd.IntN(4))
	for i := range members {
		members[i] = g.value()
	}
	switch g.rnd.IntN(16) {
	case 0, 1, 2, 3:
		return cat([]string{"SADD", own()}, members)
	case 4:
		return cat([]string{g.of("SREM", "SMISMEMBER"), key()}, members)
	case 5:
		return []string{"SISMEMBER", key(), g.value()}
	case 6:
		return []string{"SMOVE", key(), own(), g.value()}
	case 7:
		return []string{g.of("SPOP", "SRANDMEMBER"), key(), "1000"}
	case 8:
		return []string{g.of("SMEMBERS", "SCARD"), key()}
	case 9, 10:
		return cat([]string{g.of("SINTER", "SUNION", "SDIFF"), key()}, g.maybe(key(), key()))
	case 11:
		return []string{g.of("SINTERSTORE", "SUNIONSTORE", "SDIFFSTORE"), own(), key(), key()}
	case 12:
		return cat([]string{"SINTERCARD", g.of("1", "2", "3", "0"), key(), key()}, g.maybe("LIMIT", g.smallInt()))
	}
	if g.watches && g.rnd.IntN(2) == 0 {
		return []string{"WATCH", own()}
	}
	return cat([]string{"SSCAN", key(), "0", "COUNT", "1000"}, g.maybe("MATCH", g.of("*", "?", "[0-9]*")))
}

// hashCommand changes hashes under keys of its own, because OBJECT ENCODING differs.
func (g *generator) hashCommand() []string {
	own := fmt.Sprintf("m%d", g.rnd.IntN(3))
	key := g.of(own, own, own, g.key())
	field := func() string { return g.of("f", "g", "h", "", strings.Repeat("n", 65), g.smallInt()) }
	switch g.rnd.IntN(14) {
	case 0, 1, 2:
		return g.mangle(cat([]string{g.of("HSET", "HMSET"), own, field(), g.value()}, g.maybe(field(), g.value())))
	case 3:
		return g.mangle([]string{"HSETNX", own, field(), g.value()})
	case 4:
		return g.mangle(cat([]string{"HDEL", key, field()}, g.maybe(field(), field())))
	case 5:
		return g.mangle([]string{g.of("HGET", "HEXISTS", "HSTRLEN"), key, field()})
	case 6:
		return g.mangle([]string{"HMGET", key, field(), field()})
	case 7:
		return g.mangle([]string{g.of("HGETALL", "HKEYS", "HVALS", "HLEN"), key})
	case 8:
		return g.mangle([]string{"HINCRBY", own, field(), g.int()})
	case 9:
		return g.mangle([]string{"HINCRBYFLOAT", own, field(), g.of("0.1", "-3.5", "1e2", "5", "x", "inf")})
	case 10: // a count above 0 would pick other fields
		return []string{"HRANDFIELD", key, g.of("0", "x", "-9223372036854775808")}
	case 11:
		return cat([]string{"HSCAN", key, "0", "COUNT", "1000"}, g.maybe("MATCH", g.of("*", "?", "[0-9]*")))
	case 12:
		if g.watches {
			return []string{"WATCH", own}
		}
	}
	return []string{g.of("RENAME", "COPY"), own, fmt.Sprintf("m%d", g.rnd.IntN(3))}
}

// listCommand changes lists under keys of its own, because OBJECT ENCODING differs.
func (g *generator) listCommand() []string {
	own := func() string { return fmt.Sprintf("l%d", g.rnd.IntN(3)) }
	key := g.of(own(), own(), own(), g.key())
	value := func() string { return g.of("a", "a", "b", "7", g.value()) }
	side := func() string { return g.of("LEFT", "RIGHT") }
	switch g.rnd.IntN(20) {
	case 0, 1, 2:
		return g.mangle(cat([]string{g.of("LPUSH", "RPUSH", "LPUSHX", "RPUSHX"), own(), value()}, g.maybe(value(), value())))
	case 3:
		return g.mangle(cat([]string{g.of("LPOP", "RPOP"), key}, g.maybe(g.smallInt())))
	case 4:
		return g.mangle([]string{"LRANGE", key, g.smallInt(), g.smallInt()})
	case 5:
		return g.mangle([]string{"LINDEX", key, g.smallInt()})
	case 6:
		return g.mangle([]string{"LSET", own(), g.smallInt(), value()})
	case 7:
		return g.mangle([]string{"LINSERT", own(), g.of("BEFORE", "AFTER"), value(), value()})
	case 8:
		return g.mangle([]string{"LREM", key, g.smallInt(), value()})
	case 9:
		return g.mangle(cat([]string{"LPOS", key, value()}, g.maybe("RANK", g.smallInt()), g.maybe("COUNT", g.smallInt())))
	case 10, 11:
		return g.mangle([]string{"LMOVE", key, own(), side(), side()})
	case 12:
		return g.mangle([]string{"RPOPLPUSH", key, own()})
	case 13:
		return g.mangle(cat([]string{"LMPOP", "2", key, own(), side()}, g.maybe("COUNT", g.smallInt())))
	case 17:
		return []string{g.of("RENAME", "COPY"), own(), own()}
	case 14:
		return cat([]string{g.of("SORT", "SORT_RO"), key}, g.maybe("BY", g.of("k*", "nosort")), g.maybe("GET", "k*"), g.maybe("DESC"))
	case 15:
		return cat([]string{"SORT", key, "STORE", own()}, g.maybe("ALPHA"), g.maybe("LIMIT", g.smallInt(), g.smallInt()))
	case 16:
		if g.watches {
			return []string{"WATCH", own()}
		}
		return []string{"LTRIM", own(), g.smallInt(), g.smallInt()} // redis-server says it changed even if it removed nothing
	}
	return []string{"LLEN", key}
}

// scoredCommand changes sorted sets under keys of its own, because OBJECT ENCODING differs.
// Scores have few digits, because redis-server 7.0 sends 17 of any others.
func (g *generator) scoredCommand() []string {
	own := func() string { return fmt.Sprintf("z%d", g.rnd.IntN(3)) }
	key := func() string { return g.of(own(), own(), own(), g.key(), fmt.Sprintf("s%d", g.rnd.IntN(3))) }
	member := func() string { return g.of("a", "b", "c", "", "\xff\r\n", strings.Repeat("n", 65), g.smallInt()) }
	score := func() string { return g.of("0", "1", "2", "3.5", "-1", "inf", "1", "2", "x") }
	limit := func() string { return g.of("-inf", "+inf", "0", "1", "(1", "2", "(3.5", "x") }
	switch g.rnd.IntN(17) {
	case 0, 1, 2, 3:
		return cat([]string{"ZADD", own()}, g.maybe(g.of("NX", "XX", "GT", "LT")), g.maybe(g.of("CH", "INCR", "XX")), []string{score(), member()}, g.maybe(score(), member()))
	case 4:
		return []string{"ZINCRBY", own(), score(), member()}
	case 5:
		return cat([]string{g.of("ZREM", "ZMSCORE"), key(), member()}, g.maybe(member(), member()))
	case 6:
		return []string{g.of("ZSCORE", "ZRANK", "ZREVRANK"), key(), member()}
	case 7:
		return cat([]string{g.of("ZRANGE", "ZREVRANGE"), key(), g.smallInt(), g.smallInt()}, g.maybe("WITHSCORES"))
	case 8:
		return cat([]string{"ZRANGE", key(), limit(), limit(), "BYSCORE"}, g.maybe("REV"), g.maybe("LIMIT", g.smallInt(), g.smallInt()))
	case 9:
		return []string{g.of("ZCOUNT", "ZREMRANGEBYSCORE"), key(), limit(), limit()}
	case 10:
		return []string{"ZRANGESTORE", own(), key(), g.smallInt(), g.smallInt()}
	case 11:
		return cat([]string{g.of("ZPOPMIN", "ZPOPMAX"), key()}, g.maybe(g.smallInt()))
	case 12:
		return cat([]string{g.of("ZUNION", "ZINTER", "ZDIFF"), "2", key(), key()}, g.maybe("WITHSCORES"))
	case 13:
		return cat([]string{g.of("ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"), own(), "2", key(), key()}, g.maybe("WEIGHTS", score(), score()))
	case 14:
		if g.watches {
			return []string{"WATCH", own()}
		}
	case 15:
		near := []string{"FROMLONLAT", "15", "37", "BYRADIUS", g.of("1", "1000"), "km"}
		return g.ofTwo([]string{"GEOADD", own(), g.of("14", "15", "170"), "37", member()}, cat([]string{"GEOSEARCHSTORE", own(), key()}, near))
	}
	return []string{g.of("RENAME", "COPY"), own(), own()}
}

func (g *generator) ofTwo(a, b []string) []string {
	if g.rnd.IntN(2) == 0 {
		return a
	}
	return b
}

func (g *generator) setCommand() []string {
	out := cat([]string{"SET", g.key(), g.value()}, g.maybe(g.of("NX", "XX", "xx", "ZZ")), g.maybe("GET"))
	switch g.rnd.IntN(8) {
	case 0:
		out = append(out, "EX", g.seconds())
	case 1:
		out = append(out, "px", g.milli())
	case 2:
		if !g.watches {
			out = append(out, "EXAT", g.atSeconds())
		}
	case 3:
		if !g.watches {
			out = append(out, "PXAT", g.atMilli())
		}
	case 4:
		out = append(out, "KEEPTTL")
	case 5:
		out = append(out, "KEEPTTL", "EX", g.seconds())
	}
	return out
}

func (g *generator) getexCommand() []string {
	out := []string{"GETEX", g.key()}
	switch g.rnd.IntN(7) {
	case 0:
		return append(out, "EX", g.seconds())
	case 1:
		return append(out, "PX", g.milli())
	case 2:
		return append(out, "EXAT", g.atSeconds())
	case 3:
		return append(out, "PXAT", g.atMilli())
	case 4:
		return append(out, "PERSIST")
	case 5:
		return append(out, "PERSIST", "EX", g.seconds())
	}
	return out
}
