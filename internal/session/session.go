// Package session serves connections without their sockets: requests in, replies out.
//
// A Session is the state of one connection, and an Instance is the server that all sessions share. An
// Executor runs the requests of sessions. It also does the server's background writes, such as expiry
// and eviction, because these need its transaction and its room in the log. One of three owners moves
// the bytes: an event loop, a goroutine (both in package transport), or a caller without a socket (Direct).
//
// The way of a request:
//
//	input.go       Receive takes its bytes
//	parseahead.go  finds its command and keys
//	dispatch.go    may it run, must it wait, is there room, run it
//	run.go         locks the shards, calls the handler, appends the records to the log
//	output.go      Releasable lets the reply leave when the log is durable
//
// The package never touches a socket or a file.
package session

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/notify/keywatch"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/session/buffers"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// stopReason says why a session runs no commands at present.
type stopReason uint8

const (
	running     stopReason = iota
	stopBarrier            // the next command waits until all earlier replies are durable and sent
	stopOutput             // too much unsent output: the client must read first (I12)
	stopBlocked            // a blocking command waits for its condition
	stopTurn               // it used up its time in this round
	stopEnd                // the connection will close; nothing more runs
)

// Session is one connection without its socket: bytes in, bytes out. Only its owner may
// use it. Other goroutines see its client record.
//
// Received bytes are parsed in the buffer that they were read into. in keeps only
// requests that could not run yet, and out only replies that could not be sent yet. An
// idle session has neither buffer.
type Session struct {
	client // what other connections see

	instance  *Instance
	state     command.Session
	parser    resp.Parser
	tuned     *Tunables // the tunables that the parser's limits come from
	anonymous bool      // whether the client still had to log in at that time

	in     []byte // in[inAt:] has not run yet. It starts at a request's first byte
	inAt   int
	inLent bool          // a suspended script may read in, so no other session may get it
	behind buffers.Queue // what follows in
	held   [][]byte      // a waiting inline request. Parsing it again would unquote it twice
	stop   stopReason

	heldSinceMilli int64 // T at which held ran first, if it has waited for keys

	out     []byte // replies: sent up to sent, may be sent up to upTo
	sent    int
	upTo    int
	mark    int // replies up to here may be sent once markLSN is durable
	markLSN journal.LSN
	need    journal.LSN // the greatest LSN that the replies in out depend on (I5)

	pieces     []resp.Piece // lent values in the replies
	piecesSent int          // number of pieces already sent
	lentBytes  int          // total size of the unsent pieces

	mail        mailbox
	mailWaits   bool // until a command has run (see TakeMail)
	watching    keywatch.Watcher
	owesBytes   int64 // bytes that a write waiting for room must still evict, 0 for none
	block       command.Block
	fetch       *fetch                      // of the next request, see ondisk.go
	confirmed   func() (over, current bool) // of the next request, see askQuorum
	keyWait     *keyWait                    // while the blocked command waits for keys
	forScript   bool                        // the block waits for a script, its own or another one, or for the disk
	turnNano    int64                       // start of this turn, 0 if the clock was not read yet
	closing     bool                        // close once out is sent
	eof         bool                        // the client will send no more
	cut         bool                        // close now and send nothing more: over a limit, or an attack
	lastReply   int                         // size of the last reply, which output limits do not count
	metaChanged bool                        // what CLIENT LIST shows may have changed
	ledHere     bool                        // this node has led while it served the client
	loginWaited bool                        // the next login has waited because of failures before it

	forSentinel  bool // the client takes this node for a Sentinel, and for nothing else
	answeredLate bool // the leader has let it wait for the address of the master
}

// Init prepares s as a new session. addr and laddr are both ends of its connection, and fd is
// its descriptor, -1 for none.
func (s *Session) Init(c *Instance, o Owner, addr, laddr string, fd int, unixSocket bool) {
	s.instance = c
	s.client.open(c, o, addr, laddr, fd, unixSocket)
	s.state.ID = s.id
	s.state.User = c.Users.Default
	s.state.Addr = addr
	s.state.Proto = 2
	s.state.Authenticated = c.Users.Default.Rights().Open()
	s.metaChanged = true
}

// Running returns true if the session runs the requests that it receives.
func (s *Session) Running() bool { return s.stop == running }

// Reads returns true if the session is ready for more requests.
func (s *Session) Reads() bool { return s.stop == running && !s.eof }

// ReadsWhileBlocked returns true if a command waits, and the owner must read on to see whether the client
// leaves: the end of the input comes behind all requests. A client that has not logged in gets no memory for that.
func (s *Session) ReadsWhileBlocked() bool {
	return s.stop == stopBlocked && !s.forScript && (!s.anonymous || s.behind.Len() == 0)
}

// AtEOF returns true after InputEnded.
func (s *Session) AtEOF() bool { return s.eof }

// waitsForOutput returns true if the session stopped until its client has read more.
func (s *Session) waitsForOutput() bool { return s.stop == stopBarrier || s.stop == stopOutput }

// TurnOver returns true if the session stopped only so that others get their turn.
func (s *Session) TurnOver() bool { return s.stop == stopTurn }

// Blocked returns true while a blocking command waits.
func (s *Session) Blocked() bool { return s.stop == stopBlocked }

// WaitsForScript returns true if the session is blocked by a script that takes long. The client did not
// ask to wait, so its requests run and are answered even if it ends its input meanwhile.
func (s *Session) WaitsForScript() bool { return s.forScript }

// WaitsForKeys returns true while a command such as BLPOP waits.
func (s *Session) WaitsForKeys() bool { return s.keyWait != nil }

// DeadlineMilli returns the time at which a blocking command ends its wait, 0 for never.
func (s *Session) DeadlineMilli() int64 { return s.block.DeadlineMilli }

// WaitsFirmly returns true if nothing but its condition may end a blocking command.
func (s *Session) WaitsFirmly() bool { return s.block.Firm }

// Cut returns true if the connection is to be closed without another reply.
func (s *Session) Cut() bool { return s.cut }

// Need returns the greatest LSN that the unsent replies depend on (I5).
func (s *Session) Need() journal.LSN { return s.need }

// hold keeps a copy of an inline request that must wait.
func (s *Session) hold(args [][]byte) {
	s.held = copyArgs(args)
}

// end stops the session for good. Replies in out are still sent.
func (s *Session) end() {
	s.stop, s.closing = stopEnd, true
	s.inAt, s.held = len(s.in), nil // the running command may still read in, so in itself stays
	s.instance.trim.Dropped(int64(s.behind.Len()))
	s.behind = buffers.Queue{}
}

// cutOff stops the session for good and discards its unsent replies.
func (s *Session) cutOff() {
	s.cut = true
	s.end()
}

// Release frees what a session holds when its connection closes. CLIENT LIST does not show it
// any more.
func (s *Session) Release(b *buffers.Pool) {
	s.instance.clients.remove(s)
	if s.blocked.Load() != notBlocked {
		s.dropBlock()
	}
	s.stopWaitingForKeys()
	s.stopListening()
	s.cutOff()
	s.dropOutput(b)
	s.giveInput(b)
	s.in, s.inAt = nil, 0
}

// stopListening ends everything that tells the session what others do.
func (s *Session) stopListening() {
	s.unwatch()
	s.instance.hub.Leave(s, &s.state.Subscriptions)
	if s.state.Monitor {
		s.instance.monitors.remove(s)
	}
	s.instance.caches.Off(s.state.Cache)
	s.state.Cache = nil
}

// InputEnded tells the session that its client will send nothing more. All received
// requests are answered, then the connection closes. A blocked session closes at once,
// as in Redis.
func (s *Session) InputEnded() {
	s.eof = true
	switch s.stop {
	case running:
		s.end()
	case stopBlocked:
		if !s.forScript {
			s.cutOff()
		}
	}
}

// Unpause lets a stopped session continue if the reason for its stop is gone. It
// returns true if the session has input to process at once.
func (s *Session) Unpause(tun *Tunables, durable journal.LSN) bool {
	switch s.stop {
	case stopBarrier:
		if s.Unsent() > 0 || s.need > durable {
			return false
		}
	case stopOutput:
		if int64(s.Unsent()) > tun.OutputPauseBytes/2 {
			return false
		}
	case stopTurn:
	default:
		return false
	}
	s.stop = running
	return s.backlog() || s.eof || s.mailWaits
}

// Finished returns true when the connection is to be closed now.
func (s *Session) Finished() bool {
	return s.cut || s.closing && s.Unsent() == 0
}
