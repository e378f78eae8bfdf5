// Package load drives a server of the Redis protocol in closed loops: a
// connection sends a batch of requests, waits for all replies, and sends the next
// batch. One goroutine drives all connections and allocates nothing per request,
// so that the server is measured and not the client. A closed loop sends no
// requests while the server stands still: a stall counts once for each connection,
// not for all requests that an open loop would have sent meanwhile. RunOpen is such a loop.
//
// Every reply is compared with the expected one, and another reply ends the run.
// The package needs epoll: on other systems than Linux, Run returns an error.
package load

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Plan is one run.
type Plan struct {
	Addr     string        // host and port
	TLS      *tls.Config   // nil: plain connections
	Warmup   time.Duration // driven but not counted
	Duration time.Duration // counted; 0: until the groups have sent their Requests
	Begin    func()        // called just before the counting begins; may be nil
	End      func()        // called just after it has ended, while the load still runs; may be nil
	Groups   []Group       // run at the same time
}

// Group is some connections that do the same.
type Group struct {
	Clients  int
	Pipeline int // requests of a batch; 0: one
	Requests int // of all clients together; 0: until the Duration is over
	New      func(client int) Source
}

// Source appends the next request of a connection to b, and says which reply must
// come.
type Source func(b []byte) ([]byte, Want)

// Want is an expected reply. The zero value is any reply but an error.
type Want struct {
	Head  string  // the first string or number in it; "": any
	Bytes int     // of all bulk strings in it; 0: any
	Token *[]byte // if set, it gets the second string of the reply
}

// Values of Bytes that are no sizes.
const (
	NotNull = -1 // any string that exists
	Null    = -2
)

func (w Want) check(r *reply) error {
	if r.kind == '-' || w.Head != "" && w.Head != string(r.head) || w.Bytes > 0 && w.Bytes != r.bytes || w.Bytes == NotNull && r.head == nil ||
		w.Bytes == Null && r.head != nil {
		return fmt.Errorf("the reply is %c%q with %d bytes, want %q with %d", r.kind, r.head, r.bytes, w.Head, w.Bytes)
	}
	if w.Token != nil {
		*w.Token = append((*w.Token)[:0], r.second...)
	}
	return nil
}

// Result is what one group did while it was counted.
type Result struct {
	Requests int64 // replies that came
	Seconds  float64
	Latency  *hdrhistogram.Histogram // nanoseconds from sending the batch to reading the reply

	UnansweredSince time.Time // only from RunOpen: the planned time of the oldest operation that has not ended
}

// Latencies are kept from 100 ns to two minutes, to three digits.
const (
	leastNano = 100
	mostNano  = int64(2 * time.Minute)
)

func (r *Result) count(replies int, nano int64) {
	r.Requests += int64(replies)
	r.Latency.RecordValues(min(max(nano, leastNano), mostNano), int64(replies))
}

// Add counts the requests of another run too.
func (r *Result) Add(other Result) {
	r.Requests += other.Requests
	r.Seconds += other.Seconds
	if r.Latency == nil {
		r.Latency = other.Latency
	} else if other.Latency != nil {
		r.Latency.Merge(other.Latency)
	}
}

// Rate is requests a second.
func (r *Result) Rate() float64 { return float64(r.Requests) / r.Seconds }

// Milli is the latency at a quantile from 0 to 1, in milliseconds.
func (r *Result) Milli(quantile float64) float64 {
	return float64(r.Latency.ValueAtQuantile(quantile*100)) / 1e6
}

// Run drives the plan to its end. The results are in the order of the groups.
func Run(p Plan) ([]Result, error) {
	if len(p.Groups) == 0 {
		return nil, fmt.Errorf("a plan without groups")
	}
	for i, g := range p.Groups {
		if g.Clients < 1 || (g.Requests == 0) != (p.Duration > 0) {
			return nil, fmt.Errorf("group %d needs clients, and either requests or a duration", i)
		}
	}
	for _, call := range []*func(){&p.Begin, &p.End} {
		if *call == nil {
			*call = func() {}
		}
	}
	return run(&p)
}

// OpenPlan is a run in an open loop. Operations arrive at random times, as those of independent users do, whether or
// not earlier ones have ended. Latency counts from the planned time, so a stall counts for all that it delays.
type OpenPlan struct {
	Addr         string
	TLS          *tls.Config // nil: plain connections
	Begin        func()      // called when all clients have connected; may be nil
	Clients      int         // connections. Each runs one operation at a time
	Operations   int
	Done         func() bool // ends the run before all Operations, but after the first; may be nil
	Since        time.Time   // planned time of the first operation, to continue a run that has failed; zero: now
	PerSecond    float64
	RequestsEach int // of one operation. Each batch of them waits for the replies to the batch before
	Pipeline     int // requests of a batch; 0: one
	New          func(client int) Source
}

// RunOpen drives the plan to its end. The result counts operations in place of requests.
func RunOpen(p OpenPlan) (Result, error) { return runOpen(&p) }
