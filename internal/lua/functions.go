package lua

import (
	"slices"
	"strings"
)

// FlagNames are the flags that a script or a function can have.
var FlagNames = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Flags has one bit for each of FlagNames.
type Flags uint8

// FlagNamed returns 0 if there is no such flag.
func FlagNamed(name string) Flags {
	if i := slices.Index(FlagNames[:], name); i >= 0 {
		return 1 << i
	}
	return 0
}

// Names returns the names of the flags that are set.
func (f Flags) Names() (names []string) {
	for i, name := range FlagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Registered is a function that a library has passed to redis.register_function.
type Registered struct {
	Name        string
	Description *string // nil if it has none
	Flags       Flags
	Chunk       *Chunk // to run it
	callback    Value
}

// Registry has the functions of a library, by their names in lower case.
type Registry map[string]*Registered

// ErrName is the error for a name that a library or a function cannot have.
var ErrName = &Error{Text: "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"}

// IsName reports whether a library or a function can have this name.
func IsName(s string) bool {
	return s != "" && strings.TrimLeft(s, "_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// NewForLibraries returns a machine for libraries of functions. What a run creates lives as long as
// a function can reach it, except for coroutines. Measure limits that memory.
func NewForLibraries(host Host, limits Limits) *Machine {
	m := New(host, limits)
	m.mem.lasting = true
	all := m.globals.getText(constant("redis")).table()
	for _, onlyOfScripts := range []string{"replicate_commands", "breakpoint", "debug"} {
		all.setText(constant(onlyOfScripts), Value{})
	}
	// A library sees no data, time or random numbers while it loads. So it has the same functions on
	// each node and after each start.
	few := m.newTable(0, 8)
	for name := range strings.FieldsSeq("log LOG_DEBUG LOG_VERBOSE LOG_NOTICE LOG_WARNING REDIS_VERSION REDIS_VERSION_NUM") {
		few.setText(constant(name), all.getText(constant(name)))
	}
	m.register(few, functions{"register_function": registerFunction})
	m.loadGlobals = m.newTable(0, 2)
	m.loadGlobals.setText(constant("redis"), few.value())
	m.loadGlobals.setText(constant("server"), few.value())
	for _, t := range []*Table{few, m.loadGlobals} {
		t.meta, t.readonly = m.globals.meta, true
	}
	return m
}

// Load compiles a library and runs it, which adds its functions to into. The
// errors are those of Run.
func (m *Machine) Load(source string, into Registry) error {
	return m.Run(&Chunk{task: func() Value {
		c, err := m.compileCounted("user_function", source)
		if err != nil {
			m.job.err = err
			return Value{}
		}
		defer func(all *Table) { m.globals, m.registry = all, nil }(m.globals)
		m.globals, m.registry = m.loadGlobals, into
		m.call(m.closure(c.main, nil).value())
		return Value{}
	}}, nil, nil, nil)
}

// Registers reports whether the text of a library runs, after Load has compiled it.
func (m *Machine) Registers() bool { return m.registry != nil }

// require throws an error unless ok is true.
func (m *Machine) require(ok bool, text string) {
	if !ok {
		m.fail("ERR "+text, true)
	}
}

// requireString returns a string or a number as a string that shares no memory.
func (m *Machine) requireString(v Value, text string) string {
	m.require(v.isString() || v.isNumber(), text)
	return m.newString(m.toString(v).string()).string()
}

func registerFunction(m *Machine, args []Value) Value {
	m.require(m.Registers(), "redis.register_function can only be called on FUNCTION LOAD command")
	m.require(len(args) == 1 || len(args) == 2, "wrong number of arguments to redis.register_function")
	f := &Registered{}
	if len(args) == 1 {
		m.namedArguments(f, args[0].table())
	} else {
		f.callback = args[1]
		f.Name = m.requireString(args[0], "first argument to redis.register_function must be a string")
		m.require(f.callback.function() != nil, "second argument to redis.register_function must be a function")
	}
	if !IsName(f.Name) {
		m.fail(ErrName.Text, true)
	}
	m.mem.count(f.sizeBytes())
	key := strings.ToLower(f.Name)
	m.require(m.registry[key] == nil, "Function already exists in the library")
	f.Chunk = &Chunk{task: func() Value { return m.call1(f.callback, m.listTable(m.job.keys), m.listTable(m.job.argv)) }}
	m.registry[key] = f
	return none
}

// namedArguments reads the table of redis.register_function{…}.
func (m *Machine) namedArguments(f *Registered, t *Table) {
	m.require(t != nil, "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	named := false
	for key, v, at := t.step(0); !key.isNil(); key, v, at = t.step(at) {
		switch strings.ToLower(m.requireString(key, "named argument key given to redis.register_function is not a string")) {
		case "function_name":
			f.Name, named = m.requireString(v, "function_name argument given to redis.register_function must be a string"), true
		case "description":
			text := m.requireString(v, "description argument given to redis.register_function must be a string")
			f.Description = &text
		case "callback":
			m.require(v.function() != nil, "callback argument given to redis.register_function must be a function")
			f.callback = v
		case "flags":
			f.Flags = m.flagsIn(v.table())
		default:
			m.fail("ERR unknown argument given to redis.register_function", true)
		}
		m.work(1)
	}
	m.require(named, "redis.register_function must get a function name argument")
	m.require(!f.callback.isNil(), "redis.register_function must get a callback argument")
}

func (m *Machine) flagsIn(t *Table) (all Flags) {
	m.require(t != nil, "flags argument to redis.register_function must be a table representing function flags")
	const unknown = "unknown flag given"
	for i := 1; !t.getIndex(i).isNil(); i++ {
		flag := FlagNamed(strings.ToLower(m.requireString(t.getIndex(i), unknown)))
		m.require(flag != 0, unknown)
		all |= flag
		m.work(1)
	}
	return all
}

// sizeBytes is about what f takes without its callback, here and in the tables of the host.
func (f *Registered) sizeBytes() int {
	size := 512 + 2*len(f.Name)
	if f.Description != nil {
		size += len(*f.Description)
	}
	return size
}
