package lua

import "runtime/debug"

// Chunk is a compiled script. It belongs to the machine that compiled it.
type Chunk struct {
	name   string // as errors call it
	source string // the name as Lua keeps it: "@user_script", or the text given to loadstring
	main   *proto
	sites  []site

	brief    bool     // see brief.go
	commands []string // of a brief script

	task      func() Value // runs in place of main, in a machine for libraries
	sizeBytes int          // if a run has compiled it
	seen      seenBy
}

// node is a compiled expression or statement. An expression returns its value, or the signal
// many. A statement returns the signal next or break, or what its function returns.
type node func(r *registers) Value

// test is a compiled condition.
type test func(r *registers) bool

// mostDeep is how deep a tree may be, which bounds Go's stack while compiling. The parser's limit
// does not count long chains such as a+b+c+…
const mostDeep = 20_000

// compiler makes a proto from the tree of one function.
type compiler struct {
	m     *Machine
	chunk *Chunk
	f     *function
	free  int // the first free register
	size  int // registers in use, at most
	level int // how deep the node is that is being compiled
	depth int // the deepest level
	outer int // the levels of the functions around this one
	nodes int // that count no steps (see stepsSince)
	pacer *pacer
}

// Compile makes a chunk from source. name is how errors call it. The error's text is the one
// of Lua: "user_script:1: …". After a *Crash the machine must not be used any more.
func (m *Machine) Compile(name, source string) (*Chunk, error) {
	return m.CompileWithPauses(name, source, func() {})
}

// CompiledBytes is about how much memory the chunk of a source takes.
func CompiledBytes(sourceBytes int) int { return (sourceBytes + 64) * 64 }

// pacer calls pause after some tokens or nodes.
type pacer struct {
	pause func()
	count uint
}

func (p *pacer) step() {
	if p.count++; p.count%128 == 0 {
		p.pause()
	}
}

// CompileWithPauses is Compile for a caller who has other work. It calls pause about as often as a run ticks.
func (m *Machine) CompileWithPauses(name, source string, pause func()) (c *Chunk, err error) {
	if CompiledBytes(len(source)) > m.limits.MemoryBytes {
		return nil, &Error{Text: errNoMemory.Error(), Syntax: true}
	}
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case syntaxError:
			c, err = nil, &Error{Text: string(reason), Syntax: true}
		default:
			if reason == ErrKilled { // in a pause of loadstring
				panic(reason)
			}
			c, err = nil, &Crash{reason, debug.Stack()}
		}
	}()
	pace := &pacer{pause: pause}
	tree := parse(name, source, pace)
	c = &Chunk{name: name, source: "@" + name, sites: make([]site, 1)}
	c.commands, c.brief = examineBrief(source, tree)
	c.main = (&compiler{m: m, chunk: c, pacer: pace}).function(tree)
	return c, nil
}

func (c *compiler) function(f *function) *proto {
	inner := compiler{m: c.m, chunk: c.chunk, f: f, level: 2, outer: c.outer + c.level, pacer: c.pacer}
	p := &proto{chunk: c.chunk, parameters: len(f.parameters), vararg: f.vararg, line: f.line}
	inner.take(firstParameter)
	var start []node
	for _, v := range f.parameters {
		v.register = uint8(inner.take(1))
		if v.captured {
			start = append(start, inner.boxed(v))
		}
	}
	if f.vararg {
		inner.take(1)
	}
	if f.arg != nil && f.usesDots {
		start = append(start, inner.setLocal(f.arg, nilNode))
	} else if f.arg != nil {
		start = append(start, inner.argTable())
	}
	body := append(start, inner.statements(f.body)...)
	p.body = sequence(append(body, func(*registers) Value { return none }))
	p.size, p.depth = inner.size+1, inner.depth
	for _, v := range f.captures {
		p.captures = append(p.captures, capture{v.v.register, v.outer})
	}
	return p
}

// boxed moves a parameter into a box.
func (c *compiler) boxed(v *variable) node {
	m, i := c.m, v.register
	return func(r *registers) Value {
		r[i] = m.newBox(r[i])
		return next
	}
}

// argTable makes the table arg, which Lua 5.1 still has for functions with … that do not use it.
func (c *compiler) argTable() node {
	m, dots := c.m, c.dotsRegister()
	return c.setLocal(c.f.arg, func(r *registers) Value {
		rest := r[dots].list()
		t := m.newTable(len(rest), 1)
		for i, v := range rest {
			t.setIndex(i+1, v)
		}
		t.setText(m.names.n, number(float64(len(rest))))
		return t.value()
	})
}

func (c *compiler) dotsRegister() uint8 { return uint8(firstParameter + len(c.f.parameters)) }

// take reserves n registers and returns the first. The caller sets c.free back when it needs them
// no longer.
func (c *compiler) take(n int) int {
	i := c.free
	c.free += n
	c.nodes += n / 2
	c.size = max(c.size, c.free)
	if c.size > len(registers{})-2 {
		c.fail("function or expression too complex")
	}
	return i
}

func (c *compiler) fail(text string) {
	panic(syntaxError(c.chunk.name + ": " + text))
}

// enter counts how deep Go's calls nest when the function runs.
func (c *compiler) enter() {
	c.pacer.step()
	c.nodes++
	c.level++
	c.depth = max(c.depth, c.level)
	if c.outer+c.level > mostDeep {
		c.fail("chunk has too many syntax levels")
	}
}

func (c *compiler) leave() { c.level-- }

// site registers a place that can fail, and returns its number.
func (c *compiler) site(line int, operands ...expression) int {
	s := site{line: int32(line)}
	for _, e := range operands {
		s.operands = append(s.operands, c.describe(e))
	}
	c.chunk.sites = append(c.chunk.sites, s)
	return len(c.chunk.sites) - 1
}

// describe returns how errors name an expression.
func (c *compiler) describe(e expression) operand {
	switch e := e.(type) {
	case *localExpr:
		return operand{"local", e.v.name}
	case *capturedExpr:
		return operand{"upvalue", e.name}
	case *globalExpr:
		return operand{"global", e.name.s}
	case *indexExpr:
		if k, ok := e.key.(*constantExpr); ok && k.v.isString() {
			return operand{"field", k.v.string()}
		}
		return operand{"field", "?"}
	case *parenExpr:
		return c.describe(e.e)
	}
	return operand{}
}

// closure makes a function of Lua whose creator has the registers r.
func (m *Machine) closure(p *proto, r *registers) *Function {
	f := m.mem.functions.one(&m.mem)
	f.kind, f.proto = kindFunction, p
	if len(p.captures) > 0 {
		f.captured = m.mem.captures.take(&m.mem, len(p.captures))
		for i, c := range p.captures {
			if c.outer >= 0 {
				f.captured[i] = r[0].function().captured[c.outer]
			} else {
				f.captured[i] = r[c.register].box()
			}
		}
	}
	return f
}

func (m *Machine) newBox(v Value) Value {
	b := m.mem.boxes.one(&m.mem)
	b.v = v
	return b.value()
}
