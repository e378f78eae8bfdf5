package lua

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Error is an error that a script has thrown and not caught.
type Error struct {
	Text   string // begins with a code word such as ERR
	Source string // "@user_script"
	Line   int
	cause  error
	Syntax bool // the text cannot be compiled. Then Text has no code word
}

func (e *Error) Error() string { return e.Text }
func (e *Error) Unwrap() error { return e.cause }

// mostErrorBytes limits a script's text in an error. Errors are copied several times, outside of the memory
// that is counted.
const mostErrorBytes = 64 << 10

func shortened(s string) string { return s[:min(len(s), mostErrorBytes)] }

// sprintf is fmt.Sprintf for errors.
func sprintf(format string, args ...any) string {
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = shortened(s)
		}
	}
	return fmt.Sprintf(format, args...)
}

// killed returns the error of a run that the host has killed.
func (m *Machine) killed() *Error {
	e := m.errorOf(constant("Script killed by user with SCRIPT KILL...").value())
	e.Line, e.cause = max(e.Line, 1), ErrKilled // a function has no line before its first site
	return e
}

// place is a line of a chunk.
type place struct {
	chunk *Chunk
	line  int
}

// site is a place in a compiled function where something can fail.
type site struct {
	line     int32
	operands []operand
}

// operand is how an error names an operand: "global 'x'". It may be empty.
type operand struct{ what, name string }

// throwSteps is what a panic of Go takes.
const throwSteps = 20

// throw raises an error. Only protect catches it.
func (m *Machine) throw(v Value) {
	m.work(throwSteps)
	m.thrown, m.thrownAt, m.throwing = v, m.nearestPlace(), true
	panic(errThrown)
}

// errThrown is what Go's panic carries. It is never seen outside of the package.
var errThrown = errors.New("a Lua error")

// throwText raises an error whose text begins with the place where the script is.
func (m *Machine) throwText(format string, args ...any) {
	m.throw(m.newString(m.where(1) + sprintf(format, args...)))
}

// throwPlain raises an error without a place.
func (m *Machine) throwPlain(text string) { m.throw(m.newString(text)) }

// throwOperation raises an error of an operator. It has a place only if the script itself, not a
// function of the library, uses the operator.
func (m *Machine) throwOperation(format string, args ...any) {
	if m.native {
		m.throwPlain(sprintf(format, args...))
	}
	m.throwText(format, args...)
}

// protect runs f. If f throws an error, it returns this error and false. It lets the end of a run
// and mistakes of this package pass.
func (m *Machine) protect(f func() Value) (v Value, ok bool) {
	here := m.stack
	defer func() {
		if !m.throwing {
			return
		}
		recover()
		m.throwing = false
		m.stack = here
		v, ok = m.thrown, false
		m.thrown = Value{}
	}()
	return f(), true
}

// atSite notes where a function is, before it calls something that may fail.
func (m *Machine) atSite(r *registers, s int) {
	r[0].n = uint64(s)
	m.frame, m.native = r, false
}

// script returns the function of Lua that has these registers, or nil if there is none.
func (r *registers) script() *proto {
	if r == nil || r[0].function() == nil {
		return nil
	}
	return r[0].function().proto
}

// site returns where a function of Lua is.
func (r *registers) site() *site { return &r.script().chunk.sites[r[0].n] }

// where returns the beginning of an error's text: "user_script:1: ". Level 1 is the function that
// called the library, level 2 its caller. It is empty if that is a function of the library.
func (m *Machine) where(level int) string {
	r := m.frame
	for ; level > 1 && r != nil; level-- {
		m.steps--
		caller := r[callerRegister]
		if caller.n == 1 && r.script() != nil {
			if level--; level == 1 { // the caller is a function of the library
				return ""
			}
		}
		r = caller.registers()
	}
	if r.script() == nil {
		return ""
	}
	return r.script().chunk.name + ":" + strconv.Itoa(int(r.site().line)) + ": "
}

// nearestPlace returns where the innermost function of the script is.
func (m *Machine) nearestPlace() place {
	for r := m.frame; r != nil; r = r[callerRegister].registers() {
		if p := r.script(); p != nil {
			return place{p.chunk, int(r.site().line)}
		}
	}
	return place{chunk: m.job.chunk, line: 1}
}

// throwOperand raises "attempt to index local 'x' (a nil value)". i is the operand's number at
// the current site.
func (m *Machine) throwOperand(action string, v Value, i int) {
	if o := m.operandName(i); o.what != "" {
		m.throwOperation("attempt to %s %s '%s' (a %s value)", action, o.what, o.name, v.kind())
	}
	m.throwOperation("attempt to %s a %s value", action, v.kind())
}

func (m *Machine) operandName(i int) operand {
	if m.frame.script() == nil {
		return operand{}
	}
	if names := m.frame.site().operands; i < len(names) {
		return names[i]
	}
	return operand{}
}

// throwArgument raises "bad argument #1 to 'rep' (…)". i counts from 0.
func (m *Machine) throwArgument(i int, format string, args ...any) {
	callee := m.operandName(0)
	if callee.what == "method" {
		i--
	}
	why := sprintf(format, args...)
	switch {
	case i < 0 && callee.what == "method":
		m.throwText("calling '%s' on bad self (%s)", callee.name, why)
	case callee.name == "":
		callee.name = "?"
	}
	m.throwText("bad argument #%d to '%s' (%s)", i+1, callee.name, why)
}

// throwType raises the error for an argument of the wrong type.
func (m *Machine) throwType(args []Value, i int, want string) {
	got := "no value"
	if i < len(args) {
		got = args[i].kind().String()
	}
	m.throwArgument(i, "%s expected, got %s", want, got)
}

// errNoMemory ends a run that needs more memory than it may have. A script can't catch it, or it
// could go on at its limit, where every allocation takes a garbage collection.
var errNoMemory = errors.New("not enough memory")

func (m *Machine) endWithoutMemory() {
	m.thrownAt = m.nearestPlace()
	panic(errNoMemory)
}

// errorOf makes the error of a run from what the script has thrown.
func (m *Machine) errorOf(v Value) *Error {
	e := &Error{Line: m.thrownAt.line}
	if c := m.thrownAt.chunk; c != nil {
		e.Source = c.source
	}
	if t := v.table(); t != nil {
		if text := t.getText(m.names.err); text.isString() {
			e.Text = strings.Clone(shortened(text.string())) // the run's memory is used again
			return e
		}
	}
	e.Text = "ERR"
	text, _ := m.protect(func() Value { return m.toString(v) })
	if text.isString() {
		e.Text = "ERR " + shortened(text.string())
	}
	return e
}
