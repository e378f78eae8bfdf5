package lua

// each compiles "for k, v in …". Loops over pairs and ipairs do not call their iterators.
func (c *compiler) each(s *eachStatement) node {
	outside := c.free
	m, at := c.m, c.site(s.line)
	control := c.free // the iterator, its state, and the key
	start := c.spread(s.values, 3)
	first := c.take(max(len(s.vars), 2))
	var boxes []node
	for i, v := range s.vars {
		v.register = uint8(first + i)
		if v.captured {
			boxes = append(boxes, c.boxed(v))
		}
	}
	body := c.block(s.body)
	if len(boxes) > 0 {
		body = sequence(append(boxes, body))
	}
	temporary := c.take(firstParameter + 3)
	c.free = outside
	use := loopRegisters{control, first, len(s.vars), temporary}
	return func(r *registers) Value {
		start(r)
		m.atSite(r, at)
		var v Value
		iterator, t := r[uint8(control)], r[uint8(control+1)].table()
		switch {
		case t != nil && iterator == m.nextFunction && r[uint8(control+2)].isNil():
			v = m.eachEntry(r, t, use, body)
		case t != nil && iterator == m.ipairsStep && t.meta == nil && r[uint8(control+2)] == number(0):
			v = m.eachElement(r, t, use, body)
		default:
			v = m.eachCall(r, at, use, body)
		}
		if v.isBreak() {
			return next
		}
		return v
	}
}

// loopRegisters says which registers a loop uses.
type loopRegisters struct {
	control   int // three registers
	first     int // the variables
	count     int // how many variables
	temporary int // for calls of the iterator
}

// eachEntry is a loop over pairs. It ends where the table ended at first. Lua leaves open what happens
// when the body adds keys, but there too the loop ends.
func (m *Machine) eachEntry(r *registers, t *Table, use loopRegisters, body node) Value {
	elements, end := len(t.array), entryPlaces+len(t.entries)
	for place := 0; ; {
		if m.steps--; m.steps < 0 {
			m.tick()
		}
		var key, value Value
		if key, value, place = t.step(place); place > elements && place <= entryPlaces {
			key, value, place = t.step(entryPlaces)
		}
		if key.isNil() || place > end {
			return next
		}
		r[uint8(use.first)], r[uint8(use.first+1)] = key, value
		clear(r[use.first+2 : use.first+max(use.count, 2)])
		if v := body(r); !v.isNext() {
			return v
		}
	}
}

func (m *Machine) eachElement(r *registers, t *Table, use loopRegisters, body node) Value {
	for i := 1; ; i++ {
		if m.steps--; m.steps < 0 {
			m.tick()
		}
		value := t.getIndex(i)
		if value.isNil() {
			return next
		}
		r[uint8(use.first)], r[uint8(use.first+1)] = number(float64(i)), value
		clear(r[use.first+2 : use.first+max(use.count, 2)])
		if v := body(r); !v.isNext() {
			return v
		}
	}
}

func (m *Machine) eachCall(r *registers, at int, use loopRegisters, body node) Value {
	for {
		if m.steps--; m.steps < 0 {
			m.tick()
		}
		r[0].n = uint64(at)
		callee := r.at(use.temporary)
		callee[0], callee[callerRegister] = r[uint8(use.control)], r.value()
		callee[firstParameter], callee[firstParameter+1] = r[uint8(use.control+1)], r[uint8(use.control+2)]
		results := m.all(m.enter(callee, 2))
		n := copy(r[use.first:use.first+use.count], results)
		clear(r[use.first+n : use.first+use.count])
		key := r[uint8(use.first)]
		if key.isNil() {
			return next
		}
		r[uint8(use.control+2)] = key
		if v := body(r); !v.isNext() {
			return v
		}
	}
}
