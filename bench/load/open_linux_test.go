package load

import (
	"sync/atomic"
	"testing"
	"time"
)

// All operations are planned within a few milliseconds, and wait behind the first. A closed loop would count one stall.
func TestOpenLoopCountsAStallForAllThatWait(t *testing.T) {
	var requests atomic.Int32
	addr := fake(t, func([]string) string {
		if requests.Add(1) == 1 {
			time.Sleep(100 * time.Millisecond)
		}
		return "+OK\r\n"
	})
	result, err := RunOpen(OpenPlan{Addr: addr, Clients: 1, Operations: 20, PerSecond: 10_000, RequestsEach: 2, New: sets("v")})
	if err != nil {
		t.Fatal(err)
	}
	if result.Requests != 20 || requests.Load() != 40 || result.Milli(0.1) < 90 {
		t.Errorf("%d operations, %d requests, a tenth within %v ms", result.Requests, requests.Load(), result.Milli(0.1))
	}
}
