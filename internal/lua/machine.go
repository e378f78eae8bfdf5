package lua

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
)

// Host is what a machine needs of the server.
type Host interface {
	// Call runs a command and returns its reply in RESP2, or in RESP3 after redis.setresp(3).
	// The reply is valid until the next call, args until Call returns.
	Call(args [][]byte, resp3 bool) []byte
	// Tick is called about every 1,000 steps.
	Tick() Verdict
	// Suspend lets others have their turn. It is always called in the goroutine that called Run.
	Suspend()
	// Allows tells whether the client may run a command, and whether the command exists.
	Allows(args [][]byte) (allowed, known bool)
	// Log is redis.log, with a level from 0 (debug) to 3 (warning).
	Log(level int, message string)
	// AppendDouble writes a number that is not an integer, as an argument of a command. It needs at most 32 bytes.
	AppendDouble(b []byte, f float64) []byte
	// Seconds is os.clock.
	Seconds() float64
}

// Verdict says what happens to a run.
type Verdict int

const (
	GoOn  Verdict = iota
	Yield         // the machine calls Suspend
	Kill          // the run ends with ErrKilled
)

// Limits bound one run.
type Limits struct {
	MemoryBytes int
	// Depth is how deep calls may nest. A call costs one unit for each level that the
	// expressions of the function nest, which is about 200 bytes of Go's stack.
	Depth int
	// WritableGlobals lets scripts create global variables, for Lua's own tests.
	WritableGlobals bool
	// RedisVersion is what scripts see in redis.REDIS_VERSION.
	RedisVersion redisversion.Version
}

// DefaultLimits are for scripts of clients.
var DefaultLimits = Limits{MemoryBytes: 256 << 20, Depth: 160_000}

// ErrKilled is what the *Error of a run wraps if the host has killed it.
var ErrKilled = errors.New("script killed")

const stepsPerTick = 1000

const (
	keptDepth = 4000 // the stack of a deeper run counts as garbage
	unitBytes = 256  // of stacks, for one unit of Limits.Depth
)

// Machine runs scripts, one at a time. It shares nothing with other machines and needs no locks.
type Machine struct {
	host   Host
	limits Limits
	mem    memory
	stack
	spare   []Value // a segment for frames that do not fit into the current one
	room    int     // what the current coroutine may use of Limits.Depth
	deepest int     // the greatest depth that a tick has seen in this run
	steps   int     // until the next Tick
	results []Value // of a function that returned many
	tail    Value   // the function of a tail call

	thrown   Value // the error that is on its way to a pcall
	thrownAt place // where it was thrown
	throwing bool

	main     *thread   // runs the scripts
	current  *thread   // the coroutine that runs
	threads  []*thread // coroutines that have not ended
	stopping bool      // they are being ended

	names   names
	globals *Table
	strings *Table // the metatable of all strings

	job job
	library
}

// job is one execution of a script.
type job struct {
	chunk      *Chunk
	keys, argv [][]byte
	out        Reply
	err        error
}

// New returns a machine.
func New(host Host, limits Limits) *Machine {
	m := &Machine{host: host, limits: limits, steps: math.MaxInt, room: limits.Depth}
	// The library outlives all runs, so it may not lie in the chunks.
	m.mem = memory{machine: m, limitBytes: limits.MemoryBytes, isLarge: true, nextHoldBytes: math.MaxInt}
	m.names = newNames()
	m.openLibraries()
	m.mem.reset()
	m.steps = stepsPerTick
	m.startRandom()
	m.main = &thread{kind: kindThread, status: running}
	m.current = m.main
	m.stack = stackOn(make([]Value, segmentValues))
	return m
}

// Run runs a chunk and writes what it returns to out. keys and argv must not change meanwhile.
//
// It uses the stack of the calling goroutine, which Go only halves at each collection. So a caller
// frees the memory of a large run (TakeGarbage) by ending that goroutine.
//
// An *Error is a mistake of the script. After a *Crash the machine must not be used any more. After any
// error, out may have a part of a reply.
func (m *Machine) Run(c *Chunk, keys, argv [][]byte, out Reply) error {
	m.job, m.deepest = job{chunk: c, keys: keys, argv: argv, out: out}, 0
	m.execute()
	if m.deepest > keptDepth {
		m.mem.garbageBytes += m.deepest * unitBytes
	}
	return m.job.err
}

// Crash is a mistake of this package that a script has found.
type Crash struct {
	Reason any
	Stack  []byte
}

func (c *Crash) Error() string { return fmt.Sprintf("the script engine failed: %v", c.Reason) }

// execute runs the script from beginning to end.
func (m *Machine) execute() {
	here := m.stack
	defer func() {
		reason := recover()
		switch err, _ := reason.(error); {
		case reason == nil:
		case err == ErrKilled:
			m.job.err = m.killed()
		case err == ErrKeepsTooMuch:
			m.job.err = err
		case err == errNoMemory:
			m.job.err = m.errorOf(constant(err.Error()).value())
		default:
			m.job.err = &Crash{reason, debug.Stack()}
		}
		m.stack = here
		m.endRun()
	}()
	m.resp3, m.json = false, defaultJSON
	v, ok := m.protect(func() Value {
		if task := m.job.chunk.task; task != nil {
			return task()
		}
		m.globals.setText(m.names.keys, m.listTable(m.job.keys))
		m.globals.setText(m.names.argv, m.listTable(m.job.argv))
		return m.first(m.call(m.closure(m.job.chunk.main, nil).value()))
	})
	if ok && m.job.out != nil {
		v, ok = m.protect(func() Value { m.replyWith(v); return Value{} })
	}
	if !ok {
		m.job.err = m.errorOf(v)
	}
}
