package transport

import "container/heap"

// timers are the deadlines of a loop's commands that wait for keys, the earliest first. There
// can be thousands of such commands, and most end by their deadline. A connection has at most one
// timer, and only while it waits.
type timers []timer

type timer struct {
	deadlineMilli int64
	c             *conn
}

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].deadlineMilli < t[j].deadlineMilli }

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].c.timer, t[j].c.timer = i+1, j+1
}

func (t *timers) Push(x any) {
	*t = append(*t, x.(timer))
	x.(timer).c.timer = len(*t)
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	x := (*t)[last]
	(*t)[last] = timer{}
	*t = (*t)[:last]
	x.c.timer = 0
	return x
}

// startTimer begins the timer of a command that waits for keys, if it has a deadline and no timer yet.
func (l *loop) startTimer(c *conn) {
	if d := c.DeadlineMilli(); d > 0 && c.timer == 0 {
		heap.Push(&l.timers, timer{d, c})
	}
}

// stopTimer removes c's timer, if it has one.
func (l *loop) stopTimer(c *conn) {
	if c.timer > 0 {
		heap.Remove(&l.timers, c.timer-1)
	}
}

// endTimers looks at the commands whose deadline has passed.
func (l *loop) endTimers() {
	for len(l.timers) > 0 && l.timers[0].deadlineMilli <= l.ex.NowMilli() {
		c := l.timers[0].c
		l.stopTimer(c)
		l.endKeyWait(c)
	}
}

// endKeyWait continues a session whose command waits for keys, if the wait is over.
func (l *loop) endKeyWait(c *conn) {
	if c.closed || !c.Blocked() {
		return
	}
	if why, over := c.BlockOver(l.ex.NowMilli()); over {
		l.stopTimer(c) // afterRun starts it again if the command waits further
		l.ex.EndBlock(&c.Session, why)
		l.makeReady(c)
		l.afterRun(c)
	}
}
