package lua

import (
	"errors"
	"strings"
)

// One run learns from Go's garbage collector how much it uses (memory.collect). That fails for what
// libraries keep for days, because the rest of the heap changes meanwhile. So between two runs, a
// census adds up all that their functions can reach.

// ErrKeepsTooMuch is the error of Measure if the libraries keep more than Limits.MemoryBytes.
var ErrKeepsTooMuch = errors.New("the libraries keep too much memory")

// KeptBytes is the most that the libraries keep: what Measure has found, and all that runs have
// allocated since.
func (m *Machine) KeptBytes() int { return m.mem.keptBytes + m.mem.grownBytes }

// ShouldMeasure reports whether runs have allocated enough to be worth the time of Measure.
func (m *Machine) ShouldMeasure() bool {
	const leastBytes = 1 << 20
	return m.mem.grownBytes > min(max(m.mem.keptBytes, leastBytes), m.mem.limitBytes/4)
}

// Measure finds how much memory the libraries keep. The errors are those of Run.
func (m *Machine) Measure(libraries []Registry) error {
	return m.Run(&Chunk{task: func() Value {
		m.clearFreeStack()
		m.results, m.arguments = nil, nil
		m.mem.census = max(m.mem.census+1, 1)
		c := census{m: m}
		for _, registry := range libraries {
			for _, f := range registry {
				c.add(f.sizeBytes())
				c.visit(f.callback)
			}
		}
		c.finish()
		m.mem.keptBytes, m.mem.grownBytes = c.bytes, 0
		return Value{}
	}}, nil, nil, nil)
}

// seenBy is the number of the last census that has counted an object, 0 if none has.
type seenBy uint16

type census struct {
	m     *Machine
	bytes int
	todo  []Value // tables and functions. With recursion, a long chain would exhaust Go's stack
}

func (c *census) add(bytes int) {
	if c.bytes += bytes; c.bytes > c.m.mem.limitBytes {
		panic(ErrKeepsTooMuch)
	}
}

// first marks an object, and reports whether it is new to this census.
func (c *census) first(seen *seenBy) bool {
	before := *seen
	*seen = c.m.mem.census
	return before != *seen
}

func (c *census) visit(v Value) {
	c.m.work(1)
	switch k := v.kind(); {
	case k == kindString:
		c.text(v.text())
	case k == kindThread:
		c.add(sizeOf[thread]())
	case k == kindTable && c.first(&v.table().seen), k == kindFunction && c.first(&v.function().seen):
		c.todo = append(c.todo, v)
	}
}

// text copies a string when it is first seen, because it may be a short part of a long one, and
// keep all of that in memory.
func (c *census) text(t *text) {
	if t.seen == c.m.mem.census {
		return
	}
	c.add(sizeOf[text]() + len(t.s))
	if t.seen == 0 {
		c.m.workOn(t.s)
		t.s = strings.Clone(t.s)
	}
	t.seen = c.m.mem.census
}

func (c *census) finish() {
	for len(c.todo) > 0 {
		v := c.todo[len(c.todo)-1]
		c.todo = c.todo[:len(c.todo)-1]
		if t := v.table(); t != nil {
			c.table(t)
		} else {
			c.function(v.function())
		}
	}
}

// table also looks behind the ends of the slices, as Go's collector does.
func (c *census) table(t *Table) {
	c.add(sizeOf[Table]() + cap(t.array)*sizeOf[Value]() + cap(t.entries)*sizeOf[entry]() + cap(t.buckets)*sizeOf[int32]())
	c.visit(t.meta.value())
	for _, v := range t.array[:cap(t.array)] {
		c.visit(v)
	}
	for _, e := range t.entries[:cap(t.entries)] {
		c.visit(e.key)
		c.visit(e.value)
	}
}

func (c *census) function(f *Function) {
	c.add(sizeOf[Function]() + len(f.captured)*(sizeOf[*box]()+sizeOf[box]()))
	if p := f.proto; p != nil && c.first(&p.chunk.seen) {
		c.add(p.chunk.sizeBytes + len(p.chunk.source))
	}
	for _, b := range f.captured {
		c.visit(b.v)
	}
}

// newHolder is newNative for a function that holds values, which a census must find.
func (m *Machine) newHolder(f native, held ...Value) Value {
	v := m.newNative(f)
	if m.mem.lasting {
		boxes := m.mem.captures.take(&m.mem, len(held))
		for i := range held {
			boxes[i] = m.newBox(held[i]).box()
		}
		v.function().captured = boxes
	}
	return v
}
