package lua

import (
	"maps"
	"slices"
)

// library is what the functions of the library keep in the machine.
type library struct {
	nextFunction Value // the iterator of pairs
	ipairsStep   Value // the iterator of ipairs
	random       uint64
	resp3        bool // after redis.setresp(3)
	json         jsonOptions
	arguments    [][]byte // of redis.call
	loadGlobals  *Table   // what a library of functions sees while it loads
	registry     Registry // of the library that loads
}

type functions map[string]native

// openLibraries makes the global variables.
func (m *Machine) openLibraries() {
	m.globals = m.newTable(0, 64)
	m.register(m.globals, baseFunctions)
	m.setGlobal("_G", m.globals.value())
	m.setGlobal("_VERSION", constant("Lua 5.1").value())
	m.nextFunction = m.globals.getText(constant("next"))
	m.ipairsStep = m.newNative(ipairsStep)

	m.strings = m.newTable(0, 1)
	t := m.openTable("string", stringFunctions)
	t.setText(constant("gfind"), t.getText(constant("gmatch"))) // the old name
	m.strings.setText(m.names.index, t.value())
	m.openTable("table", tableFunctions)
	m.openTable("coroutine", coroutineFunctions)
	m.openTable("os", functions{"clock": osClock})
	m.openTable("bit", bitFunctions)
	m.openTable("struct", structFunctions)
	m.openMath()
	m.openJSON()
	m.openMessagePack()
	m.openRedis()

	if !m.limits.WritableGlobals {
		m.protectGlobals()
	}
}

// protectGlobals makes all tables of the library read-only, and unknown globals an error.
func (m *Machine) protectGlobals() {
	meta := m.newTable(0, 1)
	meta.setText(m.names.index, m.newNative(func(m *Machine, args []Value) Value {
		name := "?"
		if v := argument(args, 1); v.isString() || v.isNumber() {
			name = m.stringArgument(args, 1)
		}
		m.throwText("Script attempted to access nonexistent global variable '%s'", name)
		return none
	}))
	m.globals.meta = meta
	for _, e := range m.globals.entries {
		if t := e.value.table(); t != nil {
			t.readonly = true
		}
	}
	meta.readonly, m.strings.readonly = true, true
}

func (m *Machine) setGlobal(name string, v Value) { m.globals.setText(constant(name), v) }

func (m *Machine) newNative(f native) Value {
	fn := m.mem.functions.one(&m.mem)
	fn.kind, fn.native = kindFunction, f
	return fn.value()
}

// register adds functions in the order of their names, so that all machines are equal.
func (m *Machine) register(t *Table, list functions) {
	for _, name := range slices.Sorted(maps.Keys(list)) {
		t.setText(constant(name), m.newNative(list[name]))
	}
}

func (m *Machine) openTable(name string, list functions) *Table {
	t := m.newTable(0, len(list))
	m.register(t, list)
	m.setGlobal(name, t.value())
	return t
}
