package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

var baseFunctions functions

func init() {
	baseFunctions = functions{
		"assert": baseAssert, "collectgarbage": collectGarbage, "error": baseError,
		"gcinfo":       func(m *Machine, _ []Value) Value { return number(math.Floor(m.mem.kilobytes())) },
		"getmetatable": getMetatable, "ipairs": ipairs, "load": load, "loadstring": loadString,
		"next": baseNext, "pairs": pairs, "pcall": pcall, "rawequal": rawEqual, "rawget": rawGet,
		"rawset": rawSet, "select": baseSelect, "setmetatable": setMetatable, "tonumber": toNumberFunction,
		"tostring": func(m *Machine, args []Value) Value { return m.toString(m.anyArgument(args, 0)) },
		"type": func(m *Machine, args []Value) Value {
			return m.share(m.anyArgument(args, 0).kind().String())
		},
		"unpack": unpack, "xpcall": xpcall,
	}
}

func baseAssert(m *Machine, args []Value) Value {
	if m.anyArgument(args, 0).isFalse() {
		message := "assertion failed!"
		if !argument(args, 1).isNil() {
			message = m.stringArgument(args, 1)
		}
		m.throwText("%s", message)
	}
	return m.returns(args...)
}

func collectGarbage(m *Machine, args []Value) Value {
	option := "collect"
	if !argument(args, 0).isNil() {
		option = m.stringArgument(args, 0)
	}
	switch option {
	case "count":
		return number(m.mem.kilobytes())
	case "collect", "stop", "restart", "setpause", "setstepmul":
		return number(0) // Go collects by itself
	case "step":
		return boolean(true)
	}
	m.throwArgument(0, "invalid option '%s'", option)
	return none
}

func baseError(m *Machine, args []Value) Value {
	v, level := argument(args, 0), m.intOr(args, 1, 1)
	if (v.isString() || v.isNumber()) && level > 0 {
		v = m.join([]Value{m.newString(m.where(level)), v})
	}
	m.throw(v)
	return none
}

func getMetatable(m *Machine, args []Value) Value {
	meta := m.metatable(m.anyArgument(args, 0))
	if meta == nil {
		return Value{}
	}
	if v := meta.getText(m.names.metatable); !v.isNil() {
		return v
	}
	return meta.value()
}

func setMetatable(m *Machine, args []Value) Value {
	t, meta := m.tableArgument(args, 0), argument(args, 1)
	if len(args) < 2 || !meta.isNil() && meta.table() == nil {
		m.throwArgument(1, "nil or table expected")
	}
	if t.meta != nil && !t.meta.getText(m.names.metatable).isNil() {
		m.throwText("cannot change a protected metatable")
	}
	if t.readonly {
		m.throwText("Attempt to modify a readonly table")
	}
	t.meta = meta.table()
	return args[0]
}

func ipairs(m *Machine, args []Value) Value {
	t := m.tableArgument(args, 0)
	return m.returns(m.ipairsStep, t.value(), number(0))
}

func ipairsStep(m *Machine, args []Value) Value {
	i := m.intArgument(args, 1) + 1
	if v := m.tableArgument(args, 0).getIndex(i); !v.isNil() {
		return m.returns(number(float64(i)), v)
	}
	return none
}

func pairs(m *Machine, args []Value) Value {
	t := m.tableArgument(args, 0)
	return m.returns(m.nextFunction, t.value(), Value{})
}

func baseNext(m *Machine, args []Value) Value {
	t := m.tableArgument(args, 0)
	place := t.placeAfter(argument(args, 1))
	if place < 0 {
		m.throwPlain("invalid key to 'next'")
	}
	key, value, _ := t.step(place)
	if key.isNil() {
		return Value{}
	}
	return m.returns(key, value)
}

func load(m *Machine, args []Value) Value {
	f := m.functionArgument(args, 0)
	source := m.newBuffer(0)
	for {
		piece := m.call1(f)
		if piece.isNil() || piece.isString() && piece.string() == "" {
			break
		}
		if !piece.isString() {
			return m.returns(Value{}, m.share("reader function must return a string"))
		}
		source.addString(piece.string())
	}
	name := "=(load)"
	if !argument(args, 1).isNil() {
		name = m.stringArgument(args, 1)
	}
	return m.compileIn(source.text().string(), name)
}

func loadString(m *Machine, args []Value) Value {
	source := m.stringArgument(args, 0)
	name := source
	if !argument(args, 1).isNil() {
		name = m.stringArgument(args, 1)
	}
	return m.compileIn(source, name)
}

// compileCounted compiles text inside a run. The chunk counts as memory of the run.
func (m *Machine) compileCounted(name, source string) (*Chunk, error) {
	size := CompiledBytes(len(source))
	m.mem.count(size)
	// The run's memory is used again after it, but the chunk has parts of its source.
	c, err := m.CompileWithPauses(name, strings.Clone(source), m.tick)
	if err == nil {
		c.sizeBytes = size
	}
	return c, err
}

// compileIn returns what load and loadstring return.
func (m *Machine) compileIn(source, name string) Value {
	name = shortened(name)
	m.mem.count(len(name))
	c, err := m.compileCounted(chunkName(name), source)
	if err != nil {
		return m.returns(Value{}, m.newString(err.Error()))
	}
	c.source = strings.Clone(name)
	return m.closure(c.main, nil).value()
}

// chunkName returns how errors call a chunk: "=name" and "@name" are names, and anything else is
// the source itself.
func chunkName(name string) string {
	const most = 80
	if name != "" && (name[0] == '=' || name[0] == '@') {
		return strings.Clone(name[1:min(len(name), most)])
	}
	line := name
	for i := range len(name) {
		if name[i] == '\n' || name[i] == '\r' {
			line = name[:i]
			break
		}
	}
	if room := most - len(` [string "..."] `) - 1; len(line) > room || len(line) < len(name) {
		return fmt.Sprintf(`[string "%s..."]`, line[:min(len(line), room)])
	}
	return fmt.Sprintf(`[string "%s"]`, line)
}

// pcall returns the text of an error that is a table with err, as Redis does.
func pcall(m *Machine, args []Value) Value {
	v, ok := m.protect(func() Value { return m.call(argument(args, 0), args[min(1, len(args)):]...) })
	if !ok {
		if t := v.table(); t != nil {
			if text := t.getText(m.names.err); text.isString() {
				v = text
			}
		}
		return m.returns(boolean(false), v)
	}
	return m.returnsAfter(boolean(true), m.all(v))
}

// returnsAfter returns first and then rest, which may be the results of a call.
func (m *Machine) returnsAfter(first Value, rest []Value) Value {
	m.results = append(rest, Value{})
	copy(m.results[1:], m.results)
	m.results[0] = first
	return many(len(m.results))
}

func xpcall(m *Machine, args []Value) Value {
	if len(args) < 2 {
		m.throwArgument(1, "value expected")
	}
	f, handler := args[0], args[1]
	v, ok := m.protect(func() Value { return m.call(f) })
	if ok {
		return m.returnsAfter(boolean(true), m.all(v))
	}
	message, ok := m.protect(func() Value { return m.call1(handler, v) })
	if !ok {
		message = m.share("error in error handling")
	}
	return m.returns(boolean(false), message)
}

func rawEqual(m *Machine, args []Value) Value {
	return boolean(m.equal(m.anyArgument(args, 0), m.anyArgument(args, 1)))
}

func rawGet(m *Machine, args []Value) Value {
	return m.tableArgument(args, 0).get(m.anyArgument(args, 1))
}

func rawSet(m *Machine, args []Value) Value {
	t := m.tableArgument(args, 0)
	m.rawSet(t, m.anyArgument(args, 1), m.anyArgument(args, 2))
	return args[0]
}

func baseSelect(m *Machine, args []Value) Value {
	if v := argument(args, 0); v.isString() && v.string() == "#" {
		return number(float64(len(args) - 1))
	}
	i := m.intArgument(args, 0)
	if i < 0 {
		i = len(args) + i
	}
	if i <= 0 {
		m.throwArgument(0, "index out of range")
	}
	return m.returns(args[min(i, len(args)):]...)
}

func toNumberFunction(m *Machine, args []Value) Value {
	base := m.intOr(args, 1, 10)
	f, ok := 0.0, false
	if base == 10 {
		f, ok = m.toNumber(m.anyArgument(args, 0))
	} else {
		s := m.stringArgument(args, 0)
		if base < 2 || base > 36 {
			m.throwArgument(1, "base out of range")
		}
		m.work(len(s) / valuesPerStep)
		f, ok = parseBase(s, base)
	}
	if !ok {
		return Value{}
	}
	return number(f)
}

// toString is the function tostring.
func (m *Machine) toString(v Value) Value {
	if handler := m.metamethod(v, m.names.tostring); !handler.isNil() {
		return m.call1(handler, v)
	}
	switch v.kind() {
	case kindString:
		return v
	case kindNumber:
		return m.join([]Value{v})
	case kindNil:
		return m.share("nil")
	case kindUserdata:
		return m.share("userdata: (nil)") // cjson.null
	case kindBoolean:
		return m.share(strconv.FormatBool(!v.isFalse()))
	}
	return m.newString(fmt.Sprintf("%s: %#x", v.kind(), v.address()))
}

// mostResults is how many values a function of the library may return.
const mostResults = 8000

func unpack(m *Machine, args []Value) Value {
	t := m.tableArgument(args, 0)
	first := m.intOr(args, 1, 1)
	last := m.intOr(args, 2, t.length())
	if first > last {
		return none
	}
	if n := last - first + 1; n <= 0 || n >= mostResults {
		m.throwText("too many results to unpack")
	}
	m.work((last - first) / valuesPerStep)
	m.results = m.results[:0]
	for i := first; i <= last; i++ {
		m.results = append(m.results, t.getIndex(i))
	}
	return many(len(m.results))
}
