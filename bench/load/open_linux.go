package load

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// openLoop begins each operation at its planned time, on a connection that is free.
type openLoop struct {
	loop
	plan     *OpenPlan
	timer    int        // a timerfd, because the timeout of epoll counts whole milliseconds
	arrivals *rand.Rand // the same for every server
	nextNano int64      // planned time of the next operation
	begun    int
	free     []int       // connections
	running  []operation // by connection
}

type operation struct {
	plannedNano int64
	replies     int
}

const timerEvent = -1 // in place of a connection's number

func runOpen(p *OpenPlan) (result Result, err error) {
	l := &openLoop{plan: p, arrivals: rand.New(rand.NewPCG(1, 2)), running: make([]operation, p.Clients)}
	l.results = make([]Result, 1)
	defer l.close()
	if err := l.connect(&Plan{Addr: p.Addr, TLS: p.TLS, Groups: []Group{{Clients: p.Clients, Pipeline: p.Pipeline, New: p.New}}}); err != nil {
		return result, err
	}
	for i := range p.Clients {
		l.free = append(l.free, i)
	}
	l.timer, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC)
	if err != nil {
		return result, err
	}
	defer unix.Close(l.timer)
	err = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, l.timer, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: timerEvent})
	if p.Begin != nil {
		p.Begin()
	}
	l.began = time.Now()
	if !p.Since.IsZero() {
		l.nextNano = int64(p.Since.Sub(l.began))
	}
	for err == nil && !l.ended() {
		err = l.round()
	}
	l.stop(l.nowNano())
	l.results[0].UnansweredSince = l.unansweredSince()
	return l.results[0], err
}

func (l *openLoop) unansweredSince() time.Time {
	oldestNano := l.nextNano
	for i, op := range l.running {
		if !slices.Contains(l.free, i) {
			oldestNano = min(oldestNano, op.plannedNano)
		}
	}
	return l.began.Add(time.Duration(oldestNano))
}

func (l *openLoop) ended() bool {
	n := l.results[0].Requests
	return n >= int64(l.plan.Operations) || n > 0 && l.plan.Done != nil && l.plan.Done()
}

func (l *openLoop) round() error {
	if err := l.beginDue(); err != nil {
		return err
	}
	var events [64]unix.EpollEvent
	n, err := unix.EpollWait(l.epoll, events[:], int(stallNano/1e6))
	switch {
	case errors.Is(err, unix.EINTR):
		return nil
	case err != nil:
		return fmt.Errorf("epoll_wait: %w", err)
	case n == 0:
		return fmt.Errorf("no reply for %v", time.Duration(stallNano))
	}
	for _, e := range events[:n] {
		if e.Fd != timerEvent {
			err = errors.Join(err, l.flush(int(e.Fd)), l.advance(int(e.Fd)))
		}
	}
	return err
}

// beginDue begins the operations whose time has come, and sets the timer for the next one.
func (l *openLoop) beginDue() error {
	for l.begun < l.plan.Operations && len(l.free) > 0 {
		waitNano := l.nextNano - l.nowNano()
		if waitNano > 0 {
			return unix.TimerfdSettime(l.timer, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(waitNano)}, nil)
		}
		i := l.free[len(l.free)-1]
		l.free = l.free[:len(l.free)-1]
		l.running[i] = operation{plannedNano: l.nextNano}
		l.nextNano += int64(l.arrivals.ExpFloat64() / l.plan.PerSecond * 1e9)
		l.begun++
		if err := l.send(i); err != nil {
			return err
		}
	}
	return unix.TimerfdSettime(l.timer, 0, &unix.ItimerSpec{}, nil)
}

// advance reads replies, and then sends the operation's next batch or ends it.
func (l *openLoop) advance(i int) error {
	replies, err := l.readReplies(l.conns[i])
	if err != nil || replies == 0 {
		return err
	}
	op := &l.running[i]
	op.replies += replies
	if l.conns[i].waiting > 0 {
		return nil
	}
	if op.replies < l.plan.RequestsEach {
		return l.send(i)
	}
	l.results[0].count(1, l.nowNano()-op.plannedNano)
	l.free = append(l.free, i)
	return nil
}
