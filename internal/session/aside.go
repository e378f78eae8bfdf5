package session

import (
	"iter"
	"runtime"

	"github.com/hapaxkv/hapax/internal/command"
)

// aside runs the scripts of an event loop, and each EXEC that contains one, in a coroutine with an
// executor of its own. So a script that takes long can be suspended, while the loop serves others.
//
// Connections with a goroutine of their own need no aside: others run meanwhile.
type aside struct {
	ex        *Executor
	begun     bool                // ex has begun the present round
	goOn      func() (bool, bool) // runs request, or the next slice of it. It returns true at the end
	stop      func()
	s         *Session // whose request it is
	request   request  // with its own memory
	bytes     []byte   // of the arguments
	ran       bool     // false if another script had the shards
	suspended bool
}

// sliceNano is how long a script runs before others get their turn.
const sliceNano = 2_000_000

// runsScript returns true if r may run a script.
func (s *Session) runsScript(r *request) bool {
	if m := s.state.Multi; m != nil && r.cmd.Name == "exec" {
		return m.Scripts
	}
	return r.cmd.Inner != 0
}

// start starts the coroutine.
func (a *aside) start() {
	a.goOn, a.stop = iter.Pull(func(yield func(bool) bool) {
		a.ex.yield = yield
		for more := true; more; more = yield(true) {
			a.ran = a.ex.run(a.s, &a.request)
		}
	})
}

// runOnNewStack is run for a script of a connection with its own goroutine, whose stack would stay
// as large as the script has made it (I12).
func (ex *Executor) runOnNewStack(s *Session, r request) (ran bool) {
	next, _ := iter.Pull(func(yield func(bool) bool) { ran = ex.run(s, &r) })
	next()
	return ran
}

// runAside runs a request with a script. It returns false if it must be put back.
func (ex *Executor) runAside(s *Session, r *request) bool {
	if ex.aside == nil {
		ex.aside = &aside{ex: ex.common.NewExecutor(InCoroutine)}
		ex.aside.start()
	}
	a := ex.aside
	if ex.common.Engine.Store.Barred() || a.suspended {
		return false
	}
	if !a.begun || a.ex.tun != ex.tun { // CONFIG SET may have run in this round
		a.ex.begin(ex.loading)
		a.begun = true
	}
	a.take(r)
	in := a.ex
	in.cur, in.ctx.Sess, a.s = s, &s.state, s
	in.ctx.Refused = ex.ctx.Refused
	// With a reading of its own, time could run backwards within a pipeline (I10).
	in.nowMilli, in.nowMicro, in.ctx.NowMilli, in.role = ex.nowMilli, ex.nowMicro, ex.ctx.NowMilli, ex.role
	in.tally.nowNano = ex.tally.nowNano
	in.out.Buf, in.out.Proto = in.out.Buf[:0], s.state.Proto
	a.slice()
	ex.tally.nowNano = in.tally.nowNano
	switch {
	case a.suspended:
		s.blockForScript(0, nil) // until finishAside
	case !a.ran:
		return false
	default:
		ex.takeReply(in)
	}
	return true
}

// takeReply moves the reply of the scripts' executor to ex.
func (ex *Executor) takeReply(in *Executor) {
	ex.observed = max(ex.observed, in.observed)
	ex.out.Add(&in.out)
	ex.out.Proto = in.out.Proto // EXEC may contain HELLO
	in.out.GiveBack()
}

// finishAside does for a request that was suspended what dispatch does after others.
func (ex *Executor) finishAside(a *aside) {
	s := a.s
	ex.enter(s)
	defer ex.leave(s)
	mark, before := len(ex.out.Buf), ex.out.Len()
	ex.takeReply(a.ex)
	if s.stop != stopBlocked { // the client has gone
		ex.out.Truncate(mark)
		ex.out.GiveBack()
		s.stopListening() // EXEC may have subscribed since
		return
	}
	ex.endReply(s, mark)
	s.lastReply = ex.out.Len() - before
	if s.state.Cache != nil {
		s.state.EndCaching(a.request.cmd)
	}
	ex.ReadClock()
	ex.readRole()
	untilMilli := ex.nowMilli
	if ex.common.Engine.Store.TakeTurnedAway() {
		untilMilli += restMilli
	}
	s.dropBlock()
	s.blockForScript(untilMilli, nil)
}

// take copies r, because the buffer that it was read into is used again before the script ends.
func (a *aside) take(r *request) {
	a.bytes = a.bytes[:0]
	a.request.cmd, a.request.args = r.cmd, a.request.args[:0]
	size := 0
	for _, arg := range r.args {
		size += len(arg)
	}
	if cap(a.bytes) < size || cap(a.bytes) > keptScratchBytes {
		a.bytes = make([]byte, 0, size)
	}
	for _, arg := range r.args {
		from := len(a.bytes)
		a.bytes = append(a.bytes, arg...)
		a.request.args = append(a.request.args, a.bytes[from:len(a.bytes):len(a.bytes)])
	}
	a.request.keys = command.AppendKeys(a.request.keys[:0], r.cmd, a.request.args)
}

func (a *aside) slice() {
	over, _ := a.goOn()
	a.suspended = !over
}

// HasScript returns true while a script of this loop is suspended. ResumeScript continues it, and
// returns true if it has ended.
func (ex *Executor) HasScript() bool { return ex.aside != nil && ex.aside.suspended }

func (ex *Executor) ResumeScript() (ended bool) {
	if !ex.HasScript() {
		return false
	}
	ex.aside.slice()
	if !ex.aside.suspended {
		ex.finishAside(ex.aside)
	}
	return !ex.aside.suspended
}

// endAside ends the round of the scripts' executor.
func (ex *Executor) endAside() {
	if a := ex.aside; a != nil && a.begun && !a.suspended {
		a.dropLarge()
		a.ex.End()
		a.begun = false
	}
}

// dropLarge frees the memory of a large request, reply or stack.
func (a *aside) dropLarge() {
	if a.ex.ranLarge {
		a.ex.ranLarge = false
		a.stop()
		a.start()
	}
	if bytes := cap(a.bytes) + cap(a.ex.out.Buf); bytes > keptScratchBytes || cap(a.request.args) > keptKeys {
		a.ex.Buffers.droppedBytes += int64(bytes)
		a.bytes, a.request, a.ex.out.Buf, a.ex.ctx.Args = nil, request{}, nil, nil
	}
}

// Close ends what the executor has started. A suspended script stays as it is: the server stops, and
// nothing of the script is in the log.
func (ex *Executor) Close() {
	if ex.aside != nil && !ex.aside.suspended {
		ex.aside.stop()
	}
}

// suspend lets others have their turn, in the middle of a script.
func (ex *Executor) suspend() {
	ex.closeGate()
	ex.tx.Suspend()
	if ex.yield != nil {
		ex.yield(false)
	} else if runtime.Gosched(); ex.common.scripts.givenUp.Load() {
		runtime.Goexit()
	}
	ex.tx.Resume()
	ex.slicing.sinceNano = ex.common.Engine.Clock.MonoNano()
	ex.slicing.slowCalls = true
}
