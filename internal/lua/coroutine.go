package lua

import "iter"

// thread is a coroutine of Lua. It runs in a coroutine of Go.
type thread struct {
	kind   kind
	status status
	body   Value
	stack  // while it does not run

	next  func() (bool, bool) // goes on until the thread yields (true) or the host suspends it (false)
	stop  func()
	yield func(bool) bool // the other side of next

	failed bool // the body threw an error. It is Machine.thrown
}

type status uint8

const (
	suspended status = iota
	running
	normal // it has resumed another one
	dead
)

var statusNames = [...]string{"suspended", "running", "normal", "dead"}

// threadUnits is what a coroutine costs of Limits.Depth until it ends, for the stack that Go
// gives it.
const threadUnits = 50

// resumeSteps is what it takes to change to another coroutine and back.
const resumeSteps = 10

func (m *Machine) newThread(body Value) *thread {
	if m.room -= threadUnits; m.depth > m.room {
		m.room += threadUnits
		m.throwText("too many coroutines")
	}
	t := &thread{kind: kindThread, body: body, stack: m.newStack(threadValues)}
	t.next, t.stop = iter.Pull(func(yield func(bool) bool) {
		t.yield = yield
		t.run(m)
	})
	m.threads = append(m.threads, t)
	return t
}

// run executes the body. An error ends only this thread. The end of the run goes on to the thread
// that resumed it.
func (t *thread) run(m *Machine) {
	defer func() {
		if m.stopping {
			recover()
		}
	}()
	v, ok := m.protect(func() Value { return m.call(t.body, m.results...) })
	t.status = dead
	if t.failed = !ok; t.failed {
		m.returns(v)
	} else {
		m.results = m.all(v)
	}
}

// resume continues t with args. It returns what t yields or returns, or its error and false.
func (m *Machine) resume(t *thread, args []Value) (vs []Value, ok bool) {
	if t.status != suspended {
		return m.all(m.newString("cannot resume " + statusNames[t.status] + " coroutine")), false
	}
	m.work(resumeSteps + (len(args)+len(m.threads))/valuesPerStep)
	m.mem.countStacks()
	m.results = append(m.results[:0], args...)
	here, resumer := m.stack, m.current
	resumer.status, t.status = normal, running
	// What the others use of the stack is not free for t.
	m.room += t.depth - here.depth
	m.stack, m.current = t.stack, t
	for {
		yielded, alive := t.next()
		if yielded || !alive {
			break
		}
		m.suspendIn(resumer)
	}
	t.stack = m.stack
	if t.status == dead {
		t.end()
		m.room += threadUnits
		m.forget(t)
	} else {
		t.status = suspended
	}
	m.room += here.depth - t.depth
	m.stack, m.current = here, resumer
	resumer.status = running
	return m.results, !t.failed
}

// end drops what a coroutine holds, because a library may keep the coroutine.
func (t *thread) end() { *t = thread{kind: kindThread, status: dead, failed: t.failed} }

func (m *Machine) forget(t *thread) {
	for i, other := range m.threads {
		if other == t {
			m.threads[i] = m.threads[len(m.threads)-1]
			m.threads = m.threads[:len(m.threads)-1]
			return
		}
	}
}

// yieldValues ends the current slice of a thread. The results are what the next resume passes.
func (m *Machine) yieldValues(args []Value) Value {
	t := m.current
	if t == m.main {
		m.throwPlain("attempt to yield across metamethod/C-call boundary")
	}
	m.results = append(m.results[:0], args...)
	if !t.yield(true) {
		panic(ErrKilled) // the run has ended
	}
	return many(len(m.results))
}

// work counts n steps that a function of the library makes.
func (m *Machine) work(n int) {
	if m.steps -= n; m.steps < 0 {
		m.tick()
	}
}

// How much is read or copied in the time of one step, roughly.
const (
	bytesPerStep  = 256
	valuesPerStep = 16
)

// workOn counts the steps that it takes to read a string.
func (m *Machine) workOn(s string) {
	if len(s) >= bytesPerStep {
		m.work(len(s) / bytesPerStep)
	}
}

// tick asks the host whether the run may go on.
func (m *Machine) tick() {
	m.steps, m.mem.ticked = stepsPerTick, true
	m.deepest = max(m.deepest, m.depth)
	switch m.host.Tick() {
	case Kill:
		m.thrownAt = m.nearestPlace()
		panic(ErrKilled)
	case Yield:
		m.suspendIn(m.current)
	}
}

// suspendIn suspends the run. Only the main thread may call the host for that, so each other
// thread passes this on to the one that resumed it.
func (m *Machine) suspendIn(t *thread) {
	if t == m.main {
		m.host.Suspend()
	} else if !t.yield(false) {
		panic(ErrKilled)
	}
}

// endRun ends all coroutines and forgets what the run created.
func (m *Machine) endRun() {
	m.stopping = true
	for _, t := range m.threads {
		t.stop()
		t.end()
	}
	m.stopping, m.throwing = false, false
	clear(m.threads[:cap(m.threads)])
	m.threads, m.current = m.threads[:0], m.main
	m.main.status = running
	m.room = m.limits.Depth
	m.spare = nil
	if m.mem.isLarge {
		m.clearFreeStack()
		m.results, m.arguments = nil, nil
		m.globals.setText(m.names.keys, Value{})
		m.globals.setText(m.names.argv, Value{})
		m.job.keys, m.job.argv = nil, nil
	}
	m.tail, m.thrown, m.thrownAt = Value{}, Value{}, place{}
	m.mem.reset()
}
