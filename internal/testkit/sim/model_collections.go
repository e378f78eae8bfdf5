package sim

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The model of hashes and sets, written from the behaviour of Redis.

// elements has the fields of a hash with their values, or the members of a set.
type elements map[string]string

// pack returns the elements as the value of an entry.
func (m elements) pack(kind string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(m)) {
		b.WriteString(bulk(name))
		if kind == aHash {
			b.WriteString(bulk(m[name]))
		}
	}
	return b.String()
}

func (e entry) elements() elements {
	m := elements{}
	items, width := itemsOf(e.value), 1
	if e.kind == aHash {
		width = 2
	}
	for i := 0; i < len(items); i += width {
		m[textOf(items[i])] = ""
		if e.kind == aHash {
			m[textOf(items[i])] = textOf(items[i+1])
		}
	}
	return m
}

// on returns f for keys of one kind. If the first key holds another one, the reply is an error.
func on(kind string, f func(c *call)) func(c *call) {
	return func(c *call) {
		if c.isA(kind, c.args[1]) {
			f(c)
		}
	}
}

// isA reports whether a key is free or of this kind. If not, it replies with an error.
func (c *call) isA(kind, name string) bool {
	e, had := c.find(name)
	if had && e.kind != kind {
		c.fail(errWrongType)
		return false
	}
	return true
}

func (c *call) open(name string) elements {
	e, _ := c.find(name)
	return e.elements()
}

// keep stores the elements of a key, see hold.
func (c *call) keep(name, kind string, m elements) { c.hold(name, kind, m.pack(kind)) }

// hold stores the packed elements of a key, which keeps its deadline. Without elements, the key
// is deleted.
func (c *call) hold(name, kind, packed string) {
	if packed == "" {
		c.drop(name)
		return
	}
	e, _ := c.find(name)
	c.put(name, entry{value: packed, deadline: e.deadline, kind: kind})
}

// reading returns a command that replies with something about the elements of the first key.
func reading(kind string, show func(c *call, m elements)) func(c *call) {
	return on(kind, func(c *call) { show(c, c.open(c.args[1])) })
}

func count(c *call, m elements) { c.int(int64(len(m))) }

func has(c *call, m elements) {
	_, ok := m[c.args[2]]
	c.flag(ok)
}

func listNames(c *call, m elements) {
	c.reply, c.order = array(itemsOf(m.pack(aSet))...), itemsInAnyOrder
}

// without removes the elements in the request.
func without(kind string) func(c *call) {
	return on(kind, func(c *call) {
		m := c.open(c.args[1])
		before := len(m)
		for _, name := range c.args[2:] {
			delete(m, name)
		}
		if len(m) < before {
			c.keep(c.args[1], kind, m)
		}
		c.int(int64(before - len(m)))
	})
}

var hashCommands = map[string]func(c *call){
	"HSET":    on(aHash, modelHSet),
	"HSETNX":  on(aHash, modelHSetNX),
	"HDEL":    without(aHash),
	"HINCRBY": on(aHash, modelHIncrBy),
	"HLEN":    reading(aHash, count),
	"HEXISTS": reading(aHash, has),
	"HKEYS":   reading(aHash, listNames),
	"HGETALL": reading(aHash, func(c *call, m elements) {
		for name, stored := range m {
			m[name], _ = valueOf(stored)
		}
		c.reply, c.order = array(itemsOf(m.pack(aHash))...), pairsInAnyOrder
	}),
	"HGET": reading(aHash, func(c *call, m elements) { c.reply = m.field(c.args[2]) }),
	"HMGET": reading(aHash, func(c *call, m elements) {
		var items []string
		for _, name := range c.args[2:] {
			items = append(items, m.field(name))
		}
		c.reply = array(items...)
	}),
}

func (m elements) field(name string) string {
	if stored, ok := m[name]; ok {
		value, _ := valueOf(stored)
		return bulk(value)
	}
	return "$-1\r\n"
}

func modelHSet(c *call) {
	m := c.open(c.args[1])
	before := len(m)
	for i := 2; i < len(c.args); i += 2 {
		m[c.args[i]] = c.args[i+1]
	}
	c.keep(c.args[1], aHash, m)
	c.int(int64(len(m) - before))
}

func modelHSetNX(c *call) {
	m := c.open(c.args[1])
	_, had := m[c.args[2]]
	if !had {
		m[c.args[2]] = c.args[3]
		c.keep(c.args[1], aHash, m)
	}
	c.flag(!had)
}

func modelHIncrBy(c *call) {
	m, n := c.open(c.args[1]), int64(0)
	stored, had := m[c.args[2]]
	value, deadline := valueOf(stored)
	if had {
		var err error
		if n, err = strconv.ParseInt(value, 10, 64); err != nil || strconv.FormatInt(n, 10) != value {
			c.fail("ERR hash value is not an integer")
			return
		}
	}
	by := c.number(3)
	if addOverflows(n, by) {
		c.fail(errOverflow)
		return
	}
	m[c.args[2]] = until(strconv.FormatInt(n+by, 10), deadline)
	c.keep(c.args[1], aHash, m)
	c.int(n + by)
}

var setCommands = map[string]func(c *call){
	"SADD":        on(aSet, modelSAdd),
	"SREM":        without(aSet),
	"SMOVE":       on(aSet, modelSMove),
	"SPOP":        on(aSet, modelSPop),
	"SCARD":       reading(aSet, count),
	"SISMEMBER":   reading(aSet, has),
	"SMEMBERS":    reading(aSet, listNames),
	"SINTER":      combining(inter, 1, listNames),
	"SUNION":      combining(union, 1, listNames),
	"SDIFF":       combining(diff, 1, listNames),
	"SINTERSTORE": combining(inter, 2, storeSet),
	"SUNIONSTORE": combining(union, 2, storeSet),
	"SDIFFSTORE":  combining(diff, 2, storeSet),
}

func modelSAdd(c *call) {
	m := c.open(c.args[1])
	before := len(m)
	for _, name := range c.args[2:] {
		m[name] = ""
	}
	if len(m) > before {
		c.keep(c.args[1], aSet, m)
	}
	c.int(int64(len(m) - before))
}

func modelSMove(c *call) {
	from, to, name := c.args[1], c.args[2], c.args[3]
	if _, had := c.find(from); !had {
		c.int(0)
		return
	}
	if !c.isA(aSet, to) {
		return
	}
	source, target := c.open(from), c.open(to)
	_, had := source[name]
	if had && from != to {
		delete(source, name)
		c.keep(from, aSet, source)
		if _, twice := target[name]; !twice {
			target[name] = ""
			c.keep(to, aSet, target)
		}
	}
	c.flag(had)
}

// modelSPop takes the members that the server has chosen. If its reply is unknown or wrong, the
// model chooses others.
func modelSPop(c *call) {
	m, n, single := c.open(c.args[1]), int64(1), len(c.args) == 2
	if !single {
		n = c.number(2)
	}
	n = min(n, int64(len(m)))
	var items []string
	for _, name := range append(itemsOf(c.got), itemsOf(m.pack(aSet))...) {
		if _, ok := m[textOf(name)]; ok && int64(len(items)) < n {
			delete(m, textOf(name))
			items = append(items, name)
		}
	}
	if n > 0 {
		c.keep(c.args[1], aSet, m)
	}
	switch {
	case !single:
		c.reply, c.order = array(items...), itemsInAnyOrder
	case n == 0:
		c.null()
	default:
		c.reply = items[0]
	}
}

func inter(a, b elements) {
	maps.DeleteFunc(a, func(name, _ string) bool { _, ok := b[name]; return !ok })
}
func union(a, b elements) { maps.Copy(a, b) }
func diff(a, b elements) {
	maps.DeleteFunc(a, func(name, _ string) bool { _, ok := b[name]; return ok })
}

// combining returns a command that combines the sets from argument first on.
func combining(with func(a, b elements), first int, show func(c *call, m elements)) func(c *call) {
	return func(c *call) {
		for _, name := range c.args[first:] {
			if !c.isA(aSet, name) {
				return
			}
		}
		m := c.open(c.args[first])
		for _, name := range c.args[first+1:] {
			with(m, c.open(name))
		}
		show(c, m)
	}
}

// storeSet replaces the first key, whatever it holds.
func storeSet(c *call, m elements) {
	if _, had := c.find(c.args[1]); len(m) > 0 {
		c.put(c.args[1], entry{value: m.pack(aSet), kind: aSet})
	} else if had {
		c.drop(c.args[1])
	}
	count(c, m)
}
