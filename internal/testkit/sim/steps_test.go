package sim

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/shard"
)

// These functions do what the server does in the background, one step at a time.

// commit commits the log and prepares the next segment.
func (w *world) commit() {
	if w.o.memoryOnly {
		return
	}
	w.note("commit")
	w.eng.Log().Kick() // callers read the error with Err
}

// sync does what everysec does in the background.
func (w *world) sync() {
	if w.o.memoryOnly {
		return
	}
	w.note("sync")
	n := w.history.top()
	if err := w.eng.Log().Sync(); err != nil {
		return // callers read the error with Err
	}
	w.history.power.raise(promise{step: n, t: w.history.steps[n-w.history.first].t})
}

// expire runs one step of the search for expired keys.
func (w *world) expire() {
	w.note("expire")
	tx := w.eng.Store.NewTx()
	tx.Begin(w.now(), 0)
	tx.ExpireStep(1 << 14)
	tx.End()
}

// evict removes some keys as if memory were short. The model follows what the server has chosen.
func (w *world) evict() {
	policies := []shard.EvictionPolicy{shard.AllKeysRandom, shard.VolatileTTL, shard.AllKeysLRU}
	w.eng.Store.SetEvictionPolicy(policies[w.rnd.IntN(len(policies))])
	records := w.rnd.IntN(2) == 0
	w.eng.Store.EvictRecords(records)
	tx, now := w.eng.Store.NewTx(), w.now()
	tx.Begin(now, 0)
	done := tx.Evict(shard.Eviction{FreeBytes: 1 + w.rnd.Int64N(4000), LogBytes: 4 << 10, Samples: 5})
	tx.End()
	w.note("evict: %d keys", done.Keys)
	got, st := w.contents(), &w.history.now
	c := &call{connection: &connection{}, st: st, now: now, args: []string{"EVICT"}}
	for db := range st {
		c.db = db
		for name, e := range st[db] {
			_, there := got[db][name]
			if _, live, _ := e.at(now); live && !there {
				if !records && isRecord(e) && !e.edited {
					w.fail("the record %q was evicted", name)
				}
				c.drop(name)
			}
		}
	}
	if len(c.written) != done.Keys {
		w.fail("%d keys were evicted, but %d are missing", done.Keys, len(c.written))
	}
	for _, other := range w.clients {
		other.sees(c)
	}
	w.history.add(c)
	w.ledger.ran(c)
}

// isRecord tells whether a key holds a record of IDEM or ONCE. Those of DEDUP are edited by other
// commands here, and an edited record may be evicted.
func isRecord(e entry) bool {
	_, isIdem := unpackIdem(e)
	return isIdem || e.value == onceMark && e.deadline != 0
}

// startSnapshot starts a snapshot if none is running.
func (w *world) startSnapshot() {
	_, err := w.eng.Snapshots.Start(causeFor(w.o.onDisk, w.eng))
	w.note("snapshot starts: %v", err)
	if err != nil && !errors.Is(err, snapshotter.ErrRunning) && w.eng.Err() == nil {
		w.fail("no snapshot starts: %v", err)
	}
}

// stepSnapshot runs n steps of the running snapshot. It returns true if none is running
// afterwards.
func (w *world) stepSnapshot(n int) (done bool) {
	st := w.eng.Snapshots.Status()
	good := st.LastGood
	if st.Started != w.began {
		w.began, w.floor = st.Started, w.history.top()
	}
	for range n {
		if done = w.eng.Snapshots.Step(); done {
			break
		}
	}
	st = w.eng.Snapshots.Status()
	w.note("snapshot: %d steps, running %t, %v", n, st.Running, st.LastErr)
	if st.LastGood != good {
		total.snapshots.Add(1)
		if w.o.memoryOnly { // the snapshot has at least every command that ran before it began
			w.history.kill.raise(promise{step: w.floor})
			w.history.power.raise(promise{step: w.floor})
			w.history.forget()
		} else {
			w.logged++
		}
	}
	if st.LastErr != nil && !errors.Is(st.LastErr, snapshotter.ErrCancelled) && !w.faulty && !w.halted() {
		w.fail("the snapshot failed on a good disk: %v", st.LastErr)
	}
	return done
}

// snapshot takes a whole snapshot.
func (w *world) snapshot() {
	w.t.Helper()
	w.startSnapshot()
	for !w.stepSnapshot(1) {
	}
}

// cron does what the server does ten times a second.
func (w *world) cron() {
	w.note("cron")
	w.eng.Cron(w.now())
}
