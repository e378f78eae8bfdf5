package lua

var coroutineFunctions functions

func init() {
	coroutineFunctions = functions{
		"create": func(m *Machine, args []Value) Value {
			return m.newThread(m.bodyArgument(args)).value()
		},
		"resume": func(m *Machine, args []Value) Value {
			vs, ok := m.resume(m.threadArgument(args), args[1:])
			return m.returnsAfter(boolean(ok), vs)
		},
		"yield":   func(m *Machine, args []Value) Value { return m.yieldValues(args) },
		"status":  func(m *Machine, args []Value) Value { return m.share(statusNames[m.threadArgument(args).status]) },
		"running": coroutineRunning,
		"wrap":    coroutineWrap,
	}
}

func (m *Machine) bodyArgument(args []Value) Value {
	if f := argument(args, 0).function(); f == nil || f.proto == nil {
		m.throwArgument(0, "Lua function expected")
	}
	return args[0]
}

func (m *Machine) threadArgument(args []Value) *thread {
	v := argument(args, 0)
	if v.kind() != kindThread {
		m.throwArgument(0, "coroutine expected")
	}
	return v.thread()
}

func coroutineRunning(m *Machine, _ []Value) Value {
	if m.current == m.main {
		return Value{}
	}
	return m.current.value()
}

func coroutineWrap(m *Machine, args []Value) Value {
	t := m.newThread(m.bodyArgument(args))
	return m.newHolder(func(m *Machine, args []Value) Value {
		vs, ok := m.resume(t, args)
		if !ok {
			v := vs[0]
			if v.isString() {
				v = m.join([]Value{m.newString(m.where(1)), v})
			}
			m.throw(v)
		}
		return many(len(vs))
	}, t.value())
}
