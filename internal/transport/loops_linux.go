package transport

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/transport/netpoll"
)

// loops are event loops. Any number of them is correct, because they share only the store with
// its locks and the log.
type loops struct {
	instance *session.Instance
	list     []*loop
	turn     atomic.Uint32 // number of connections that loops have got
	tls      handshakes
	batched  atomic.Bool  // one system call reads or writes many sockets
	signals  atomic.Int64 // number of Signals
	halting  atomic.Bool
	denied   atomic.Bool // it has been logged that the system denies a call on a socket

	mu     sync.RWMutex // held by wake-ups, so that no poller is closed meanwhile
	closed bool
}

func newLoops(c *session.Instance, o Options) (Transport, error) {
	a := &loops{instance: c, tls: newHandshakes()}
	for range o.Loops {
		poll, err := netpoll.New()
		if err != nil {
			a.closePollers()
			return nil, err
		}
		poll.Eager = true
		calls, err := newSocketCalls(!o.NoURing)
		if err != nil {
			c.Logf(loglevel.Notice, "Using one system call per socket, because io_uring is not available: %v", err)
		}
		a.batched.Store(calls.Vector != nil)
		l := &loop{
			instance: c, all: a, poll: poll, calls: calls, acks: acks{lender: o.Lender},
			ex:     c.NewExecutor(session.ByLoop),
			shared: make([]byte, session.ReadBytes),
			done:   make(chan struct{}),
		}
		l.inLoop.Store(true)
		a.list = append(a.list, l)
	}
	return a, nil
}

func (a *loops) Name() string  { return "epoll" }
func (a *loops) Batched() bool { return a.batched.Load() }

func (a *loops) Start(ls []Listener) error {
	for _, ln := range ls {
		if ln.TLS != nil {
			go acceptAll(a.instance, ln, func(socket net.Conn) { a.Adopt(socket, ln.TLS, nil) })
			continue
		}
		if err := a.list[0].takeListener(ln); err != nil {
			a.list[0].closeAcceptors()
			a.closePollers()
			return err
		}
	}
	for _, l := range a.list {
		go l.run()
	}
	return nil
}

// next returns the loop for the next connection, each loop in turn.
func (a *loops) next() *loop { return a.list[int(a.turn.Add(1))%len(a.list)] }

func (a *loops) Wake() {
	for _, l := range a.list {
		if l.waiting.Load() > 0 {
			a.wakeLoop(l)
		}
	}
}

func (a *loops) Signal() {
	a.signals.Add(1)
	for _, l := range a.list {
		a.wakeLoop(l)
	}
}

func (a *loops) wakeLoop(l *loop) {
	l.wakes.Add(1)
	if !l.asleep.Load() {
		return // it looks before it waits
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	if !a.closed {
		l.poll.Wake()
	}
}

// Pause stops each loop at the beginning of a round.
func (a *loops) Pause() (resume func()) {
	goOn := make(chan struct{})
	for _, l := range a.list {
		o := pauseOrder{reached: make(chan struct{}), goOn: goOn}
		l.post(func(in *inbox) { in.pauses = append(in.pauses, o) })
		select {
		case <-o.reached:
		case <-l.done:
		}
	}
	return func() { close(goOn) }
}

func (a *loops) Halt() {
	a.halting.Store(true)
	for _, l := range a.list {
		a.wakeLoop(l)
	}
	for _, l := range a.list {
		<-l.done
	}
	a.tls.end()
	// A loop may have got a new connection after it ended.
	for _, l := range a.list {
		l.readInbox()
		l.closeAll()
	}
	a.closePollers()
}

func (a *loops) closePollers() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for _, l := range a.list {
		l.poll.Close()
		l.calls.close()
	}
}

func (a *loops) SyncPlace() string {
	for _, l := range a.list {
		if !l.inLoop.Load() {
			return "syncer"
		}
	}
	return "loop"
}

func (a *loops) Parked() int64 {
	var n int64
	for _, l := range a.list {
		n += l.parkedN.Load()
	}
	return n
}

// shutDownWaitMilli is how often a loop that stops looks whether haltGrace is over.
const shutDownWaitMilli = 50

// shutDown ends the loop. It stops accepting connections, commits, gives clients one
// second to read their replies, and closes all connections. If the log is poisoned, no
// reply is sent (I8).
func (l *loop) shutDown() {
	l.closeAcceptors()
	l.acks.giveBack()
	l.place = placeChooser{}
	if l.instance.Err() == nil {
		l.lastCommit()
	}
	l.sendLastReplies()
	l.closeAll()
	l.ex.End()
	l.ex.Close()
}

// sendLastReplies returns when all replies are sent, or after haltGrace.
func (l *loop) sendLastReplies() {
	over, stop := clock.NewTicker(haltGrace)
	defer stop()
	for l.instance.Err() == nil && l.hasUnsent() {
		select {
		case <-over:
			return
		default:
		}
		events, err := l.poll.Wait(shutDownWaitMilli)
		if err != nil {
			return
		}
		for i := range events {
			if e := &events[i]; e.FD < len(l.conns) && l.conns[e.FD] != nil {
				l.shutDownEvent(l.conns[e.FD], e)
			}
		}
	}
}

// lastCommit makes all replies durable and sends them.
func (l *loop) lastCommit() {
	l.ex.Observe(l.instance.Engine.Last())
	if err := l.ex.Commit(); err != nil {
		l.instance.Fail(err)
		return
	}
	for _, c := range l.conns {
		if c != nil {
			l.flush(c)
		}
	}
}

// hasUnsent returns true if some client has unread replies.
func (l *loop) hasUnsent() bool {
	for _, c := range l.conns {
		if c != nil && (c.Unsent() > 0 || c.sealed() > 0) {
			return true
		}
	}
	return false
}

func (l *loop) shutDownEvent(c *conn, e *netpoll.Event) {
	switch {
	case e.Down:
		l.close(c)
	case e.Writable:
		c.full = false
		l.flush(c)
	default:
		l.interest(c, c.has&netpoll.Write) // no more requests
	}
}

func (l *loop) closeAll() {
	for _, c := range l.conns {
		if c != nil {
			l.close(c)
		}
	}
	l.closeSockets()
}
