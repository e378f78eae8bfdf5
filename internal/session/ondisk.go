package session

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A request whose keys have records on disk waits until other goroutines have read them. Then it is dispatched
// again, and its transaction finds them in shard.Tx.Fetched. So the loop does not wait for the disk, and no lock
// is held meanwhile. The loop reads a single record from the page cache by itself, because the hand-over costs more.
//
// This is only about speed. A transaction reads by itself what was not fetched, such as an undeclared key
// of a script, and it ignores what was fetched for a key that has changed since.

const (
	// diskReaders is how many requests read at the same time. More would each need a thread of the system.
	diskReaders = 32
	// mostFetchedBytes limits what is fetched for one request (I12).
	mostFetchedBytes = 64 << 20
)

// ignoreValues are the commands that need no value of their keys.
var ignoreValues = []string{
	"del", "unlink", "exists", "type", "touch", "watch", "ttl", "pttl", "expiretime", "pexpiretime",
	"expire", "pexpire", "expireat", "pexpireat",
}

// fetch is the reading of the records of one request.
type fetch struct {
	wanted     []wantedRecord
	valueBytes int
	outcomes   shard.Fetched // the session may use it when done is set
	done       atomic.Bool

	cached   []byte // the memory for a record from the page cache
	reusable bool   // after the request was dispatched, only replies with a loan refer to its memory
}

type wantedRecord struct {
	ref results.Ref
	key []byte // borrowed from the request, until another goroutine gets the fetch
}

// awaitRecords stops the session and returns true if r must wait for the disk.
func (ex *Executor) awaitRecords(s *Session, r *request) bool {
	if s.fetch != nil || ex.tx == nil {
		return false // it has waited
	}
	f := ex.wantedBy(s, r)
	if f == nil {
		return false
	}
	instance, owner := ex.instance, s.owner
	f.reusable = !s.runsScript(r) // a suspended script goes on later
	if s.fetch = f; instance.readCached(f) {
		return false
	}
	if ex.path == ByCaller { // nobody else could read for it
		instance.read(f)
		return false
	}
	for i := range f.wanted {
		f.wanted[i].key = bytes.Clone(f.wanted[i].key)
	}
	go func() {
		defer instance.ReportPanic("reader of results")
		instance.read(f)
		owner.Poke()
	}()
	s.blockForScript(0, f.done.Load)
	return true
}

// wantedBy returns the records on disk under the keys of r, or nil if there are none.
func (ex *Executor) wantedBy(s *Session, r *request) (f *fetch) {
	db := s.state.DB
	m := s.execQueue(r)
	if m == nil {
		return ex.want(nil, db, r)
	}
	for _, queued := range requestsOf(m) {
		if queued.cmd.Name == "select" {
			if n, err := ex.ctx.DBArg(queued.args[1]); err == nil {
				db = n
			}
		}
		f = ex.want(f, db, &queued)
	}
	return f
}

// want adds the records of one command to f, which may be nil.
func (ex *Executor) want(f *fetch, db int, r *request) *fetch {
	for i := range r.keys {
		ref, onDisk := ex.instance.Engine.Store.RefOf(db, &r.keys[i], ex.ctx.NowMilli)
		if !onDisk {
			continue
		}
		if slices.Contains(ignoreValues, r.cmd.Name) || f != nil && f.valueBytes >= mostFetchedBytes {
			break
		}
		if f == nil {
			f = fetches.Get().(*fetch)
		}
		f.wanted = append(f.wanted, wantedRecord{ref, r.keys[i].Bytes})
		f.valueBytes += int(ref.ValueBytes)
	}
	return f
}

// fetches are empty. They keep their memory, so that a replay from the page cache allocates nothing.
var fetches = sync.Pool{New: func() any { return &fetch{outcomes: shard.Fetched{}} }}

// endFetch is called when a request was dispatched for the last time.
func (s *Session) endFetch() {
	f := s.fetch
	if s.fetch = nil; f != nil && f.reusable && f.done.Load() {
		for _, o := range f.outcomes {
			if o.Memory != nil {
				o.Memory.Return(0)
			}
		}
		clear(f.wanted)
		clear(f.outcomes)
		*f = fetch{wanted: f.wanted[:0], outcomes: f.outcomes, cached: f.cached}
		fetches.Put(f)
	}
}

// readCached does f at once if it is one record in the page cache.
func (c *Instance) readCached(f *fetch) bool {
	if len(f.wanted) > 1 {
		return false
	}
	value, ok := c.Engine.ReadCachedResult(f.cached, f.wanted[0].ref, f.wanted[0].key)
	if ok {
		f.outcomes[f.wanted[0].ref], f.cached = shard.Outcome{Value: value}, value
		f.done.Store(true)
	}
	return ok
}

// read does f. It may wait for the disk.
func (c *Instance) read(f *fetch) {
	c.readers <- struct{}{}
	defer func() { <-c.readers }()
	for _, w := range f.wanted {
		if _, done := f.outcomes[w.ref]; !done {
			f.outcomes[w.ref] = c.readRecord(w)
		}
	}
	f.done.Store(true)
}

// readRecord unpacks a record that is large enough to be lent into a buffer that its reply can send. A new buffer and a copy
// for the reply took half the time of a replay of 1 MB.
func (c *Instance) readRecord(w wantedRecord) (o shard.Outcome) {
	if w.ref.ValueBytes < command.LentBytes {
		o.Value, o.Err = c.Engine.ReadResult(w.ref, w.key)
		return o
	}
	memory := c.requests.Share(w.ref.RoomBytes(), &c.trim)
	o.Value, o.Err = c.Engine.ReadResultInto(memory.Bytes, w.ref, w.key)
	o.Memory = memory
	return o
}

// fetched returns what was read for the present request of s, or nil.
func (s *Session) fetched() shard.Fetched {
	if f := s.fetch; f != nil && f.done.Load() {
		return f.outcomes
	}
	return nil
}

// runOrUnreadable runs a handler in a store with records on disk. If the handler needs one that cannot be read,
// it ends there.
func runOrUnreadable(c *command.Ctx) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case shard.Unreadable:
			err = command.Error("UNREADABLE The record of this key is on disk and cannot be read: " + command.OneLine.Replace(reason.Err.Error()))
		default:
			panic(reason)
		}
	}()
	return c.Cmd.Run(c)
}
