package httpop

import "runtime"

// Panicking reports whether the caller runs in a deferred function during a panic, as middleware that recovers
// does. Only the stack shows that, because the panic is already recovered.
func Panicking() bool {
	var calls [64]uintptr
	frames := runtime.CallersFrames(calls[:runtime.Callers(2, calls[:])])
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); frame.Function == "runtime.gopanic" {
			return true
		}
	}
	return false
}
