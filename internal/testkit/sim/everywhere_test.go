package sim

import (
	"errors"
	"maps"
	"testing"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
)

// These tests run a script and crash after every single file operation: during the first start,
// commits, rotations, snapshots, removals and restarts. From some of these points, they also
// crash after every operation of the recovery.

// action is one step of a script. It does not need to check whether the machine has stopped.
type action func(w *world)

// script is a workload.
type script struct {
	name  string
	o     options
	steps []action
}

func cmd(args ...string) action {
	return func(w *world) { w.send(w.clients[0], args...) }
}

// by returns a command of another client.
func by(client int, args ...string) action {
	return func(w *world) { w.send(w.clients[client], args...) }
}

// dedup returns an ACCEPT, ABANDON or RENEW of key with its latest token.
func dedup(what, key string, more ...string) action {
	return func(w *world) {
		w.send(w.clients[0], append([]string{"DEDUP", key, what, w.token(key)}, more...)...)
	}
}

func settled() action { return func(w *world) { w.settleAll() } }

// acked returns a command that waits for its reply.
func acked(args ...string) action {
	return func(w *world) {
		w.send(w.clients[0], args...)
		_ = w.settle(w.clients[0]) // play notices if the machine has stopped
	}
}

func pass(milli int64) action {
	return func(w *world) { w.source.AdvanceMilli(milli) }
}

func begin() action { return func(w *world) { w.startSnapshot() } }

func steps(n int) action { return func(w *world) { w.stepSnapshot(n) } }

func untilDone() action {
	return func(w *world) {
		for !w.stepSnapshot(1) {
		}
	}
}

// restarted returns an orderly stop and a start. change may change the options in between.
func restarted(change func(w *world)) action {
	return func(w *world) {
		if w.stop() != nil {
			return
		}
		if change != nil {
			change(w)
		}
		if err := w.open(); err == nil {
			w.checkRecovered(kill)
		} else if !errors.Is(err, vfstest.ErrHalted) {
			w.fail("the server does not start again: %v", err)
		}
	}
}

// between returns a snapshot with one of the actions after each of its steps.
func between(what ...action) []action {
	all := []action{begin()}
	for _, a := range what {
		all = append(all, steps(1), a)
	}
	return append(all, untilDone())
}

func join(parts ...[]action) []action {
	var all []action
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}

// play runs the script to its end, or until the machine stops.
func (w *world) play(s *script) {
	if err := w.open(); err != nil {
		if !errors.Is(err, vfstest.ErrHalted) {
			w.fail("the first start: %v", err)
		}
		return
	}
	for _, a := range s.steps {
		if a(w); w.eng == nil || w.eng.Err() != nil || w.halted() {
			return
		}
		w.collectAll()
	}
}

// crashEverywhere crashes at every point with -whole. Otherwise it tries every stride-th point,
// and begins at another one for each kind of crash.
func crashEverywhere(t *testing.T, s script) {
	w := prepare(t, 1, s.o)
	w.play(&s)
	if w.eng == nil || w.eng.Err() != nil {
		w.fail("the script did not reach its end")
	}
	points := w.fs.Changes()
	w.discard()
	stride := ordinaryStride
	if *wholeFlag {
		stride = 1
	}
	for way := range 5 {
		for n := way * stride / 5; n <= points; n += stride {
			how := power
			if way == 0 {
				how = kill
			}
			crashAt(t, &s, n, uint64(1+way), how, stride)
		}
	}
}

// crashAt crashes after n operations, and then again during recovery.
func crashAt(t *testing.T, s *script, n int, seed uint64, how crash, stride int) {
	w := prepare(t, seed<<32|uint64(n), s.o)
	w.note("script %s, the machine stops after %d operations", s.name, n)
	w.fs.HaltAfter(n)
	w.play(s)
	w.crashed(how)
	before := *w.fork()
	w.recover(how)
	w.probe()
	last := w.fs.Changes()
	w.discard()
	if n%(2*stride) != 0 {
		return
	}
	for m := int(seed) % stride; m < last; m += stride {
		again := before.fork()
		again.note("the machine stops again, after %d operations of recovery", m)
		again.fs.HaltAfter(m)
		if err := again.open(); err != nil && !errors.Is(err, vfstest.ErrHalted) {
			again.fail("the server does not start again: %v", err)
		}
		total.recoveryCrashes.Add(1)
		again.crashed(power)
		again.recover(max(how, power))
		again.probe()
		again.discard()
	}
}

// fork copies a world without a server, so that several tests can continue from it.
func (w *world) fork() *world {
	f := *w
	f.mem = w.mem.Kill()
	f.fs = vfstest.NewFaulty(f.mem)
	f.source = copyOfClock(w.source)
	f.history = w.history.copy()
	f.ledger = newLedger() // without the replies before the crash
	f.secrets, f.tokens = w.secrets.copy(), maps.Clone(w.tokens)
	f.events = append([]string(nil), w.events...)
	return &f
}

// probe runs commands and a snapshot after a recovery, and then starts once more.
func (w *world) probe() {
	w.t.Helper()
	c := w.clients[0]
	for _, db := range []string{"0", "1", "2", "3"} {
		w.do(c, "SELECT", db)
		w.do(c, "KEYS", "*")
	}
	w.do(c, "SELECT", "0")
	w.do(c, "MGET", "k0", "k1", "k2", "k3")
	for _, k := range []string{"s0", "s1", "s2"} {
		w.do(c, "SMEMBERS", k)
		w.do(c, "HGETALL", "h"+k[1:])
		w.do(c, "LRANGE", "q"+k[1:], "0", "-1")
		w.do(c, "ZRANGE", "z"+k[1:], "0", "-1", "WITHSCORES")
	}
	w.do(c, "IDEM", "i0", "BEGIN", "f", "late", "60000")
	for _, k := range []string{"d0", "d1", "d2"} {
		w.do(c, "DEDUP", k, "CLAIM", "60000", "FINGERPRINT", "f", "ATTEMPT", "attempt-number-1")
		w.do(c, "DEDUP", k, "ACCEPT", w.token(k))
	}
	w.do(c, "INCR", "probe")
	w.snapshot()
	w.do(c, "INCR", "probe")
	if err := w.stop(); err != nil {
		w.fail("%v", err)
	}
	w.recover(power)
}
