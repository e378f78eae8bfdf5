package session

import "github.com/hapaxkv/hapax/internal/command"

// startBlock makes the session wait, unless its condition is already true.
func (ex *Executor) startBlock(s *Session, b *command.Block) {
	s.beginBlock(b)
	if why, over := s.BlockOver(ex.nowMilli); over {
		ex.EndBlock(s, why)
	}
}

func (s *Session) beginBlock(b *command.Block) {
	s.block = *b
	s.stop = stopBlocked
	s.blocked.Store(isBlocked)
	if b.Firm {
		s.blocked.Store(isParked)
	}
	s.instance.clients.waiting.Add(1)
	if b.DeadlineMilli > 0 {
		s.instance.clients.timed.Add(1)
	}
}

// BlockOver returns whether the session's wait has ended, and why. If it has, the
// caller must call EndBlock.
func (s *Session) BlockOver(nowMilli int64) (command.Wake, bool) {
	why := command.WakeTimeout
	switch {
	case s.block.Ready != nil && s.block.Ready():
		why = command.WakeReady
	case s.keyWait != nil && s.keyWait.Called():
		why = command.WakeReady
	case s.block.DeadlineMilli > 0 && nowMilli >= s.block.DeadlineMilli:
		if s.block.Early {
			why = command.WakeReady
		}
	case s.blocked.Load() == isBlocked, s.blocked.Load() == isParked:
		return 0, false
	}
	if s.blocked.CompareAndSwap(isBlocked, notBlocked) || s.blocked.CompareAndSwap(isParked, notBlocked) {
		return why, true
	}
	// CLIENT UNBLOCK came first and has already reported success.
	if s.blocked.Swap(notBlocked) == unblockErrorAsked {
		return command.WakeUnblockError, true
	}
	return command.WakeUnblock, true
}

// EndBlock writes the blocked command's reply and lets the session continue. If ex is
// running this session at present, the reply goes to ex.out directly. A command that waits
// for keys runs again, and may have to wait further.
func (ex *Executor) EndBlock(s *Session, why command.Wake) {
	block := s.block
	s.dropBlock()
	s.stop = running
	if s.state.CloseAfter { // after an EXEC that was suspended
		s.end()
	}
	if block.Done == nil {
		return // the command waited for the end of CLIENT PAUSE or of a script, and is dispatched next
	}
	again := s.keyWait != nil && (why == command.WakeReady || why == command.WakeTimeout)
	later := ex.cur != s
	// A command that has just run is not held back, because the next one of its pipeline would overtake it.
	if again && later && (ex.pauseFor(s, &s.keyWait.request) != nil || ex.mayNotGoOn(s)) {
		if why == command.WakeReady { // it is dispatched anew
			s.held, s.heldSinceMilli = s.keyWait.request.args, s.keyWait.sinceMilli
			s.stopWaitingForKeys()
			return
		}
		again = false
	}
	if later {
		ex.enter(s)
		defer ex.leave(s)
	}
	mark := len(ex.out.Buf)
	if again && !ex.runAgain(s, &block) {
		if s.stop != stopBlocked {
			ex.applyReplyMode(s, mark)
		}
		return
	}
	s.stopWaitingForKeys()
	if err := block.Done(&ex.out, why); err != nil {
		ex.fail(s.lastCmd, err)
	}
	ex.applyReplyMode(s, mark)
}

// runAgain runs a command that has waited for keys as b says. It returns true if its time is over and it has
// still found nothing.
func (ex *Executor) runAgain(s *Session, b *command.Block) (timeout bool) {
	w := s.keyWait
	called := w.Look()
	// The room that was there when the command began to wait may be gone. If eviction has to make
	// room first, the command runs nevertheless, because it writes little.
	refused := ex.admit(s, w.request.cmd, w.request.args)
	switch refused {
	case errBarred:
		return ex.waitAtGate(s, b)
	case errNotYet:
		refused, s.owesBytes = nil, 0
	}
	ex.ctx.Refused = refused
	fatal := refused != nil && !w.request.cmd.OwnAdmission
	if !s.trusted() {
		if err := ex.forbidden(s, &w.request); err != nil { // its user lost the right meanwhile
			refused, fatal = err, true
		}
	}
	if fatal {
		s.stopWaitingForKeys()
		ex.fail(w.request.cmd, refused)
		return false
	}
	ex.ctx.Since = w.sinceMilli
	result := ex.transact(s, &w.request)
	ex.ctx.Since = 0
	switch {
	case result != ran:
		return ex.waitAtGate(s, b)
	case ex.ctx.Block == nil:
		return false
	case ex.timedOut(ex.ctx.Block):
		return true
	case called:
		ex.instance.keyWaits.PassOn(&w.Waiter)
	}
	ex.startBlock(s, ex.ctx.Block)
	return false
}

// waitAtGate continues the wait of a command that a script or a move has kept from its keys. The command keeps its
// deadline, and its place in its pipeline and in the queues of its keys.
func (ex *Executor) waitAtGate(s *Session, b *command.Block) (timeout bool) {
	if b.Early {
		b.DeadlineMilli, b.Early = 0, false // it runs again when the script has ended
	}
	if ex.timedOut(b) {
		return true
	}
	s.beginBlock(b)
	ex.instance.keyWaits.Bar(&s.keyWait.Waiter)
	if store := ex.instance.Engine.Store; !store.Suspended() && !store.Frozen() { // the script may have called the barred commands already
		ex.instance.keyWaits.CallBarred()
	}
	return false
}

func (ex *Executor) timedOut(b *command.Block) bool {
	return b.DeadlineMilli > 0 && ex.nowMilli >= b.DeadlineMilli
}

// dropBlock clears the session's wait condition.
func (s *Session) dropBlock() {
	if s.block.DeadlineMilli > 0 {
		s.instance.clients.timed.Add(-1)
	}
	s.block, s.forScript = command.Block{}, false
	s.blocked.Store(notBlocked)
	s.instance.clients.waiting.Add(-1)
}
