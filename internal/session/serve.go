package session

import (
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
)

// serve runs the requests in data, which starts at a request's first byte. It returns how
// many bytes it used, when data ends or the session stops. The caller keeps the rest.
func (ex *Executor) serve(s *Session, data []byte) (used int) {
	ex.enter(s)
	defer ex.leave(s)
	if s.held != nil && s.stop == running {
		ex.runHeld(s)
	}
	for s.stop == running {
		if err := ex.parseAhead(s, data[used:]); err != nil {
			ex.protocolError(s, err)
			break
		}
		if len(ex.ahead) == 0 {
			break
		}
		used += ex.runAhead(s, data[used:])
	}
	if !s.waitsForOutput() {
		ex.takeWaitingMail(s)
	}
	if s.stop == stopEnd {
		return len(data)
	}
	return used
}

// runAhead runs the requests that parseAhead found in data, and returns how many bytes
// they used. If the session stops in between, the remaining requests are parsed again
// later.
func (ex *Executor) runAhead(s *Session, data []byte) (used int) {
	for i := range ex.ahead {
		r := &ex.ahead[i]
		if len(r.args) > 0 {
			if ex.dispatch(s, r) == postponed {
				if data[used] != '*' {
					s.hold(r.args)
					used = r.end
				}
				s.parser.Reset()
				return used
			}
			ex.afterCommand(s)
		}
		used = r.end
		if s.stop != running && i+1 < len(ex.ahead) {
			s.parser.Reset()
			return used
		}
	}
	return used
}

// runHeld runs the inline request that had to wait.
func (ex *Executor) runHeld(s *Session) {
	r := request{args: s.held}
	s.held = nil
	ex.prepare(&r)
	ex.ctx.Since = s.heldSinceMilli
	verdict := ex.dispatch(s, &r)
	ex.ctx.Since = 0
	if verdict == postponed {
		s.held = r.args
		return
	}
	s.heldSinceMilli = 0
	ex.afterCommand(s)
}

// enter and leave lend the session's output buffer to the executor, so that handlers
// append to it directly.
func (ex *Executor) enter(s *Session) {
	if s.tuned != ex.tun || s.anonymous != s.needsLogin() {
		s.limitParser(ex.tun)
	}
	s.turnNano, ex.tally.NowNano = 0, 0
	if s.out == nil {
		s.out = ex.Buffers.Take()
	}
	ex.cur = s
	ex.ctx.Sess = &s.state
	ex.out.Buf, ex.out.Proto = s.out, s.state.Proto
	ex.out.Pieces, ex.out.LentBytes = s.pieces, s.lentBytes
}

func (ex *Executor) leave(s *Session) {
	ex.tally.NoteBuffers(0, ex.out.Len()-s.sent)
	s.out, s.pieces, s.lentBytes = ex.out.Buf, ex.out.Pieces, ex.out.LentBytes
	ex.out.Buf, ex.out.Pieces, ex.out.LentBytes = nil, nil, 0
	ex.ctx.Args = nil
	ex.cur = nil
	if s.total() == 0 {
		s.dropOutput(&ex.Buffers)
	}
}

// afterCommand decides whether the session may run its next command.
func (ex *Executor) afterCommand(s *Session) {
	if s.fetch != nil || s.confirmed != nil {
		s.endFetch()
		s.confirmed = nil
	}
	ex.takeWaitingMail(s)
	if s.anonymous != s.needsLogin() {
		s.limitParser(ex.tun)
	}
	switch {
	case s.stop != running:
	case s.state.CloseAfter:
		s.end()
	case int64(ex.out.Len()-s.sent) > ex.tun.OutputPauseBytes: // (I12)
		s.stop = stopOutput
	case ex.turnOver(s):
		s.stop = stopTurn
	}
}

// turnLimitNano is how long one connection may run commands in a round.
const turnLimitNano = 1000000

// turnOver returns true when this turn took too long, so that a pipeline of slow
// commands does not delay other clients. The size of one read limits a pipeline of fast
// commands. turnOver does not read the clock. It uses the tally's last reading: the
// tally reads the clock for each command that may be slow, and for one in tally.SampleCalls
// of the others. Extra readings cost 1.5% of a GET in pipelines of 64.
func (ex *Executor) turnOver(s *Session) bool {
	now := ex.tally.NowNano
	if s.turnNano == 0 {
		s.turnNano = now
	}
	return now-s.turnNano > turnLimitNano
}

// protocolError answers an invalid request and closes the connection. After CLIENT
// REPLY OFF or SKIP, the error is not sent either.
func (ex *Executor) protocolError(s *Session, err error) {
	if s.state.Reply == command.ReplyOn {
		ex.out.Error("ERR " + err.Error())
	}
	ex.tally.Counters[command.ProtocolErrors]++
	ex.tally.ErrorReply("ERR")
	s.instance.Logf(loglevel.Verbose, "Protocol error from client %s: %v", s.addr, err)
	s.end()
}

// repliesSent returns true when all earlier replies are durable and sent. Then a
// command that is not eligible for grouping may run.
func (ex *Executor) repliesSent(s *Session) bool {
	return ex.out.Len() == s.sent && s.need <= s.instance.Engine.Durable()
}
