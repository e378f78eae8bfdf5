// Package purge makes data that was erased, deleted or has expired leave the data directory. Files never change, so it
// replaces every file that may have such data. Begin to read at run.go.
//
// What it promises: No file has data that was removed before Status.UpToMilli, also after a restart. A purge that would make
// the log refuse writes fails instead.
//
// What it never does: remove a file that the store needs. Snapshots replace files as they always do, so a power cut during
// a purge is no special case. The next start purges again.
package purge

import (
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/mover"
	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/engine/space"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/engine/transfer"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Options configures New. All fields but Freer are required.
type Options struct {
	Store     *shard.Store
	Clock     *clock.Clock
	Journal   *storelog.Journal
	Dir       *datadir.Dir
	Results   *resultset.Set
	Disk      *space.Disk
	Mover     *mover.Mover
	Snapshots *snapshotter.Scheduler
	Sender    *transfer.Sender
	Freer     *vfs.Freer

	Ended       func() // is called after each purge
	Logf, Warnf func(format string, args ...any)
}

// Status is for INFO and PURGE.
type Status struct {
	Running   bool
	UpToMilli int64 // no file has data that was removed before this T. 0 if that is not known
	Served    int64 // shard.Store.PurgeRequests at the beginning of the last purge that has ended
	LastErr   error // of that one
}

// Purger decides when a store is purged, and does it. Only one goroutine at a time may call Step.
type Purger struct {
	o Options

	mu      sync.Mutex // never held during input or output
	status  Status
	hurries atomic.Bool

	noteMu     sync.Mutex // held while datadir.PurgedName is written, so it comes before the directory's lock
	noted      bool       // that file exists
	fetches    int64      // calls of Invalidate
	sinceMilli int64      // the period until the next purge counts from here
	pauseMilli int64      // no purge begins by itself for a 24th of purge-within after this T

	// Only Step uses these.
	startMilli  int64 // of its first call
	behindMilli int64 // a purge is due when the node has all that was committed at this T. 0: none
	run         *run
}

// New touches no file.
func New(o Options) *Purger { return &Purger{o: o} }

// Status returns the current state.
func (p *Purger) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *Purger) set(change func(st *Status)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.status)
}

// AwaitsExpiry tells whether a purge waits until expiry has visited every key.
func (p *Purger) AwaitsExpiry() bool { return p.hurries.Load() }

// withinMilli is 0 for a store that writes no files by itself. A purge would replace the state that its user has saved.
func (p *Purger) withinMilli() int64 {
	if rules := p.o.Snapshots.Rules(); p.o.Journal.Log() != nil || len(rules.Save) > 0 {
		return rules.PurgeWithinMilli
	}
	return 0
}

// Step begins a purge if one is due, and continues it as far as it can without waiting.
func (p *Purger) Step(nowMilli int64) {
	due, fetches := p.isDue(nowMilli)
	if p.run == nil || p.run.fetches != fetches {
		requests := p.o.Store.PurgeRequests()
		requested := requests > p.Status().Served
		if p.run == nil && !due && !requested {
			return
		}
		p.run = newRun(p, nowMilli, fetches, requests, requested)
		p.set(func(st *Status) { st.Running = true })
	}
	var err error
	for p.run.step != nil && err == nil {
		err = p.run.step()
	}
	if err != errWait {
		p.end(err)
	}
}

// isDue leaves a quarter of the period for the purge itself, and for retries. It also returns Purger.fetches.
func (p *Purger) isDue(nowMilli int64) (due bool, fetches int64) {
	withinMilli := p.withinMilli()
	p.noteMu.Lock()
	defer p.noteMu.Unlock()
	if p.startMilli == 0 {
		p.startMilli = nowMilli
		n, found := readNote(p.o.Dir, p.o.Clock.NowMilli())
		if p.sinceMilli, p.noted = n.tMilli, found; !found {
			p.sinceMilli, p.pauseMilli = nowMilli, nowMilli // not in the middle of a rolling upgrade
		} else if n.purged {
			p.set(func(st *Status) { st.UpToMilli = n.tMilli })
		}
	}
	// Otherwise a server that is restarted every few hours would never purge.
	if withinMilli > 0 && !p.noted && nowMilli >= p.startMilli+min(withinMilli/8, 60_000) && hasStore(p.o.Dir) {
		_ = p.write(note{tMilli: p.sinceMilli}) // a full disk only delays the purge after a restart
	}
	caughtUp := p.behindMilli != 0 && p.o.Store.MarkedMilli() >= p.behindMilli
	return caughtUp || withinMilli > 0 && nowMilli >= max(p.sinceMilli+withinMilli/4*3, p.pauseMilli+withinMilli/24), p.fetches
}

// Invalidate says that files of another node are about to arrive. They may have any data that this node has purged, and they
// take the place of the entries with which it would learn of a PURGE. After an error, they must not arrive.
func (p *Purger) Invalidate() error {
	withinMilli := p.withinMilli()
	p.noteMu.Lock()
	defer p.noteMu.Unlock()
	p.fetches++
	p.set(func(st *Status) { st.UpToMilli = 0 })
	if p.sinceMilli, p.pauseMilli = 0, 0; p.o.Journal.Last() == 0 {
		// A new node has missed no PURGE. It purges when the other node's files may have been waiting for a whole period.
		p.sinceMilli = p.o.Clock.NowMilli() - withinMilli/2
	}
	return p.write(note{tMilli: p.sinceMilli})
}

// write is called with noteMu held.
func (p *Purger) write(n note) error {
	p.noted = true
	return n.write(p.o.Dir)
}

// noteRequest keeps a restart from forgetting a PURGE. A full disk must not stop the purge, so it ignores errors.
func (p *Purger) noteRequest() {
	p.noteMu.Lock()
	defer p.noteMu.Unlock()
	_ = p.write(note{purged: true})
}

// notePurged reports that r has done its work. If files have arrived meanwhile, it returns errWait, and Step begins again.
func (p *Purger) notePurged(r *run, kept error) error {
	p.noteMu.Lock()
	defer p.noteMu.Unlock()
	if p.fetches != r.fetches {
		return errWait
	}
	if kept == nil {
		if err := p.write(note{r.upToMilli, true}); err != nil {
			return err
		}
		p.set(func(st *Status) { st.UpToMilli = r.upToMilli })
	}
	p.sinceMilli = r.upToMilli // an early retry would not help against kept files
	return kept
}

func (p *Purger) end(err error) {
	r, nowMilli := p.run, p.o.Clock.NowMilli()
	if p.run, p.behindMilli = nil, 0; r.behind {
		p.behindMilli = r.startMilli
	}
	p.noteMu.Lock()
	p.pauseMilli = nowMilli
	p.noteMu.Unlock()
	switch {
	case err != nil:
		p.o.Warnf("The purge has failed, so erased, deleted or expired data may still be in the data directory: %v", err)
	case r.spared != "" && r.upToMilli < r.startMilli:
		p.o.Logf("Purge finished in %d ms, except for %s. A SAVE has written that file, and a later purge removes it", nowMilli-r.startMilli, r.spared)
	default:
		p.o.Logf("Purge finished in %d ms: erased, deleted and expired data has left the data directory", nowMilli-r.startMilli)
	}
	p.o.Mover.ForgetStale()
	p.hurries.Store(false)
	p.set(func(st *Status) { st.Running, st.Served, st.LastErr = false, r.requests, err })
	p.o.Ended()
}
