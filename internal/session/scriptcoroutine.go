package session

import (
	"iter"
	"runtime"

	"github.com/hapaxkv/hapax/internal/command"
)

// coroutine runs the scripts of an event loop, and each EXEC that contains one, with an
// executor of its own. So a script that takes long can be suspended, while the loop serves others.
//
// Connections with a goroutine of their own need no coroutine: others run meanwhile.
type coroutine struct {
	ex        *Executor
	begun     bool                // ex has begun the present round
	goOn      func() (bool, bool) // runs request, or the next slice of it. It returns true at the end
	stop      func()
	s         *Session // whose request it is
	request   request  // see take
	bytes     []byte   // the copy of its arguments
	borrows   bool     // the arguments have no copy
	result    outcome
	suspended bool
}

// sliceNano is how long a script runs before others get their turn.
const sliceNano = 2_000_000

// runsScript returns true if r may run a script.
func (s *Session) runsScript(r *request) bool {
	if m := s.execQueue(r); m != nil {
		return m.Scripts
	}
	return r.cmd.Inner != 0
}

// start starts the coroutine.
func (co *coroutine) start() {
	co.goOn, co.stop = iter.Pull(func(yield func(bool) bool) {
		co.ex.yield = yield
		for more := true; more; more = yield(true) {
			co.result = co.ex.transact(co.s, &co.request)
		}
	})
}

// transactScript is transact for a request that may run a script, on a stack that suits its transport.
// The result is never notBrief.
func (ex *Executor) transactScript(s *Session, r *request) outcome {
	if ex.path == ByGoroutine {
		return ex.transactOnNewStack(s, *r)
	}
	if ex.mayBeBrief(r) && ex.transact(s, r) == ran {
		return ran
	}
	return ex.transactInCoroutine(s, r)
}

// mayBeBrief tells whether a loop should try r without its coroutine. To find out whether a script is brief needs
// the lock of the first shard. So a loop tries only if its last script was brief too.
func (ex *Executor) mayBeBrief(r *request) bool {
	return ex.coroutine != nil && ex.coroutine.ex.ranBrief && r.cmd.Lock == command.LockScript
}

// transactOnNewStack serves a connection with its own goroutine, whose stack would stay
// as large as the script has made it (I12).
func (ex *Executor) transactOnNewStack(s *Session, r request) (result outcome) {
	next, _ := iter.Pull(func(yield func(bool) bool) { result = ex.transact(s, &r) })
	next()
	return result
}

// transactInCoroutine runs the first slice of a request. If that is not enough, the session waits for the rest.
func (ex *Executor) transactInCoroutine(s *Session, r *request) outcome {
	if ex.coroutine == nil {
		ex.coroutine = &coroutine{ex: ex.instance.NewExecutor(InCoroutine)}
		ex.coroutine.start()
	}
	co := ex.coroutine
	if ex.instance.Engine.Store.Barred() || co.suspended {
		return barred
	}
	if !co.begun || co.ex.tun != ex.tun { // CONFIG SET may have run in this round
		co.ex.begin(ex.loading)
		co.begun = true
	}
	co.take(r)
	in := co.ex
	in.cur, in.ctx.Sess, co.s = s, &s.state, s
	in.ctx.Refused = ex.ctx.Refused
	// With a reading of its own, time could run backwards within a pipeline (I10).
	in.nowMilli, in.nowMicro, in.ctx.NowMilli, in.role = ex.nowMilli, ex.nowMicro, ex.ctx.NowMilli, ex.role
	in.tally.NowNano = ex.tally.NowNano
	in.out.Buf, in.out.Proto = in.out.Buf[:0], s.state.Proto
	co.slice()
	ex.tally.NowNano = in.tally.NowNano
	switch {
	case co.suspended:
		s.inLent = s.inLent || co.borrows
		s.blockForScript(0, nil) // until finishSuspended
	case co.result != ran:
		return co.result
	default:
		ex.takeReply(in)
	}
	return ran
}

// takeReply moves the reply of the scripts' executor to ex.
func (ex *Executor) takeReply(in *Executor) {
	ex.observed = max(ex.observed, in.observed)
	ex.out.Add(&in.out)
	ex.out.Proto = in.out.Proto // EXEC may contain HELLO
	in.out.GiveBack()
}

// finishSuspended does for a request that was suspended what finishReply does for others.
func (ex *Executor) finishSuspended(co *coroutine) {
	s := co.s
	ex.enter(s)
	defer ex.leave(s)
	mark, before := len(ex.out.Buf), ex.out.Len()
	ex.takeReply(co.ex)
	if s.stop != stopBlocked { // the client has gone
		ex.out.Truncate(mark)
		ex.out.GiveBack()
		s.stopListening() // EXEC may have subscribed since
		return
	}
	ex.applyReplyMode(s, mark)
	s.lastReply = ex.out.Len() - before
	if s.state.Cache != nil {
		s.state.EndCaching(co.request.cmd)
	}
	ex.ReadClock()
	ex.readRole()
	untilMilli := ex.nowMilli
	if ex.instance.Engine.Store.TakeTurnedAway() {
		untilMilli += restMilli
	}
	s.dropBlock()
	s.blockForScript(untilMilli, nil)
}

// take copies r, because the buffer that it was read into is used again before the script ends. It only borrows the
// arguments of a large request, which lie in the session's own buffer. That buffer does not change while the session
// waits for the script.
func (co *coroutine) take(r *request) {
	size := 0
	for _, arg := range r.args {
		size += len(arg)
	}
	co.ex.tx.Expect(size + size/16) // a script with large arguments usually stores them, with keys and framing
	clear(co.request.args)
	co.request.cmd, co.request.args = r.cmd, append(co.request.args[:0], r.args...)
	if co.borrows = size > keptScratchBytes; !co.borrows {
		if co.bytes = co.bytes[:0]; cap(co.bytes) < size {
			co.bytes = make([]byte, 0, size)
		}
		for i, arg := range r.args {
			from := len(co.bytes)
			co.bytes = append(co.bytes, arg...)
			co.request.args[i] = co.bytes[from:len(co.bytes):len(co.bytes)]
		}
	}
	co.request.keys = command.AppendKeys(co.request.keys[:0], r.cmd, co.request.args)
}

func (co *coroutine) slice() {
	over, _ := co.goOn()
	co.suspended = !over
}

// HasScript returns true while a script of this loop is suspended. ResumeScript continues it, and
// returns true if it has ended.
func (ex *Executor) HasScript() bool { return ex.coroutine != nil && ex.coroutine.suspended }

func (ex *Executor) ResumeScript() (ended bool) {
	if !ex.HasScript() {
		return false
	}
	ex.coroutine.slice()
	if !ex.coroutine.suspended {
		ex.finishSuspended(ex.coroutine)
	}
	return !ex.coroutine.suspended
}

// endCoroutineRound ends the round of the scripts' executor.
func (ex *Executor) endCoroutineRound() {
	if co := ex.coroutine; co != nil && co.begun && !co.suspended {
		co.dropLarge()
		co.ex.End()
		co.begun = false
	}
}

// dropLarge frees the memory of a large request, reply or stack.
func (co *coroutine) dropLarge() {
	if co.ex.ranLarge {
		co.ex.ranLarge = false
		co.stop()
		co.start()
	}
	if bytes := cap(co.bytes) + cap(co.ex.out.Buf); co.borrows || bytes > keptScratchBytes || cap(co.request.args) > keptKeys {
		co.ex.Buffers.Dropped(bytes)
		co.bytes, co.request, co.ex.out.Buf, co.ex.ctx.Args = nil, request{}, nil, nil
		co.borrows = false
	}
}

// Close ends what the executor has started. A suspended script stays as it is: the server stops, and
// nothing of the script is in the log.
func (ex *Executor) Close() {
	if ex.coroutine != nil && !ex.coroutine.suspended {
		ex.coroutine.stop()
	}
}

// suspend lets others have their turn, in the middle of a script.
func (ex *Executor) suspend() {
	ex.closeGate()
	ex.tx.Suspend()
	if ex.yield != nil {
		ex.yield(false)
	} else if runtime.Gosched(); ex.instance.suspension.givenUp.Load() {
		runtime.Goexit()
	}
	ex.tx.Resume()
	ex.slicing.sinceNano = ex.instance.Engine.Clock.MonoNano()
	ex.slicing.slowCalls = true
}
