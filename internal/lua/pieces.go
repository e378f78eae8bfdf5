package lua

import (
	"runtime"
	"strings"
	"sync/atomic"
	"time"
)

// The host can suspend or kill a run only at a tick. So work whose size a script chooses must count its
// steps while it goes on, not before or after. These functions divide such work.

// pieceBytes is how much is copied or searched at once.
const pieceBytes = 32 << 10

// workAt counts the steps of a loop that reads byte after byte, and is at byte i.
func (m *Machine) workAt(i int) {
	if i&63 == 63 {
		m.work(1)
	}
}

// copyValues is copy. to may overlap from if it begins before it.
func (m *Machine) copyValues(to, from []Value) {
	const piece = pieceBytes / 16
	for ; len(from) > piece; to, from = to[piece:], from[piece:] {
		copy(to, from[:piece])
		m.work(piece / valuesPerStep)
	}
	m.steps -= copy(to, from) / valuesPerStep
}

// search is strings.Index. That takes quadratic time for some long texts, so it gets only their beginning.
func (m *Machine) search(s, text string) int {
	head := text[:min(len(text), 32)]
	for at := 0; len(s)-at >= len(text); {
		piece := s[at:min(len(s), at+pieceBytes+len(head))]
		i := strings.Index(piece, head)
		if i < 0 {
			m.workOn(piece)
			at += pieceBytes
			continue
		}
		m.work(1 + (i+len(text))/bytesPerStep)
		if at += i; strings.HasPrefix(s[at:], text) {
			return at
		}
		at++
	}
	return -1
}

// await runs work of Go's runtime that cannot be divided. It runs in another goroutine, so that the ticks
// go on. f may outlive the run, so it must not use the machine.
func (m *Machine) await(f func()) {
	var done atomic.Bool
	go func() {
		f()
		done.Store(true)
	}()
	for runtime.Gosched(); !done.Load(); m.tick() {
		time.Sleep(200 * time.Microsecond)
	}
}

// A loop or a call counts one step, however long its body is. So the compiler adds a count wherever it
// has made this many nodes without one.
const uncountedNodes = 96

// nodesPerStep is how many nodes run in the time of one step, roughly.
const nodesPerStep = 4

// stepsSince returns the steps of the nodes that were made since c.nodes was mark, and the caller must count
// them. It returns 0 if they are few.
func (c *compiler) stepsSince(mark int) int {
	n := c.nodes - mark
	if n < uncountedNodes {
		return 0
	}
	c.nodes = mark + 1
	return n / nodesPerStep
}

// counted makes f count steps. It counts before f, which may throw, and after f, which may have
// recursed first and done its work on the way back.
func counted[T any](m *Machine, steps int, f func(*registers) T) func(*registers) T {
	if steps == 0 {
		return f
	}
	return func(r *registers) T {
		m.work(steps)
		v := f(r)
		m.work(steps)
		return v
	}
}
