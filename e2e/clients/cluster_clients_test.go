package clients

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	hapaxkv "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestClientsFollowTheLeader lets client libraries count while the leader changes. With the settings that
// docs/operating/replication.md recommends, none of them sees an error when the change is planned. After the leader was
// killed, all go on.
func TestClientsFollowTheLeader(t *testing.T) {
	t.Parallel()
	t.Run("slots", func(t *testing.T) { followTheLeader(t, "slots", "yes", slotsClients) })
	t.Run("sentinel", func(t *testing.T) { followTheLeader(t, "sentinel", "no", sentinelClients) })
}

func followTheLeader(t *testing.T, kind, slots string, goClients func(t *testing.T, nodes []string) map[string]step) {
	t.Parallel()
	python, node := harness.NeedPython(t, "redis.cluster"), testserver.Need(t, "node")
	testserver.Need(t, "npm")
	packages, err := harness.NodeDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	c := harness.NewCluster(t, "--cluster-enabled", slots)
	var ports, nodes []string
	for _, n := range c.Nodes {
		ports, nodes = append(ports, n.ClientPort), append(nodes, "127.0.0.1:"+n.ClientPort)
	}
	f := &followers{t: t, longestMilli: map[string]int64{}}
	defer f.end() // while the nodes are still there
	f.count(goClients(t, nodes))
	args := append([]string{kind}, ports...)
	f.program(packages, node, append([]string{"failover.js"}, args...))
	f.program("python", python, append([]string{"failover.py"}, args...))
	f.awaitMore()

	f.planned("FAILOVER", func() {
		if got := c.Leader().Ask("FAILOVER"); got != "+OK" {
			t.Errorf("FAILOVER: %s", got)
		}
	})
	f.planned("CLUSTER FAILOVER", func() {
		leader := c.Leader()
		for _, n := range c.Nodes {
			if n != leader {
				if got := n.Ask("CLUSTER", "FAILOVER"); got != "+OK" {
					t.Errorf("CLUSTER FAILOVER: %s", got)
				}
				return
			}
		}
	})
	if kind == "slots" {
		checkWithCLI(t, nodes)
	}
	leader := c.Leader()
	f.planned("SIGTERM", func() { leader.Stop(syscall.SIGTERM) })
	f.planned("the next start", func() {
		leader.Launch()
		c.AwaitAll()
	})
	if kind == "slots" {
		// RedisCluster of redis-py 4.3 never finds its way back after a node has died: "cannot pickle".
		f.givenUp = []string{"redis-py"}
	}
	c.Leader().Kill()
	f.awaitMore()
	f.report("SIGKILL")
	f.check(func(key string) string { return c.Ask("GET", key) })
}

// checkWithCLI asks redis-cli whether the cluster is as it should be.
func checkWithCLI(t *testing.T, nodes []string) {
	t.Helper()
	cli := testserver.Need(t, "redis-cli")
	for _, node := range nodes {
		out, err := exec.Command(cli, "--cluster", "check", node).CombinedOutput()
		for _, want := range []string{"All nodes agree about slots configuration", "All 16384 slots covered"} {
			if err != nil || !strings.Contains(string(out), want) {
				t.Errorf("redis-cli --cluster check %s: %v, not %q\n%s", node, err, want, out)
			}
		}
	}
}

// step lets a client count one further.
type step func(key string) error

// counted is what a client has done since its start.
type counted struct {
	Done         int
	Errors       []string
	LongestMilli int64 // since the last look
}

// followers are all clients of a cluster.
type followers struct {
	t     *testing.T
	looks []func() map[string]counted
	last  map[string]counted // what was reported last
	// longestMilli is the longest call of each since then.
	longestMilli map[string]int64
	ends         []func()

	excused *regexp.Regexp // matches the errors that a planned change may cause; nil for none
	givenUp []string       // the clients that need not go on any more
}

func (f *followers) end() {
	for _, end := range f.ends {
		end()
	}
}

func (f *followers) look() map[string]counted {
	all := map[string]counted{}
	for _, look := range f.looks {
		maps.Copy(all, look())
	}
	for _, name := range f.givenUp {
		delete(all, name)
	}
	for name, c := range all {
		f.longestMilli[name] = max(f.longestMilli[name], c.LongestMilli)
	}
	return all
}

// awaitMore waits until each client has counted further.
func (f *followers) awaitMore() {
	f.t.Helper()
	before := f.look()
	seen := maps.Clone(before)
	for deadline := time.Now().Add(harness.WireTimeout); ; time.Sleep(50 * time.Millisecond) {
		var behind []string
		for name, now := range f.look() {
			if now.Done < before[name].Done+20 {
				if now.Done > seen[name].Done { // a slow client is not a stuck one
					seen[name], deadline = now, time.Now().Add(harness.WireTimeout)
				}
				behind = append(behind, fmt.Sprintf("%s %+v", name, now))
			}
		}
		if len(behind) == 0 {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("these do not go on: %s", behind)
		}
	}
}

// planned makes a change that no client may notice.
func (f *followers) planned(what string, change func()) {
	f.t.Helper()
	f.report("before " + what)
	change()
	f.awaitMore()
	for name, errors := range f.report(what) {
		if f.excused != nil {
			errors = slices.DeleteFunc(errors, f.excused.MatchString)
		}
		if len(errors) > 0 {
			f.t.Errorf("%s gets errors from %s: %q", name, what, errors)
		}
	}
}

// report logs how long the clients waited, and returns their errors since the last report.
func (f *followers) report(what string) map[string][]string {
	errors := map[string][]string{}
	text := ""
	now := f.look()
	for name, c := range now {
		if fresh := c.Errors[len(f.last[name].Errors):]; len(fresh) > 0 {
			errors[name] = fresh
		}
		text += fmt.Sprintf(" %s %d ms and %d errors,", name, f.longestMilli[name], len(errors[name]))
	}
	f.last = now
	clear(f.longestMilli)
	f.t.Logf("%s:%s", what, text)
	return errors
}

// check compares the counters with what the clients were told.
func (f *followers) check(get func(key string) string) {
	for name, c := range f.look() {
		got, _ := strconv.Atoi(strings.Trim(get(name), `"`))
		if got < c.Done {
			f.t.Errorf("%s has counted to %d, but the server only to %d", name, c.Done, got)
		}
	}
}

// program starts a program of clients.
func (f *followers) program(dir, name string, args []string) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = harness.CleanEnv("PYTHONDONTWRITEBYTECODE=1")
	var said harness.LogBuffer
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	f.ends = append(f.ends, func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			f.t.Errorf("%s: %v\n%s", name, err, harness.Tail(said.String(), 20))
		}
	})
	lines := bufio.NewReader(out)
	f.looks = append(f.looks, func() (all map[string]counted) {
		if _, err := in.Write([]byte("\n")); err != nil {
			f.t.Fatalf("%s: %v\n%s", name, err, harness.Tail(said.String(), 20))
		}
		line, _ := lines.ReadBytes('\n')
		if err := json.Unmarshal(line, &all); err != nil {
			f.t.Fatalf("%s: %v in %q\n%s", name, err, line, harness.Tail(said.String(), 20))
		}
		return all
	})
}

// count lets clients of this process count.
func (f *followers) count(clients map[string]step) {
	var mu sync.Mutex
	seen := map[string]counted{}
	ctx, end := context.WithCancel(context.Background())
	var done sync.WaitGroup
	f.ends = append(f.ends, func() { end(); done.Wait() })
	for name, next := range clients {
		seen[name] = counted{}
		done.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				began := time.Now()
				err := next(name)
				mu.Lock()
				c := seen[name]
				if err != nil {
					c.Errors = append(c.Errors, err.Error())
				} else {
					c.Done++
				}
				c.LongestMilli = max(c.LongestMilli, time.Since(began).Milliseconds())
				seen[name] = c
				mu.Unlock()
			}
		})
	}
	f.looks = append(f.looks, func() map[string]counted {
		mu.Lock()
		defer mu.Unlock()
		now := maps.Clone(seen)
		for name, c := range seen {
			c.LongestMilli = 0
			seen[name] = c
		}
		return now
	})
}

func slotsClients(t *testing.T, nodes []string) map[string]step {
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes, ClusterStateReloadInterval: time.Second, ReadTimeout: harness.WireTimeout})
	t.Cleanup(func() { rdb.Close() })
	r, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return map[string]step{"go-redis": incr(rdb), "hapax": begin(rdb), "rueidis": func(key string) error {
		return r.Do(context.Background(), r.B().Incr().Key(key).Build()).Error()
	}}
}

func sentinelClients(t *testing.T, nodes []string) map[string]step {
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: nodes, ReadTimeout: harness.WireTimeout})
	t.Cleanup(func() { rdb.Close() })
	return map[string]step{"go-redis": incr(rdb)}
}

func incr(rdb redis.UniversalClient) step {
	return func(key string) error { return rdb.Incr(context.Background(), key).Err() }
}

// begin acquires operations, and counts them in the store as the others do.
func begin(rdb redis.UniversalClient) step {
	client, serial := hapaxkv.New(rdb), 0
	return func(key string) error {
		serial++
		got, err := client.IdemBegin(context.Background(), fmt.Sprint("operation", serial), "digest", "owner", time.Hour)
		if err == nil && got.State != hapaxkv.Acquired {
			err = fmt.Errorf("a new operation is %v", got.State)
		}
		if err == nil {
			err = rdb.Incr(context.Background(), key).Err()
		}
		return err
	}
}
