package session

import (
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session/buffers"
)

// ReadBytes is the size of a shared read buffer. So it is also the most that one
// connection can send into a round.
const ReadBytes = 64 << 10

// bulkReadBytes is the limit for a large value, which is read directly into its own
// buffer.
const bulkReadBytes = 256 << 10

// Space returns the buffer for the session's next bytes. Usually that is the shared
// buffer, after a copy of the unfinished request. For a large request it is the
// session's own buffer, which grows with the bytes that have arrived, never with the
// declared size (I12). A session that has stopped takes input too, and runs it later.
func (s *Session) Space(shared []byte) []byte {
	switch {
	case s.queues():
		return shared
	case s.fits(shared):
		return shared[copy(shared, s.in[s.inAt:]):]
	}
	return s.ownSpace()
}

// queues returns true if new input must wait behind earlier input.
func (s *Session) queues() bool { return s.stop != running || s.behind.Len() > 0 }

// ownSpace returns room at the end of in.
func (s *Session) ownSpace() []byte {
	s.grow(len(s.in) - s.inAt)
	room := s.in[len(s.in):cap(s.in)]
	return room[:min(len(room), bulkReadBytes)]
}

// fits returns true if the unfinished request is small enough to continue in the shared
// buffer.
func (s *Session) fits(shared []byte) bool {
	return len(s.in)-s.inAt <= len(shared)/2 && s.parser.Want() <= len(shared)
}

// grow makes room at the end of in. It takes an idle buffer with room for the whole
// request, if there is one. Otherwise the new buffer has room for twice the bytes that
// have arrived, but not for more than the request is likely to need.
func (s *Session) grow(pending int) {
	if s.inAt > 0 && pending < s.inAt {
		s.in = s.in[:copy(s.in, s.in[s.inAt:])]
		s.inAt = 0
	}
	want := s.parser.Want()
	if cap(s.in)-len(s.in) >= min(max(want-pending, 1), ReadBytes) {
		return
	}
	grown := append(s.roomFor(pending, want), s.in[s.inAt:]...)
	s.giveInput(nil)
	s.in, s.inAt = grown, 0
}

// roomFor returns an empty buffer for an unfinished request.
func (s *Session) roomFor(pending, want int) []byte {
	if b := s.instance.requests.Take(want); b != nil {
		return b
	}
	size := max(2*pending, ReadBytes)
	if pending < want && want < size {
		// Grow for the whole request, and not only for the present argument, or a request with many long arguments
		// would be copied for each of them.
		size = min(size, want+s.parser.BytesBehind())
	}
	if b := s.instance.requests.Take(size); b != nil {
		return b
	}
	return make([]byte, 0, size)
}

// Receive runs the requests that are complete after n new bytes were read into the
// buffer from Space. shared must be the buffer that was passed to Space.
func (ex *Executor) Receive(s *Session, shared []byte, n int) {
	ex.countInput(s, n)
	ex.readRole()
	if !s.queues() && s.fits(shared) {
		data := shared[:len(s.in)-s.inAt+n]
		ex.keep(s, data[ex.serve(s, data):])
	} else if ex.store(s, shared, n); s.stop == running {
		ex.Resume(s)
	}
	ex.checkInput(s)
}

// ReceiveLater is Receive for an owner that is sending the session's output at the same time. It runs
// nothing, and ends the session's turn.
func (ex *Executor) ReceiveLater(s *Session, shared []byte, n int) {
	ex.countInput(s, n)
	if ex.store(s, shared, n); s.stop == running {
		s.stop = stopTurn
	}
	ex.checkInput(s)
}

func (ex *Executor) countInput(s *Session, n int) {
	ex.tally.Counters[command.NetIn] += int64(n)
	ex.tally.Counters[command.SocketReads]++
	ex.tally.NoteBuffers(s.inputBytes()+n, 0)
	s.touch(ex.nowMilli)
}

// store adds n new bytes in the buffer from Space to the session's input.
func (ex *Executor) store(s *Session, shared []byte, n int) {
	switch {
	case s.stop == stopEnd: // they were read only so that the client gets to read its last replies
	case s.queues():
		s.behind.Write(shared[:n])
	case s.fits(shared):
		ex.keep(s, shared[:len(s.in)-s.inAt+n])
	default:
		s.in = s.in[:len(s.in)+n]
	}
}

// keep stores the input that could not run yet.
func (ex *Executor) keep(s *Session, rest []byte) {
	if len(rest) == 0 || s.stop == stopEnd {
		ex.dropInput(s)
		return
	}
	if cap(s.in) < len(rest) {
		s.giveInput(&ex.Buffers)
		if len(rest) <= buffers.SmallBytes && s.parser.Want() <= ReadBytes {
			s.in = ex.Buffers.TakeFor(len(rest))
		} else {
			s.in = s.roomFor(len(rest), s.parser.Want())
		}
	}
	s.in, s.inAt = append(s.in[:0], rest...), 0
}

// dropInput returns the session's own input buffer.
func (ex *Executor) dropInput(s *Session) {
	s.giveInput(&ex.Buffers)
	s.in, s.inAt = nil, 0
}

// giveInput makes the buffer of s.in available to other sessions. Nobody may read it
// any more, unless it is lent. Then the garbage collector frees it after the script.
func (s *Session) giveInput(small *buffers.Pool) {
	switch {
	case s.inLent:
		s.inLent = false
		s.instance.trim.Dropped(int64(cap(s.in)))
	case cap(s.in) <= buffers.SmallBytes:
		if small != nil {
			small.Give(s.in)
		}
	case !s.instance.requests.Give(s.in):
		s.instance.trim.Dropped(int64(cap(s.in)))
	}
}

// backlog returns true if the session has input that did not run yet.
func (s *Session) backlog() bool { return s.held != nil || s.inputBytes() > 0 }

func (s *Session) inputBytes() int { return len(s.in) - s.inAt + s.behind.Len() }

// Resume runs the stored input. In one turn it takes as much from the queue as one read would supply.
func (ex *Executor) Resume(s *Session) {
	s.touch(ex.nowMilli) // a client that reads the replies to a long pipeline is not idle
	s.inAt += ex.serve(s, s.in[s.inAt:])
	if s.inAt >= len(s.in) {
		ex.dropInput(s)
	}
	switch {
	case s.stop != running:
	case s.behind.Len() > 0:
		n := s.behind.Read(s.ownSpace())
		s.in, s.stop = s.in[:len(s.in)+n], stopTurn
		ex.Buffers.Dropped(n)
	case s.eof:
		s.end()
	}
}

// anonymousInputBytes limits the input of a client that has not logged in, as in Redis.
const anonymousInputBytes = 1 << 20

// checkInput closes a client whose input is over the limit (I12).
func (ex *Executor) checkInput(s *Session) {
	pending := s.inputBytes()
	if int64(pending) <= ex.tun.QueryBufferLimit && (!s.anonymous || pending <= anonymousInputBytes) {
		return
	}
	why := "Its request is longer than client-query-buffer-limit"
	switch {
	case s.anonymous:
		why = "It has not logged in, and does not read its replies"
	case s.stop == stopBlocked:
		why = "It sent more than client-query-buffer-limit behind a command that waits"
	case s.stop != running:
		why = "It sent more than client-query-buffer-limit without reading its replies. Use shorter pipelines, or raise the limit"
	}
	ex.tally.Counters[command.QueryLimitCloses]++
	s.instance.Logf(loglevel.Warning, "Closing client %s that reached max query buffer length (qbuf %d bytes). %s", s.addr, pending, why)
	s.cutOff()
}
