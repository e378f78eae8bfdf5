package lua

// hasMany reports whether an expression can have none or several values.
func hasMany(e expression) bool {
	switch e.(type) {
	case *callExpr, *dotsExpr:
		return true
	}
	return false
}

// many compiles an expression with all its values.
func (c *compiler) many(e expression) node {
	switch e := e.(type) {
	case *callExpr:
		return c.call(e)
	case *dotsExpr:
		m, dots := c.m, c.dotsRegister()
		return func(r *registers) Value {
			m.checkResults(len(r[dots].list()))
			return m.returns(r[dots].list()...)
		}
	}
	return c.expression(e)
}

// mostValues limits a list of arguments or results, which is copied at once and not counted as memory.
const mostValues = 32_000

// checkResults counts the steps for a list of n values.
func (m *Machine) checkResults(n int) {
	if n > mostValues {
		m.throwText("stack overflow")
	}
	m.work(n / valuesPerStep)
}

// list compiles expressions of which the last can have many values. They are valid until the
// next call.
func (c *compiler) list(values []expression) func(r *registers) []Value {
	outside := c.free
	n := len(values) - 1
	first := c.free
	fixed := c.spread(values[:n], n)
	last := c.many(values[n])
	c.free = outside
	m := c.m
	return func(r *registers) []Value {
		fixed(r)
		rest := m.all(last(r))
		m.checkResults(len(rest) + n)
		m.results = append(rest, r[first:first+n]...)
		copy(m.results[n:], m.results[:len(rest)])
		copy(m.results, r[first:first+n])
		return m.results
	}
}

// callSite is what the compiler knows about a call.
type callSite struct {
	f    node // puts the function into register at, and the object of a method into the first argument
	at   int
	args []node // put the arguments into their registers
	n    int    // number of arguments in registers
	rest node   // further arguments, or nil
	site int
}

func (c *compiler) callSite(e *callExpr) callSite {
	s := callSite{at: c.take(firstParameter)}
	args := e.args
	if e.method != nil {
		s.f, s.site = c.method(e, s.at)
		s.n = 1
	} else {
		s.f, s.site = setRegister(s.at, c.expression(e.f)), c.site(e.line, e.f)
	}
	for i, a := range args {
		if i == len(args)-1 && hasMany(a) {
			s.rest = c.many(a)
			break
		}
		value := c.expression(a)
		s.args = append(s.args, setRegister(c.take(1), value))
		s.n++
	}
	c.take(1) // for the metamethod __call
	c.free = s.at
	return s
}

// method compiles the lookup of o:name, and takes the register of the first argument.
func (c *compiler) method(e *callExpr, at int) (f node, site int) {
	object := c.expression(e.f)
	self := uint8(c.take(1))
	reg, name := uint8(at), e.method
	m, indexSite := c.m, c.site(e.line, e.f)
	site = c.site(e.line)
	c.chunk.sites[site].operands = []operand{{"method", name.s}}
	return func(r *registers) Value {
		o := object(r)
		r[self] = o
		if t := o.table(); t != nil {
			if v := t.getText(name); !v.isNil() {
				r[reg] = v
				return next
			}
		}
		m.atSite(r, indexSite)
		r[reg] = m.index(o, name.value())
		return next
	}, site
}

// call compiles a call with all its results.
func (c *compiler) call(e *callExpr) node {
	c.enter()
	defer c.leave()
	if f := c.fold(e.f).function(); f != nil && f.proto == nil && e.method == nil {
		return c.callNative(f.native, e)
	}
	s := c.callSite(e)
	m, f, args, site, n := c.m, s.f, s.args, s.site, s.n
	at, caller := s.at, uint8(s.at+callerRegister)
	if s.rest != nil {
		return func(r *registers) Value {
			f(r)
			for _, a := range args {
				a(r)
			}
			rest := m.all(s.rest(r))
			r[0].n = uint64(site)
			return m.callFrom(r.value(), r[uint8(at)], r[at+firstParameter:at+firstParameter+n], rest)
		}
	}
	if len(args) == 1 {
		a := args[0]
		return func(r *registers) Value {
			f(r)
			a(r)
			r[caller] = r.value()
			r[0].n = uint64(site)
			return m.enter(r.at(at), n)
		}
	}
	return func(r *registers) Value {
		f(r)
		for _, a := range args {
			a(r)
		}
		r[caller] = r.value()
		r[0].n = uint64(site)
		return m.enter(r.at(at), n)
	}
}

// callNative compiles the call of a function of the library that is known now.
func (c *compiler) callNative(f native, e *callExpr) node {
	outside := c.free
	m, site := c.m, c.site(e.line, e.f)
	if n := len(e.args); n > 0 && hasMany(e.args[n-1]) {
		list := c.list(e.args)
		return func(r *registers) Value {
			args := m.keep(list(r))
			m.atSite(r, site)
			m.native = true
			return f(m, args)
		}
	}
	first, n := c.free, len(e.args)
	var args []node
	for _, a := range e.args {
		value := c.expression(a)
		args = append(args, setRegister(c.take(1), value))
	}
	c.free = outside
	if n == 1 {
		a := args[0]
		return func(r *registers) Value {
			a(r)
			m.atSite(r, site)
			m.native = true
			return f(m, r[first:first+1])
		}
	}
	return func(r *registers) Value {
		for _, a := range args {
			a(r)
		}
		m.atSite(r, site)
		m.native = true
		return f(m, r[first:first+n])
	}
}

// tail compiles "return f(…)". The function that is called gets the frame of this one, so tail
// calls can go on without end.
func (c *compiler) tail(e *callExpr) node {
	c.enter()
	defer c.leave()
	if f := c.fold(e.f).function(); f != nil && f.proto == nil && e.method == nil {
		return c.callNative(f.native, e)
	}
	s := c.callSite(e)
	m, at := c.m, s.at
	return func(r *registers) Value {
		s.f(r)
		for _, a := range s.args {
			a(r)
		}
		var rest []Value
		if s.rest != nil {
			rest = m.all(s.rest(r))
		}
		r[0].n = uint64(s.site)
		f, fixed := r[uint8(at)], r[at+firstParameter:at+firstParameter+s.n]
		if callee := f.function(); callee == nil || callee.proto == nil {
			return m.callFrom(r.value(), f, fixed, rest)
		}
		m.tail = f
		m.results = append(rest, fixed...)
		copy(m.results[len(fixed):], m.results[:len(rest)])
		copy(m.results, fixed)
		return tailCall(len(m.results))
	}
}
