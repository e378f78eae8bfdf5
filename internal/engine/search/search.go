// Package search compares the keys and labels of records with a filter, away from the event loops.
//
// What it promises: A search is a scan of the keys, with the same cursor. So it finds each record that fits and exists all
// the time, wherever the record moves, and none that was gone before the step began. It returns a record that it cannot
// read, because that record may fit. One step runs at a time and is short, and nothing is kept between steps.
//
// What it assumes: Result files are in about the order of a scan (results.Sweep). Only the speed depends on that. To go
// through the files one after the other would miss records that move, or need a second cursor for each node.
//
// What it never does: change the store, or read a file under a shard's lock.
//
// Each batch of a result file is in the order of the scan, so a search reads all batches side by side, and unpacks a block
// about once. It only drops the records that cannot fit. The client decides about the others.
package search

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/cpus"
	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

const (
	// stepNano is how long a step works. Each step begins by unpacking a block of every batch, so it must not be much shorter.
	stepNano = int64(100 * time.Millisecond)
	// replyNano is the time limit for a reply, including the wait for the steps of other clients. Once it has passed, a
	// step reads only one piece.
	replyNano = int64(500 * time.Millisecond)
	// yieldRecords is how many records a search compares before it yields, which takes about 150 µs. Without yielding,
	// a search on two CPUs tripled the p99 of other clients. The pauses of package throttle would make a search four
	// times as long.
	yieldRecords = 64
	// mostKeys is the number of found keys at which a step ends, so that the client can read their records in one
	// pipeline.
	mostKeys = 4096
	// mostKeyBytes does the same for long keys (I12).
	mostKeyBytes = 4 << 20
)

// ErrInterrupted says that the store was closed or loaded again during a step.
var ErrInterrupted = errors.New("the search was interrupted")

// Query asks for one step of a search. It borrows nothing.
type Query struct {
	Filter
	Kind    results.Kind
	Cursor  uint64
	Count   int    // about how many keys to visit at most
	Pattern []byte // for the keys. nil for all
	// MayRead says whether the user may see the label of a key. If not, the key is returned whatever its label is, so the
	// reply tells nothing about the label. nil allows all.
	MayRead func(key []byte) bool
}

// Page is the result of a step.
type Page struct {
	Keys     [][]byte
	Cursor   uint64
	Observed journal.LSN // the reply depends on it (I5)
}

// Searcher is safe from any goroutine.
type Searcher struct {
	store *shard.Store
	files *results.Dir
	clock *clock.Clock

	turn       sync.Mutex // held during a step, so all searches together take one processor
	interrupts atomic.Int64
}

// New returns the searcher of a store.
func New(store *shard.Store, files *results.Dir, c *clock.Clock) *Searcher {
	return &Searcher{store: store, files: files, clock: c}
}

// Interrupt ends all steps that have begun, and returns when none of them uses the store any more.
func (s *Searcher) Interrupt() {
	s.interrupts.Add(1)
	s.turn.Lock()
	defer s.turn.Unlock()
}

// Step is one request of a search.
type Step struct {
	searcher            *Searcher
	query               Query
	db                  int
	nowMilli, beganNano int64
	interrupts          int64

	matcher  *matcher
	sweep    *results.Sweep
	piece    []peeked
	buffer   []byte // the keys and labels of the piece
	page     Page
	keyBytes int
}

// peeked is a record whose key is in Step.buffer. Its label follows, unless the record is on disk.
type peeked struct {
	keyBytes, labelBytes int
	ref                  results.Ref
}

// Begin prepares a step. Call it only while the store is not loading. Any goroutine may then call Run.
func (s *Searcher) Begin(q Query, db int, nowMilli int64) *Step {
	return &Step{searcher: s, query: q, db: db, nowMilli: nowMilli, beganNano: s.clock.MonoNano(), interrupts: s.interrupts.Load()}
}

// Interrupted tells whether the page of the step is of a store that is gone.
func (st *Step) Interrupted() bool { return st.searcher.interrupts.Load() != st.interrupts }

// Run does the step, and may wait for the disk. While a suspended script has the keys, it calls awaitScript, whose
// error ends the step.
func (st *Step) Run(awaitScript func() error) (_ Page, err error) {
	if st.matcher, err = st.query.compile(); err != nil {
		return Page{}, err
	}
	st.sweep, st.page.Cursor = st.searcher.files.NewSweep(st.searcher.store.Placement().OnDisk), st.query.Cursor
	for !st.takeTurn() {
		if err := awaitScript(); err != nil {
			return Page{}, err
		}
	}
	if st.Interrupted() {
		return Page{}, ErrInterrupted
	}
	return st.page, nil
}

// takeTurn reads pieces until the step is over. It returns false if a script has kept it from the first one.
func (st *Step) takeTurn() (over bool) {
	s := st.searcher
	s.turn.Lock()
	defer s.turn.Unlock()
	tx, endNano := s.store.NewTx(), min(s.clock.MonoNano()+stepNano, st.beganNano+replyNano)
	for left := st.query.Count; !st.Interrupted(); {
		from, count := st.page.Cursor, min(left, shard.LeafEntries)
		if !st.gather(tx, count) {
			return from != st.query.Cursor
		}
		st.compare()
		ended := st.page.Cursor == 0 || st.page.Cursor == from // another group has the next slot
		if left -= count; ended || left <= 0 || len(st.page.Keys) >= mostKeys || st.keyBytes >= mostKeyBytes || s.clock.MonoNano() >= endNano {
			break
		}
	}
	return true
}

// gather copies the next piece under the locks of its shards. It returns false if a script has them.
func (st *Step) gather(tx *shard.Tx, count int) bool {
	st.piece, st.buffer = st.piece[:0], st.buffer[:0]
	tx.Begin(st.nowMilli, st.db)
	defer tx.End()
	next := tx.PeekRecords(st.page.Cursor, count, st.query.Kind, st.query.SinceMilli, func(key, value []byte, ref results.Ref) {
		var label []byte
		if value != nil {
			var ok bool
			if label, ok = labelOf(st.query.Kind, value); !ok {
				return
			}
		}
		st.piece = append(st.piece, peeked{len(key), len(label), ref})
		st.buffer = append(append(st.buffer, key...), label...)
	})
	if tx.Barred {
		return false
	}
	st.page.Cursor, st.page.Observed = next, max(st.page.Observed, tx.Observed())
	return true
}

// compare adds the keys of the piece that are selected to the page.
func (st *Step) compare() {
	rest := st.buffer
	for i := 0; i < len(st.piece) && !st.Interrupted(); i++ {
		if i%yieldRecords == 0 {
			cpus.Yield()
		}
		p := &st.piece[i]
		key, label := rest[:p.keyBytes], rest[p.keyBytes:][:p.labelBytes]
		if rest = rest[p.keyBytes+p.labelBytes:]; st.selects(key, label, p.ref) {
			st.page.Keys = append(st.page.Keys, append([]byte{}, key...))
			st.keyBytes += len(key)
		}
	}
}

func (st *Step) selects(key, label []byte, ref results.Ref) bool {
	q, m := &st.query, st.matcher
	switch {
	case q.Pattern != nil && !glob.Match(q.Pattern, key):
		return false
	case m.hasWordIn(key), q.MayRead != nil && !q.MayRead(key):
		return true
	case ref.Kind != results.None:
		value, err := st.sweep.Read(ref, key)
		if err != nil { // the file is damaged, or was removed after the record had moved. The client's INFO tells which
			return true
		}
		label, _ = labelOf(q.Kind, value)
	}
	return m.hasWordIn(label) || m.isUnlike(key, label)
}
