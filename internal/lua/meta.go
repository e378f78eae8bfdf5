package lua

// names are the strings that the machine looks up itself.
type names struct {
	index, newindex, call, eq, lt, le, concat, unm *text
	add, sub, mul, div, mod, pow                   *text
	metatable, tostring, n, keys, argv             *text
	err, ok, double, mapping, set, bigNumber       *text
	verbatim, format, string                       *text
}

func newNames() names {
	return names{
		index: constant("__index"), newindex: constant("__newindex"), call: constant("__call"),
		eq: constant("__eq"), lt: constant("__lt"), le: constant("__le"),
		concat: constant("__concat"), unm: constant("__unm"),
		add: constant("__add"), sub: constant("__sub"), mul: constant("__mul"),
		div: constant("__div"), mod: constant("__mod"), pow: constant("__pow"),
		metatable: constant("__metatable"), tostring: constant("__tostring"), n: constant("n"),
		keys: constant("KEYS"), argv: constant("ARGV"),
		err: constant("err"), ok: constant("ok"), double: constant("double"), mapping: constant("map"),
		set: constant("set"), bigNumber: constant("big_number"),
		verbatim: constant("verbatim_string"), format: constant("format"), string: constant("string"),
	}
}

// mostIndirect bounds chains of __index and __newindex.
const mostIndirect = 100

func (m *Machine) metatable(v Value) *Table {
	if t := v.table(); t != nil {
		return t.meta
	}
	if v.isString() {
		return m.strings
	}
	return nil
}

func (m *Machine) metamethod(v Value, event *text) Value {
	if meta := m.metatable(v); meta != nil {
		return meta.getText(event)
	}
	return Value{}
}

// index is the expression o[key].
func (m *Machine) index(o, key Value) Value {
	for i := range mostIndirect {
		m.steps--
		t := o.table()
		if t != nil {
			if v := t.get(key); !v.isNil() || t.meta == nil {
				return v
			}
		}
		handler := m.metamethod(o, m.names.index)
		switch {
		case handler.function() != nil:
			return m.handle(handler, o, key)
		case handler.isNil() && t != nil:
			return Value{}
		case handler.isNil():
			m.throwOperand("index", o, i) // only the first object has a name
		}
		o = handler
	}
	m.throwOperation("loop in gettable")
	return Value{}
}

// setIndex is the statement o[key] = v.
func (m *Machine) setIndex(o, key, v Value) {
	for i := range mostIndirect {
		m.steps--
		t := o.table()
		if t != nil && (t.meta == nil || !t.get(key).isNil()) {
			m.rawSet(t, key, v)
			return
		}
		handler := m.metamethod(o, m.names.newindex)
		switch {
		case handler.function() != nil:
			m.handle(handler, o, key, v)
			return
		case handler.isNil() && t != nil:
			m.rawSet(t, key, v)
			return
		case handler.isNil():
			m.throwOperand("index", o, i)
		}
		o = handler
	}
	m.throwOperation("loop in settable")
}

// rawSet is an assignment without metamethods.
func (m *Machine) rawSet(t *Table, key, v Value) {
	if t.readonly {
		m.throwOperation("Attempt to modify a readonly table")
	}
	m.checkKey(key)
	t.set(key, v)
}

// equal compares without metamethods.
func (m *Machine) equal(a, b Value) bool {
	if a.p != b.p && a.isString() && b.isString() {
		m.workOn(a.string())
	}
	return equal(a, b)
}

// same is the operator ==.
func (m *Machine) same(a, b Value) bool {
	if m.equal(a, b) {
		return true
	}
	x, y := a.table(), b.table()
	if x == nil || y == nil || x.meta == nil || y.meta == nil {
		return false
	}
	handler := x.meta.getText(m.names.eq)
	if handler.isNil() || !equal(handler, y.meta.getText(m.names.eq)) {
		return false
	}
	return !m.handle(handler, a, b).isFalse()
}

// less is the operator <.
func (m *Machine) less(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.number() < b.number()
	}
	if a.isString() && b.isString() {
		m.workOn(a.string())
		return a.string() < b.string()
	}
	if handler := m.comparison(a, b, m.names.lt); !handler.isNil() {
		return !m.handle(handler, a, b).isFalse()
	}
	m.throwOrder(a, b)
	return false
}

// atMost is the operator <=.
func (m *Machine) atMost(a, b Value) bool {
	if a.isNumber() && b.isNumber() {
		return a.number() <= b.number()
	}
	if a.isString() && b.isString() {
		m.workOn(a.string())
		return a.string() <= b.string()
	}
	if handler := m.comparison(a, b, m.names.le); !handler.isNil() {
		return !m.handle(handler, a, b).isFalse()
	}
	if handler := m.comparison(a, b, m.names.lt); !handler.isNil() {
		return m.handle(handler, b, a).isFalse()
	}
	m.throwOrder(a, b)
	return false
}

// comparison returns the metamethod that two values of the same kind share.
func (m *Machine) comparison(a, b Value, event *text) Value {
	if a.kind() != b.kind() {
		return Value{}
	}
	if handler := m.metamethod(a, event); equal(handler, m.metamethod(b, event)) {
		return handler
	}
	return Value{}
}

func (m *Machine) throwOrder(a, b Value) {
	if a.kind() == b.kind() {
		m.throwOperation("attempt to compare two %s values", a.kind())
	}
	m.throwOperation("attempt to compare %s with %s", a.kind(), b.kind())
}

// length is the operator #.
func (m *Machine) length(v Value) Value {
	if t := v.table(); t != nil {
		return number(float64(t.length()))
	}
	if !v.isString() {
		m.throwOperand("get length of", v, 0)
	}
	return number(float64(len(v.string())))
}
