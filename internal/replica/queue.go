package replica

import "sync"

// queue collects things for a goroutine that is busy.
type queue[T any] struct {
	mu   sync.Mutex
	list []T
}

func (q *queue[T]) put(v ...T) {
	q.mu.Lock()
	q.list = append(q.list, v...)
	q.mu.Unlock()
}

func (q *queue[T]) take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}

func (q *queue[T]) filled() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list) > 0
}

// bell wakes a goroutine. It has space for one signal, so all rings while that goroutine works cause one more round.
type bell chan struct{}

func newBell() bell { return make(bell, 1) }

func (b bell) ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// serve calls work after each ring, until stop is closed.
func (b bell) serve(stop <-chan struct{}, work func()) {
	for {
		select {
		case <-stop:
			return
		case <-b:
			work()
		}
	}
}
