package storetest

import (
	"cmp"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// Memory is the queues of one route, on the caller's clock. It has no orders and no leases. The simulation runs on it,
// and the suite compares each store with it.
type Memory struct {
	queues    map[inbox.Queue][]*stored
	names     [2][]inbox.Queue // sorted: of new events, and of retries
	events    map[string]*stored
	running   []inbox.Run
	nextMicro int64
}

type stored struct {
	inbox.Delivery
	due time.Time
}

// NewMemory returns empty queues.
func NewMemory() *Memory {
	return &Memory{queues: map[inbox.Queue][]*stored{}, events: map[string]*stored{}}
}

// Add stores a new event.
func (m *Memory) Add(now time.Time, e *inbox.Event) {
	m.events[e.ID] = &stored{ID: e.ID, Received: now, Event: e}
	m.enqueue(m.events[e.ID], inbox.NewQueue(e.Lane()), now)
}

// Retry is an operator's retry of a waiting event that does not run.
func (m *Memory) Retry(now time.Time, id string) {
	e := m.events[id]
	e.Progress = e.Progress.AfterRetry(inbox.Waiting, now)
	m.leave(e)
	m.enqueue(e, inbox.Requested, now)
}

func (m *Memory) namesOf(q inbox.Queue) *[]inbox.Queue {
	if q.IsRetry() {
		return &m.names[1]
	}
	return &m.names[0]
}

func (m *Memory) enqueue(e *stored, q inbox.Queue, due time.Time) {
	e.Queue, e.due = q, due
	names := m.namesOf(q)
	if i, found := slices.BinarySearch(*names, q); !found {
		*names = slices.Insert(*names, i, q)
	}
	i, _ := slices.BinarySearchFunc(m.queues[q], due, func(other *stored, due time.Time) int { return cmp.Or(other.due.Compare(due), -1) })
	m.queues[q] = slices.Insert(m.queues[q], i, e)
}

func (m *Memory) leave(e *stored) {
	i, names := slices.Index(m.queues[e.Queue], e), m.namesOf(e.Queue)
	if m.queues[e.Queue] = slices.Delete(m.queues[e.Queue], i, i+1); len(m.queues[e.Queue]) == 0 {
		*names = slices.DeleteFunc(*names, func(q inbox.Queue) bool { return q == e.Queue })
	}
}

func (m *Memory) window(now time.Time, names []inbox.Queue, after inbox.Queue, most int) []inbox.Front {
	first, found := slices.BinarySearch(names, after)
	if found {
		first++
	}
	fronts := make([]inbox.Front, min(len(names), inbox.WindowQueues))
	for i := range fronts {
		f := &fronts[i]
		f.Queue = names[(first+i)%len(names)]
		queue := m.queues[f.Queue]
		f.Events = make([]inbox.Queued, min(most, len(queue)))
		for j := range f.Events {
			f.Events[j] = inbox.Queued{ID: queue[j].ID, Queue: f.Queue, DueIn: queue[j].due.Sub(now)}
		}
	}
	return fronts
}

// Exchange is that of inbox.Store.
func (m *Memory) Exchange(now time.Time, t inbox.Turn) inbox.Work {
	for _, r := range t.Reports {
		e := m.events[r.ID]
		m.running = slices.DeleteFunc(m.running, func(run inbox.Run) bool { return run.ID == r.ID })
		if e.Progress = r.Progress; r.State == inbox.Waiting && r.Delay > 0 {
			m.enqueue(e, r.Queue, now.Add(r.Delay))
		} else if r.State == inbox.Waiting {
			m.enqueue(e, e.Queue, e.Received)
		}
	}
	w := inbox.Work{Cursor: t.Cursor}
	most, fromMicro := t.Allowance(now.UnixMicro(), m.nextMicro)
	if free := min(most, t.Running-len(m.running)); free > 0 {
		retries := m.window(now, m.names[1], t.Cursor.Retry, free)
		choice := t.Pick(m.running, m.window(now, m.names[0], t.Cursor.New, free), retries, most)
		w.Cursor, w.Next, w.RetryQueues = choice.Cursor, choice.Next, make([]inbox.Queue, len(retries))
		for i, f := range retries {
			w.RetryQueues[i] = f.Queue
		}
		for _, taken := range choice.Taken {
			e := m.events[taken.ID]
			m.leave(e)
			d := e.Delivery
			if d.Turn = t.Number; d.Queue.IsRetry() && !e.due.Equal(e.Received) {
				d.Late = -taken.DueIn
			}
			w.Deliveries, m.running = append(w.Deliveries, d), append(m.running, inbox.Run{ID: d.ID, Turn: d.Turn, Queue: d.Queue})
		}
	}
	allowedMicro := fromMicro + int64(len(w.Deliveries))*t.Interval.Microseconds()
	if w.Deliveries != nil {
		m.nextMicro = allowedMicro
	}
	if allowedMicro > now.UnixMicro() {
		w.Next = time.UnixMicro(allowedMicro).Sub(now)
	}
	w.Running = slices.Clone(m.running)
	return w
}
