package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows of a store that is mostly completed operations, with every reply synced and the default rules for
// rewriting the log.

const (
	responseBytes = 1024
	// responses is how many different ones there are. Few neighbours in a file have the same, so compression
	// gains no more than it would from real ones.
	responses = 4096
	// longKey has 37 bytes, like "idem:" and 32 digits.
	longKey = "idem:7c9e6679f4254b0d944b" + load.Number
)

var keeping = []string{"--appendonly", "yes", "--appendfsync", "always"}

// payments are operations with their own fingerprints, owners and responses, and the replies that they must get.
type payments struct {
	pairs        []load.Pair
	begun, ended load.Want
}

func hexDigits(rnd *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = "0123456789abcdef"[rnd.IntN(16)]
	}
	return string(b)
}

func response(rnd *rand.Rand) string {
	b := fmt.Appendf(nil, `{"id":"pay_%s","object":"payment","amount":%d,"currency":"eur","status":"succeeded","customer":"cus_%s","created":%d,"lines":[`,
		hexDigits(rnd, 24), rnd.IntN(100000), hexDigits(rnd, 14), 1790000000+rnd.IntN(600000))
	for len(b) < responseBytes {
		b = fmt.Appendf(b, `{"id":"li_%s","description":"Subscription, plan %d","quantity":%d,"unit_amount":%d,"tax_behavior":"exclusive","discounts":[],"metadata":{}},`,
			hexDigits(rnd, 16), rnd.IntN(20), 1+rnd.IntN(4), rnd.IntN(10000))
	}
	return string(b[:responseBytes])
}

// newPayments makes the same operations for every server.
func newPayments(begun, ended load.Want, pair func(digest, token, result string) load.Pair) payments {
	rnd, all := rand.New(rand.NewPCG(35, 1)), make([]load.Pair, responses)
	for i := range all {
		all[i] = pair(hexDigits(rnd, len(fingerprint)), hexDigits(rnd, len(owner)), response(rnd))
	}
	return payments{all, begun, ended}
}

// payments returns operations of IDEM, or of what the server has in its place.
func (p *process) payments(ttlMilli string) payments {
	command := func(verb string, args ...string) load.Command {
		if p.isHapax() || p.name == floor {
			return load.NewCommand(append([]string{"IDEM", longKey, verb}, args...)...)
		}
		return load.NewCommand(append([]string{"EVALSHA", p.scripts[verb], "1", longKey}, args...)...)
	}
	replies := p.replies(responseBytes)
	return newPayments(replies.Acquired, replies.Saved, func(digest, token, result string) load.Pair {
		pending, completed := "p"+digest+token, "c"+digest+result // as in process.begin
		begin := load.NewCommand("SET", longKey, pending, "NX", "GET", "PX", ttlMilli)
		switch {
		case p.name == kvrocks:
			return load.Pair{Begin: begin, End: load.NewCommand("CAS", longKey, pending, completed, "PX", ttlMilli)}
		case p.hasIfEq:
			return load.Pair{Begin: begin, End: load.NewCommand("SET", longKey, completed, "IFEQ", pending, "KEEPTTL")}
		}
		return load.Pair{Begin: command("BEGIN", digest, token, ttlMilli), End: command("COMPLETE", digest, token, result)}
	})
}

func heldPayments() payments {
	return newPayments(claimed, accepted, func(digest, attempt, result string) load.Pair { return held(longKey, digest, attempt, result) })
}

// pay begins and completes n new operations, with 50 clients. The figures are per operation.
func (p *process) pay(all payments, n, pipeline int) (figures, error) {
	next := func() uint64 { p.begun++; return p.begun - 1 }
	f, _, err := p.drive(load.Plan{Addr: p.addr(), Groups: []load.Group{{Clients: 50, Pipeline: pipeline, Requests: 2 * n,
		New: func(int) load.Source { return load.Pairs(all.pairs, all.begun, all.ended, next, pipeline) }}}})
	if err != nil {
		return nil, err
	}
	return figures{metricRate: f[metricRate] / 2, metricCPU: f[metricCPU] * 2, metricP99: f[metricP99]}, nil
}

// payWatched is pay, and also measures how long another client waits.
func (p *process) payWatched(all payments, n, pipeline int) (figures, error) {
	stop, err := p.watch()
	if err != nil {
		return nil, err
	}
	f, err := p.pay(all, n, pipeline)
	longest, watchErr := stop()
	if err = errors.Join(err, watchErr); err != nil {
		return nil, err
	}
	f[metricPause] = longest.Seconds() * 1000
	return f, nil
}

// settle waits until no rewrite of the log runs and no results move, and returns the memory and the files of the server then.
func (p *process) settle(o options) (figures, error) { return p.settleFor(3, o) }

// settleFor is settle, and needs that many polls in a row without a rewrite.
func (p *process) settleFor(polls int, o options) (figures, error) {
	if err := p.awaitQuiet(polls, o); err != nil {
		return nil, err
	}
	rss, err := p.rest(o.poll())
	if err != nil {
		return nil, err
	}
	size, err := p.disk()
	return figures{metricRSS: rss, metricDisk: size}, err
}

// awaitQuiet returns after that many polls in a row at which no rewrite of the log runs and no results move.
func (p *process) awaitQuiet(polls int, o options) error {
	section, field := "persistence", "aof_rewrite_in_progress"
	if p.name == kvrocks {
		section, field = "rocksdb", "num_running_compactions"
	}
	for quiet := 0; quiet < polls; time.Sleep(o.poll()) {
		running, err := p.infoNumber(section, field)
		if err != nil {
			return err
		}
		moving := "" // an old build of BEFORE lacks the field
		if p.isHapax() {
			if moving, err = p.info("hapax", "results_moving"); err != nil {
				return err
			}
		}
		if moving == "" && p.name == hapax {
			return errors.New("INFO lacks results_moving")
		}
		if quiet++; running != 0 || moving == "1" {
			quiet = 0
		}
	}
	return nil
}

// written is how much the server and its ended children have written to files.
func (p *process) written() (float64, error) { return p.ioBytes("write_bytes") }

// ioBytes returns a counter of proc_pid_io(5).
func (p *process) ioBytes(name string) (float64, error) {
	_, text, _ := strings.Cut(fileText(fmt.Sprintf("/proc/%d/io", p.pid)), "\n"+name+": ")
	text, _, _ = strings.Cut(text, "\n")
	return strconv.ParseFloat(text, 64)
}

// kill ends the server like a crash.
func (p *process) kill() {
	select {
	case <-p.done: // another process may have its number by now
	default:
		syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
		<-p.done
	}
}

// wholeBatches rounds a number of operations up, so that no client ends in the middle of one.
func wholeBatches(n int) int { return (n + 799) / 800 * 800 }
