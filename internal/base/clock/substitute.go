package clock

import (
	"sync"
	"time"
)

// substitute is nil in hapax-server.
var substitute Source

// Substitute makes System and NewTicker use src, which may be slower than the machine's clock, but not faster.
// It is for tests, which call it while no server runs in the process. nil restores the machine's clock.
func Substitute(src Source) { substitute = src }

// tickerOn is NewTicker on the monotonic clock of src.
func tickerOn(src Source, period time.Duration) (ticks <-chan time.Time, stop func()) {
	out, stopped := make(chan time.Time, 1), make(chan struct{})
	_, startNano := src.Read()
	go func() {
		for due, wait := period, period; ; {
			select {
			case <-stopped:
				return
			case <-time.After(max(wait, time.Millisecond)):
			}
			wallNano, monoNano := src.Read()
			passed := time.Duration(monoNano - startNano)
			if passed >= due {
				due = passed.Truncate(period) + period
				select {
				case out <- time.Unix(0, wallNano):
				default:
				}
			}
			wait = due - passed
		}
	}()
	return out, sync.OnceFunc(func() { close(stopped) })
}
