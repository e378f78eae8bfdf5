package transport

import (
	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/rawio"
	"github.com/hapaxkv/hapax/internal/transport/netpoll"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// readAll reads once from each readable connection and runs the requests. If a socket
// has more data, epoll reports it again. A read may return requests that were sent
// while others were running, and a lease must not begin before its request was sent. So
// T is read again before each batch of reads except the round's first.
func (l *loop) readAll() {
	for rest := l.readable; len(rest) > 0; {
		if len(rest) < len(l.readable) {
			l.ex.ReadClock()
		}
		n := min(len(rest), len(l.calls.slots))
		if n > 1 {
			l.readSome(rest[:n])
		} else {
			c := rest[0]
			got, err := rawio.Read(c.FD(), c.room(l.shared))
			l.received(c, l.shared, got, err)
		}
		rest = rest[n:]
	}
	clear(l.readable)
	l.readable = l.readable[:0]
}

// readSome reads from several connections, and then runs their requests. Without io_uring, hold mode takes about 5% less
// CPU this way than if each request runs right after its read.
func (l *loop) readSome(conns []*conn) {
	l.fillSlots(conns)
	l.prefetch(conns)
	for i, c := range conns {
		if r := l.calls.reads[i]; !c.closed {
			l.received(c, l.calls.slots[i], r.sizeBytes, r.err)
		}
	}
}

// fillSlots reads from each connection into its slot, if possible with one system call.
func (l *loop) fillSlots(conns []*conn) {
	calls := l.calls
	if calls.fit(len(conns)) == 1 {
		for i, c := range conns {
			calls.reads[i].sizeBytes, calls.reads[i].err = rawio.Read(c.FD(), c.room(calls.slots[i]))
		}
		l.ex.ReadClock() // a request may have been sent during these calls
		return
	}
	for i, c := range conns {
		calls.Recv(c.FD(), c.room(calls.slots[i]))
	}
	l.runCalls()
	for i := range conns {
		calls.reads[i].sizeBytes, calls.reads[i].err = calls.Result(i)
	}
	calls.Reset()
}

// prefetch guesses the key of each connection's request, and prefetches the memory for
// all of these lookups together, as for a pipeline. Without it, a tenth of the time of
// GET without pipelining over a million keys was spent waiting for memory, one key
// after the other.
func (l *loop) prefetch(conns []*conn) {
	for i, c := range conns {
		if n := l.calls.reads[i].sizeBytes; n > 0 && c.tls == nil {
			l.ex.Expect(&c.Session, l.calls.slots[i], n)
		}
	}
	l.ex.PrefetchExpected()
}

// received processes the result of a read from c into buf.
func (l *loop) received(c *conn, buf []byte, n int, err error) {
	switch {
	case n > 0 && c.tls != nil:
		if !l.decrypt(c, buf[:n]) {
			l.close(c)
			return
		}
	case n > 0:
		l.ex.Receive(&c.Session, buf, n)
	case n == 0 && err == nil:
		c.InputEnded()
	case err == unix.EAGAIN || err == unix.EINTR:
		return
	default: // reset or timed out: the client has gone
		l.closeAfter(c, err)
		return
	}
	l.afterRun(c)
}

// flush sends c's durable replies and then decides how the connection continues.
func (l *loop) flush(c *conn) {
	durable := l.instance.Engine.Durable()
	if l.sendable(c, durable) {
		l.write(c)
	}
	l.flushed(c, durable)
}

// writeBytes limits how much one connection may send in a round. Copying to the socket
// takes the loop's time, so a larger limit would make others wait for a large reply.
// The 64 extra bytes are for the protocol around a bulk string of 256 KiB, so that it
// takes one round. Sending the rest of a reply later costs four more system calls.
const writeBytes = 256<<10 + 64

// write sends c's first durable replies, up to writeBytes.
func (l *loop) write(c *conn) {
	if c.tls != nil || !c.Lends() {
		b := l.front(c)
		n, err := rawio.Write(c.FD(), b)
		l.sent(c, len(b), n, err)
		return
	}
	parts, size := c.AppendFront(l.parts[:0], writeBytes)
	n, err := writePartsNow(c.FD(), parts)
	clear(parts)
	l.parts = parts
	l.sent(c, size, n, err)
}

// flushSome does what flush does for the first n of conns, with one system call. It
// skips closed connections. durable is the LSN up to which replies could be sent.
func (l *loop) flushSome(conns []*conn) (n int, durable journal.LSN) {
	durable = l.instance.Engine.Durable()
	n = l.calls.fit(len(conns))
	if n == 1 {
		if c := conns[0]; !c.closed {
			l.flush(c)
		}
		return n, durable
	}
	for _, c := range conns[:n] {
		if c.closed {
			continue
		}
		switch {
		case !l.sendable(c, durable):
		case c.tls == nil && c.Lends():
			l.sendParts(c)
		default:
			l.calls.send(c, l.front(c))
		}
	}
	l.runCalls()
	for i, s := range l.calls.sends {
		n, err := l.calls.Result(i)
		l.sent(s.c, s.sizeBytes, n, err)
	}
	l.calls.Reset()
	for _, c := range conns[:n] {
		l.flushed(c, durable)
	}
	return n, durable
}

// joinBytes is how much output in several parts, such as messages, is copied so that it can be sent
// together with that of others. For more, a system call of its own costs little.
const joinBytes = 16 << 10

// sendParts sends output in several parts with the vector, or with a call of its own.
func (l *loop) sendParts(c *conn) {
	parts, size := c.AppendFront(l.parts[:0], writeBytes)
	l.parts = parts
	switch {
	case len(parts) == 1:
		l.calls.send(c, parts[0])
	case size <= joinBytes:
		joined := l.calls.slots[len(l.calls.sends)][:0] // nothing is being read now
		for _, part := range parts {
			joined = append(joined, part...)
		}
		l.calls.send(c, joined)
	default:
		l.write(c)
		return
	}
	clear(parts)
}

// sendable returns true if something can be written to c now.
func (l *loop) sendable(c *conn, durable journal.LSN) bool {
	return (c.Releasable(durable) > 0 || c.sealed() > 0) && !c.full && !c.Cut()
}

// sent processes the result of writing size bytes. A connection that used up its share
// of the round is treated like one with a full socket: it continues in the next round,
// when epoll reports that the socket has room.
func (l *loop) sent(c *conn, size, n int, err error) {
	if n > 0 {
		l.ex.CountSent(n)
		if c.tls != nil {
			c.tls.Sent(n)
		} else {
			c.MarkSent(&l.ex.Buffers, n)
		}
	}
	switch {
	case err == unix.EAGAIN || err == unix.EINTR || err == nil && (n < size || c.MayContinue()):
		c.full = true
	case err != nil: // the client went away
		l.closeAfter(c, err)
	}
}

// closeAfter closes c after a read or a write has failed. No client can cause the errors with which a filter of system
// calls answers. They hit every connection, so only the first one is logged.
func (l *loop) closeAfter(c *conn, err error) {
	if (err == unix.EPERM || err == unix.EACCES || err == unix.ENOSYS) && !l.all.denied.Swap(true) {
		l.instance.Logf(loglevel.Warning, "Closing client %s, because the system denies a call on its socket: %v. "+
			"If a filter of system calls is in use, such as seccomp, allow recvfrom and sendto. This is logged only once", c.Addr(), err)
	}
	l.close(c)
}

// flushed closes the session if it has finished. Otherwise it lets the session continue
// if it was waiting for its replies to be sent.
func (l *loop) flushed(c *conn, durable journal.LSN) {
	if c.closed {
		return
	}
	if c.Finished() && (c.sealed() == 0 || c.Cut()) || l.ex.OverHardLimit(&c.Session) {
		l.close(c)
		return
	}
	if c.Unpause(l.ex.Tunables(), durable) {
		l.makeReady(c)
	}
	l.watch(c)
}

// watch chooses what epoll reports for c. A full socket is watched for room, and a blocked
// session for the end of its client's input. A session that takes no input at present is
// still watched for input until some arrives (see handle). Most stops end within the round,
// and every change is a system call.
func (l *loop) watch(c *conn) {
	want := c.has & netpoll.Read
	if c.Reads() || c.readsAhead() {
		want = netpoll.Read
	}
	if c.Blocked() && !c.WaitsForScript() {
		want |= netpoll.HalfUp
	}
	if c.full {
		want |= netpoll.Write
	}
	l.interest(c, want)
}

// readsAhead returns true if c must be read although its session has stopped. Many clients write a whole
// pipeline before they read, so a full socket gets room only after that. A session that waits for its turn, for the
// log or for a script continues without the client, and the requests stay in the socket.
func (c *conn) readsAhead() bool { return (c.full || c.ReadsWhileBlocked()) && !c.AtEOF() }

func (l *loop) interest(c *conn, want netpoll.Interest) {
	if c.closed || want == c.has {
		return
	}
	if err := l.poll.Modify(c.FD(), want); err != nil {
		l.instance.Logf(loglevel.Warning, "Closing client %s, because its socket cannot be watched: %v", c.Addr(), err)
		l.close(c)
		return
	}
	c.has = want
}

// close ends a connection. Its descriptor is closed only after the round. Until then
// the system cannot reuse the number, so an event of this round cannot reach another
// connection.
func (l *loop) close(c *conn) {
	if c.closed {
		return
	}
	c.closed = true
	c.endTLS()
	c.Release(&l.ex.Buffers)
	l.stopTimer(c)
	l.conns[c.FD()] = nil
	l.toClose = append(l.toClose, c.FD())
}

func (l *loop) closeSockets() {
	for _, fd := range l.toClose {
		unix.Close(fd)
	}
	l.toClose = l.toClose[:0]
}
