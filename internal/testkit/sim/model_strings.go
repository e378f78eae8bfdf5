package sim

import (
	"strconv"
)

var stringCommands = map[string]func(c *call){
	"GET":    on(aString, func(c *call) { c.found(c.find(c.args[1])) }),
	"SET":    modelSet,
	"SETNX":  modelSetNX,
	"GETSET": on(aString, modelGetSet),
	"GETDEL": on(aString, modelGetDel),
	"GETEX":  on(aString, modelGetEx),
	"MGET":   modelMGet,
	"MSET":   modelMSet,
	"MSETNX": modelMSetNX,
	"APPEND": on(aString, modelAppend),
	"SETRANGE": on(aString, func(c *call) {
		e, _ := c.find(c.args[1])
		at, b := int(c.number(2)), c.args[3]
		if b == "" {
			c.int(int64(len(e.value)))
			return
		}
		v := []byte(e.value)
		for len(v) < at+len(b) {
			v = append(v, 0)
		}
		copy(v[at:], b)
		c.put(c.args[1], entry{value: string(v), deadline: e.deadline, edited: true})
		c.int(int64(len(v)))
	}),
	"STRLEN": on(aString, func(c *call) {
		e, _ := c.find(c.args[1])
		c.int(int64(len(e.value)))
	}),
	"INCR":   on(aString, func(c *call) { modelAdd(c, 1) }),
	"DECR":   on(aString, func(c *call) { modelAdd(c, -1) }),
	"INCRBY": on(aString, func(c *call) { modelAdd(c, c.number(2)) }),
	"DECRBY": on(aString, func(c *call) { modelAdd(c, -c.number(2)) }),
}

func modelSet(c *call) {
	name := c.args[1]
	old, had := c.find(name)
	if c.has("GET") && old.kind != aString {
		c.fail(errWrongType)
		return
	}
	deadline := c.deadlineOption()
	if c.has("KEEPTTL") {
		deadline = old.deadline
	}
	met := !(c.has("NX") && had) && !(c.has("XX") && !had)
	if met {
		c.write(name, c.args[2], deadline, had)
	}
	switch {
	case c.has("GET"):
		c.found(old, had)
	case met:
		c.ok()
	default:
		c.null()
	}
}

// write stores a value. If its deadline has passed already, the key is deleted.
func (c *call) write(name, value string, deadline int64, had bool) {
	if deadline == 0 || deadline > c.now {
		c.put(name, entry{value: value, deadline: deadline})
	} else if had {
		c.drop(name)
	}
}

func modelSetNX(c *call) {
	_, had := c.find(c.args[1])
	if !had {
		c.put(c.args[1], entry{value: c.args[2]})
	}
	c.flag(!had)
}

func modelGetSet(c *call) {
	c.found(c.find(c.args[1]))
	c.put(c.args[1], entry{value: c.args[2]})
}

func modelGetDel(c *call) {
	e, had := c.find(c.args[1])
	c.found(e, had)
	if had {
		c.drop(c.args[1])
	}
}

func modelGetEx(c *call) {
	e, had := c.find(c.args[1])
	c.found(e, had)
	if !had {
		return
	}
	deadline := c.deadlineOption()
	switch {
	case c.has("PERSIST"):
		deadline = 0
	case deadline == 0:
		return
	}
	if deadline != 0 && deadline <= c.now {
		c.drop(c.args[1])
	} else if deadline != e.deadline {
		c.put(c.args[1], e.until(deadline))
	}
}

func modelMGet(c *call) {
	var items []string
	for _, name := range c.args[1:] {
		if e, ok := c.find(name); ok && e.kind == aString {
			items = append(items, bulk(e.value))
		} else {
			items = append(items, "$-1\r\n")
		}
	}
	c.reply = array(items...)
}

func modelMSet(c *call) {
	for i := 1; i < len(c.args); i += 2 {
		c.put(c.args[i], entry{value: c.args[i+1]})
	}
	c.ok()
}

// modelMSetNX returns 0 if any of the keys exists. It stops at the first one that does, so the
// reply says nothing about the keys after it.
func modelMSetNX(c *call) {
	any := false
	for i := 1; i < len(c.args) && !any; i += 2 {
		_, any = c.find(c.args[i])
	}
	if !any {
		modelMSet(c)
	}
	c.flag(!any)
}

func modelAppend(c *call) {
	e, had := c.find(c.args[1])
	v := e.value + c.args[2]
	if !had || c.args[2] != "" {
		c.put(c.args[1], entry{value: v, deadline: e.deadline, edited: had})
	} else { // the value stays, but the string becomes raw, as in Redis
		e.edited = true
		c.st.set(place{c.db, c.args[1]}, e)
	}
	c.int(int64(len(v)))
}

func modelAdd(c *call, by int64) {
	e, had := c.find(c.args[1])
	n := int64(0)
	if had {
		var err error
		if n, err = strconv.ParseInt(e.value, 10, 64); err != nil || strconv.FormatInt(n, 10) != e.value {
			c.fail(errNotInteger)
			return
		}
	}
	if addOverflows(n, by) {
		c.fail(errOverflow)
		return
	}
	c.put(c.args[1], entry{value: strconv.FormatInt(n+by, 10), deadline: e.deadline})
	c.int(n + by)
}
