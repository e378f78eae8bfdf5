package deploy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// filler stores operations with results of 1 KB.
type filler struct {
	keyBytes int
	stored   []int // the numbers of the completed operations
	next     int

	// reconnect finds the leader of a cluster, and is nil for one server. On a slow machine, a node that is busy with
	// its full memory can answer so late that the leader steps down.
	reconnect func() *harness.Wire
}

func (f *filler) key(n int) string { return fmt.Sprintf("%0*d", f.keyBytes, n) }

func (f *filler) result(n int) string { return strings.Repeat(fmt.Sprintf("%015d,", n), 64) }

// notLeading matches the errors of a node that does not lead.
var notLeading = regexp.MustCompile(`^-(MOVED|CLUSTERDOWN|TRYAGAIN|READONLY|LOADING)\b`)

// exchange sends requests that are safe to repeat, until one leader has answered them all. It may replace *c.
func (f *filler) exchange(c *harness.Wire, requests ...[]byte) []transcript.Reply {
	c.T.Helper()
	for {
		replies, err := tryExchange(c, requests)
		if err == nil {
			return replies
		}
		if f.reconnect == nil {
			c.T.Fatal(err)
		}
		c.T.Logf("looking for the leader after %v", err)
		c.Close()
		*c = *f.reconnect()
	}
}

func tryExchange(c *harness.Wire, requests [][]byte) (replies []transcript.Reply, err error) {
	c.SetDeadline(time.Now().Add(harness.WireTimeout))
	if _, err := c.Write(slices.Concat(requests...)); err != nil {
		return nil, err
	}
	for range requests {
		reply, err := transcript.ReadReply(c.R)
		if err != nil {
			return nil, err
		}
		if notLeading.MatchString(reply.String()) {
			return nil, fmt.Errorf("the reply %v", reply)
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

func (f *filler) info(c *harness.Wire) string {
	return string(f.exchange(c, harness.Encode("INFO", "everything"))[0].Text)
}

func (f *filler) infoInt(c *harness.Wire, field string) (n int64) {
	_, value, _ := strings.Cut(f.info(c), "\n"+field+":")
	if _, err := fmt.Sscanf(value, "%d", &n); err != nil {
		c.T.Fatalf("INFO has no number %s: %v", field, err)
	}
	return n
}

// some sends a pipeline of operations, and tells whether the server has refused one.
func (f *filler) some(c *harness.Wire) (refused bool) {
	const pipelined = 250
	var requests [][]byte
	for n := f.next; n < f.next+pipelined; n++ {
		requests = append(requests,
			harness.Encode("IDEM", f.key(n), "BEGIN", "digest", "owner", "86400000"),
			harness.Encode("IDEM", f.key(n), "COMPLETE", "digest", "owner", f.result(n)))
	}
	for pair := range slices.Chunk(f.exchange(c, requests...), 2) {
		switch begun, completed := pair[0], pair[1]; {
		case completed.Int == 1:
			f.stored = append(f.stored, f.next)
		case strings.HasPrefix(string(begun.Text), "OOM "):
			refused = true
		default:
			c.T.Fatalf("operation %d: %v, then %v", f.next, begun, completed)
		}
		f.next++
	}
	return refused
}

// fill goes on until the server refuses operations although nearly all results have moved to disk.
func (f *filler) fill(c *harness.Wire) {
	harness.WaitForWork(c.T, func() int64 { return int64(len(f.stored)) }, func() bool {
		onDisk := f.infoInt(c, "results_on_disk")
		for !f.some(c) {
			if int64(len(f.stored)*f.keyBytes) > f.infoInt(c, "cgroup_memory_limit") {
				c.T.Fatal("the server refuses nothing")
			}
		}
		return (int64(len(f.stored))-onDisk)<<10 < f.infoInt(c, "maxmemory")/16
	}, "the results stay in memory")
}

// countInInfo returns what INFO keyspace says when a server has all operations.
func (f *filler) countInInfo() string { return fmt.Sprintf(",expires=%d,", len(f.stored)) }

// check counts the operations, and retries some of them.
func (f *filler) check(c *harness.Wire) {
	c.T.Helper()
	harness.WantText(c.T, "INFO", f.info(c), f.countInInfo())
	for i := len(f.stored) - 1; i >= 0; i -= 499 {
		n := f.stored[i]
		reply := f.exchange(c, harness.Encode("IDEM", f.key(n), "BEGIN", "digest", "other", "86400000"))[0]
		if len(reply.Items) != 2 || string(reply.Items[1].Text) != f.result(n) {
			c.T.Fatalf("the retry of operation %d gets %v", n, reply)
		}
	}
}
