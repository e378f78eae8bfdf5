//go:build integration

package transcript

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// groupCommand returns a command about streams as Redis 8.8 has them. Ids are few, and most of them exist.
func (g *generator) groupCommand() []string {
	key := g.of("x0", "x0", "x0", "x0", "x0", "x0", "x0", "x0", "x1", "x2", "k0")
	id := func() string { return fmt.Sprint(1 + g.rnd.IntN(10)) }
	group, consumer := g.of("g", "g", "g", "h"), g.of("ann", "bob", "")
	refs := func() []string { return g.ofTwo([]string{g.of("DELREF", "ACKED")}, g.maybe("KEEPREF")) }
	ids := g.ofTwo([]string{"IDS", "1", id()}, []string{"IDS", g.of("3", "3", "3", g.smallInt()), id(), id(), g.of(id(), id(), id(), "x")})
	trim := cat([]string{g.of("MAXLEN", "MINID")}, g.maybe("~"), []string{id()})
	if key == "x2" { // after XSETID, Hapax cannot know whether the last node of Redis ends with a deleted entry
		trim = []string{"MINID", id()}
	}
	switch g.rnd.IntN(30) {
	case 0, 1, 2, 3, 4:
		return cat([]string{"XADD", key}, g.shuffled(refs(), g.maybe(trim...)), []string{g.of(id(), id()+"-*"), "f", "v"})
	case 5:
		return g.mangle(cat([]string{"XTRIM", key}, g.shuffled(trim, refs(), g.maybe("LIMIT", g.smallInt()))))
	case 6:
		return g.mangle(cat([]string{"XDELEX", key}, g.shuffled(ids, refs())))
	case 7, 8:
		return g.mangle(cat([]string{"XACKDEL", key, group}, g.shuffled(ids, refs())))
	case 9, 10, 11:
		return g.mangle(cat([]string{"XNACK", key, group, g.of("SILENT", "FAIL", "FATAL")}, g.shuffled(ids, g.maybe("FORCE"), g.maybe("RETRYCOUNT", g.smallInt()))))
	case 12, 13, 14, 15:
		// Of entries that were delivered within one millisecond, Hapax claims the least id first. So a CLAIM
		// that can take such entries takes all.
		claim := g.ofTwo(g.maybe("CLAIM", "0"), cat([]string{"CLAIM", g.of("900000", "900000", "900000", "-1", "x")}, g.maybe("COUNT", g.smallInt())))
		return cat([]string{"XREADGROUP", "GROUP", group, consumer}, claim, g.maybe("NOACK"), []string{"STREAMS", key, g.of(">", ">", ">", "0")})
	case 16:
		return cat([]string{"XCLAIM", key, group, consumer, g.of("0", "900000"), id()},
			g.ofTwo([]string{id(), id()}, []string{"TIME", fmt.Sprint(1 + g.rnd.IntN(1e12))}), g.maybe("FORCE"), g.maybe("JUSTID"))
	case 17:
		return cat([]string{"XAUTOCLAIM", key, group, consumer, g.of("0", "900000"), id()}, g.maybe("COUNT", "1"))
	case 18, 19:
		return cat([]string{"XPENDING", key, group}, g.ofTwo(nil, cat(g.maybe("IDLE", "900000"), []string{"-", "+", "20"}, g.maybe(consumer))))
	case 20, 21:
		return g.ofTwo([]string{"XINFO", "STREAM", key, "FULL"}, g.ofTwo([]string{"XINFO", "GROUPS", key}, []string{"XINFO", "CONSUMERS", key, group}))
	case 22, 23:
		return cat([]string{"XGROUP", "CREATE", key, group, g.of("0", "0", id()), "MKSTREAM"}, g.maybe("ENTRIESREAD", g.smallInt()))
	case 24:
		return cat([]string{"XSETID", "x2", id()}, g.maybe("ENTRIESADDED", id()), g.maybe("MAXDELETEDID", id()))
	case 25:
		return g.ofTwo([]string{"DEL", key}, []string{"SET", "k0", "v"})
	case 26:
		return []string{"XGROUP", g.of("DELCONSUMER", "CREATECONSUMER"), key, group, consumer}
	case 27:
		return g.ofTwo([]string{"XACK", key, group, id()}, []string{"XGROUP", "SETID", key, group, id()})
	}
	if args := g.streamCommand(); !slices.Contains(args, "TIME") { // its times are often the same
		return args
	}
	return []string{"XLEN", key}
}

// TestGroupsAsInRedis compares replies and events, also after each server has restored what the other has dumped.
func TestGroupsAsInRedis(t *testing.T) {
	forEachSeed(t, redisSince("8.8"), func(t *testing.T, g *generator, p *pair, hapax *memory, redis *oracle) {
		wanted, published := listen(t, redis, "EAn"), listen(t, hapax, "EAn")
		var past string
		var exchanged bool
		for range differentialSteps {
			if g.rnd.IntN(100) == 0 {
				p.exchange(t, "x0")
				past, exchanged = past+"exchanged\n", true
			}
			args := g.groupCommand()
			exchanged = exchanged && !slices.Equal(args, []string{"DEL", "x0"})
			// Hapax dumps no deleted entries, so it cannot know whether the last node of Redis still ends with one.
			if exchanged && slices.Contains(args, "x0") && slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "MINID") }) {
				args = slices.DeleteFunc(args, func(a string) bool { return a == "~" })
			}
			past = past[max(0, len(past)-4000):] + fmt.Sprintf("%q\n", args)
			h, r := p.both(t, args...)
			require.Equal(t, comparablePart(args, r).String(), comparablePart(args, h).String(), past)
			require.Equal(t, wanted(), published(), past)
		}
		require.NoError(t, hapax.checkReplay())
	})
}

// exchange gives each server the value that the other has under a key.
func (p *pair) exchange(t *testing.T, key string) {
	if h, r := p.both(t, "DUMP", key); len(h.Text) > 0 {
		mustDo(t, p.hapax, "RESTORE", key, "0", string(r.Text), "REPLACE")
		mustDo(t, p.redis, "RESTORE", key, "0", string(h.Text), "REPLACE")
	}
}

// comparablePart removes what depends on the clock or on the storage from the reply to a groupCommand.
func comparablePart(args []string, r Reply) Reply {
	switch args[0] {
	case "XINFO":
		return withoutOwnFields(r)
	case "XPENDING":
		for _, p := range r.Items {
			if len(p.Items) == 4 {
				p.Items[2].Int = min(p.Items[2].Int, 0) // -1 for a released entry
			}
		}
	case "XREADGROUP":
		if len(r.Items) == 0 || !slices.Contains(args, "CLAIM") {
			break
		}
		stream := r.Items
		if r.Type != '%' {
			stream = stream[0].Items
		}
		for _, x := range stream[1].Items {
			if len(x.Items) == 4 {
				x.Items[2].Int = min(x.Items[2].Int/1e9, 1)
			}
		}
		if args[5] == "0" {
			slices.SortFunc(stream[1].Items, func(a, b Reply) int { return strings.Compare(a.String(), b.String()) })
		}
	}
	return r
}

// withoutOwnFields is comparablePart for XINFO.
func withoutOwnFields(r Reply) Reply {
	var kept []Reply
	for i := 0; i < len(r.Items); i++ {
		x := r.Items[i]
		name, _, _ := strings.Cut(string(x.Text), "-")
		switch {
		case slices.Contains([]string{"radix", "idmp", "pids", "iids", "seen", "active", "idle", "inactive"}, name),
			name == "nacked" && r.Items[i+1].Int == 0:
			i++
		case x.Type == ':' && x.Int > 1e12 && x.Int < 1e14: // the time of a delivery
		default:
			kept = append(kept, withoutOwnFields(x))
		}
	}
	r.Items = kept
	return r
}

// TestNodesAsInRedis trims with "~" streams whose entries differ in size and fields, with several sizes of nodes.
func TestNodesAsInRedis(t *testing.T) {
	forEachSeed(t, redisSince("7.0"), func(t *testing.T, g *generator, p *pair, _ *memory, _ *oracle) {
		for _, limits := range [][2]string{{"100", "4096"}, {g.of("0", "1", "7", "300"), g.of("0", "200", "10000")}, {"2", "0"}} {
			p.equal(t, "CONFIG", "SET", "stream-node-max-entries", limits[0], "stream-node-max-bytes", limits[1])
			p.equal(t, "DEL", "x")
			milli, mostBytes := 1, 1<<g.rnd.IntN(10)
			for range differentialSteps / 6 {
				milli += g.rnd.IntN(1 << g.rnd.IntN(16))
				value := g.of(strings.Repeat("v", g.rnd.IntN(mostBytes)), strconv.Itoa(g.rnd.IntN(1<<g.rnd.IntN(40))-100))
				if g.rnd.IntN(200) == 0 {
					value = strings.Repeat("v", 5000)
				}
				trim := g.ofTwo([]string{"MAXLEN", "~", "40"}, []string{"MINID", "~", strconv.Itoa(max(milli-100_000, 0))})
				if trim = cat(trim, g.maybe("LIMIT", g.of("0", "5", "150"))); limits[0] == "2" {
					trim = nil // so that the last XTRIM reaches its default limit
				}
				p.equal(t, cat([]string{"XADD", "x"}, trim, []string{fmt.Sprintf("%d-*", milli), g.of("f", "f", "f", "event"), value}, g.maybe("id", "7"))...)
				p.equal(t, "XLEN", "x")
			}
			p.equal(t, "XTRIM", "x", "MAXLEN", "~", "3")
		}
	})
}

// TestCheckedTrimmingAsInRedis trims streams of many nodes, in which groups still need some entries.
func TestCheckedTrimmingAsInRedis(t *testing.T) {
	forEachSeed(t, redisSince("8.8"), func(t *testing.T, g *generator, p *pair, hapax *memory, _ *oracle) {
		const entries = 500
		some := func() string { return strconv.Itoa(1 + g.rnd.IntN(entries)) }
		for key := range strings.FieldsSeq("a b c d e f") {
			for i := range entries {
				p.equal(t, "XADD", key, strconv.Itoa(i+1), "f", strings.Repeat("v", g.rnd.IntN(1<<g.rnd.IntN(12))))
			}
			for _, group := range []string{"g", "h"} {
				p.equal(t, "XGROUP", "CREATE", key, group, "0")
				p.equal(t, "XREADGROUP", "GROUP", group, "ann", "COUNT", g.of(some(), "0", "0"), "STREAMS", key, ">")
				ack := []string{"XACK", key, group}
				for range entries << g.rnd.IntN(4) {
					ack = append(ack, some())
				}
				p.equal(t, ack...)
			}
			threshold := g.ofTwo([]string{some()}, cat([]string{"~", some()}, g.maybe("LIMIT", some())))
			p.equal(t, cat([]string{"XTRIM", key, g.of("ACKED", "ACKED", "DELREF"), g.of("MAXLEN", "MINID")}, threshold)...)
			p.equal(t, "XADD", key, "1000", "f", "v")
			p.equal(t, "XRANGE", key, "-", "+")
			p.equal(t, "XPENDING", key, "h")
		}
		require.NoError(t, hapax.checkReplay())
	})
}
