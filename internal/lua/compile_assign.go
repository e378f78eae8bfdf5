package lua

import "slices"

// store puts a value somewhere.
type store func(r *registers, v Value)

func (c *compiler) assign(s *assignStatement) node {
	if len(s.targets) == 1 && len(s.values) == 1 {
		return c.assignOne(s.targets[0], s.values[0], s.line)
	}
	outside := c.free
	defer func() { c.free = outside }()
	// Lua evaluates all expressions before it assigns.
	var steps []node
	var stores []store
	for _, t := range s.targets {
		prepare, set := c.target(t, s.line)
		if prepare != nil {
			steps = append(steps, prepare)
		}
		stores = append(stores, set)
	}
	first := c.free
	steps = append(steps, c.spread(s.values, len(s.targets)))
	evaluate := sequence(steps)
	return func(r *registers) Value {
		evaluate(r)
		for i, store := range slices.Backward(stores) {
			store(r, r[uint8(first+i)])
		}
		return next
	}
}

func (c *compiler) assignOne(target, value expression, line int) node {
	if v, ok := target.(*localExpr); ok && !v.v.captured {
		return setRegister(int(v.v.register), c.expression(value))
	}
	outside := c.free
	defer func() { c.free = outside }()
	if t, ok := target.(*indexExpr); ok {
		return c.assignField(t, value)
	}
	_, set := c.target(target, line)
	get := c.expression(value)
	return func(r *registers) Value {
		set(r, get(r))
		return next
	}
}

// assignField compiles t[k] = v.
func (c *compiler) assignField(e *indexExpr, value expression) node {
	m, at := c.m, c.site(e.line, e.object)
	object, key, in := c.input(e.object), c.input(e.key), c.input(value)
	return func(r *registers) Value {
		o, k := object.get(r), key.get(r)
		v := in.get(r)
		if t := o.table(); t != nil && t.meta == nil && !t.readonly {
			if i := position(k); i >= 0 {
				if !t.setPosition(i, v) {
					m.atSite(r, at)
					m.steps--
					t.setEntry(k, v)
				}
				return next
			}
			if k.isString() {
				t.setText(k.text(), v)
				return next
			}
		}
		m.atSite(r, at)
		m.setIndex(o, k, v)
		return next
	}
}

// target compiles what is left of =. prepare evaluates object and key, if there are any.
func (c *compiler) target(e expression, line int) (prepare node, set store) {
	m := c.m
	switch e := e.(type) {
	case *localExpr:
		i := e.v.register
		if e.v.captured {
			return nil, func(r *registers, v Value) { r[i].box().v = v }
		}
		return nil, func(r *registers, v Value) { r[i] = v }
	case *capturedExpr:
		i := e.i
		return nil, func(r *registers, v Value) { r[0].function().captured[i].v = v }
	case *globalExpr:
		name, at := e.name.value(), c.site(line)
		return nil, func(r *registers, v Value) {
			m.atSite(r, at)
			m.setIndex(m.globals.value(), name, v)
		}
	}
	i := e.(*indexExpr)
	at := c.site(i.line, i.object)
	object, key := uint8(c.take(1)), uint8(c.take(1))
	prepare = sequence([]node{
		setRegister(int(object), c.expression(i.object)),
		setRegister(int(key), c.expression(i.key)),
	})
	return prepare, func(r *registers, v Value) {
		m.atSite(r, at)
		m.setIndex(r[object], r[key], v)
	}
}
