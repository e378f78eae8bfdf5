package engine

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hapaxkv/hapax/internal/base/cpus"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// loadNewest does step 2. datadir.Version.Load chooses the snapshot.
func (r *recovery) loadNewest() error {
	if r.e.opts.Log {
		r.e.dir.Lock()                         // a node may be fetching more
		r.e.dir.Collect(datadir.UnusedResults) // they may be what fills the disk
		r.e.dir.Unlock()
	}
	v := r.version()
	l := datadir.Loader{Read: r.load, Rejected: r.reject, Running: r.e.journal.Group() != nil}
	if loaded, err := r.loadCheckpointBeforeSave(v, l); loaded || err != nil {
		return err
	}
	base, err := v.Load(l)
	r.loaded, r.info, r.older = base.Ref, base.Info, base.Newer
	if r.loaded != nil && !l.Running {
		r.e.Snapshots.Saved.Last.ID = r.loaded.ID
	}
	return err
}

// loadCheckpointBeforeSave loads nothing if anything is wrong with that checkpoint or its log.
func (r *recovery) loadCheckpointBeforeSave(v *datadir.Version, l datadir.Loader) (loaded bool, err error) {
	if !r.e.Mover.Moves() || !r.e.opts.Log {
		return false, nil
	}
	switch base, err := v.CheckpointBeforeSave(l); {
	case base.Ref != nil:
		r.loaded, r.info = base.Ref, base.Info
		r.e.Snapshots.Ask(cause.Loaded)
		return true, nil
	case errors.Is(err, ErrStopped):
		return false, err
	case err != nil:
		r.e.Store.Reset()
	}
	return false, nil
}

// reject empties the store after a snapshot that cannot be used.
func (r *recovery) reject(s *datadir.Snapshot, why error) {
	r.e.opts.Warnf("The snapshot %s cannot be used: %s", s.Path, datadir.Reason(why))
	r.bad = append(r.bad, s.Ref.Name())
	if s.Reader != nil {
		r.e.results.Note(s.Files()) // no new file may get the number of a lost one
	}
	r.e.Store.Reset()
}

// load fills the empty store from one snapshot.
func (r *recovery) load(s *datadir.Snapshot) (err error) {
	e := r.e
	startNano := e.Clock.MonoNano()
	e.results.Note(s.Files())
	for _, lost := range s.Lost {
		e.results.Report(lost)
	}
	e.Store.RaiseFence(s.Info().Fence) // first, because no record with a greater fence than its shard's moves to disk
	err = r.fill(s.Reader)
	if errors.Is(err, snapshot.ErrStopped) {
		err = ErrStopped
	}
	if err != nil {
		return err
	}
	info := s.Info() // now with the exact number of keys
	if s.Ref.Entry != nil {
		e.Store.Marked(s.Ref.Entry.MarkT)
	}
	e.opts.Logf("Snapshot read in %d ms: %d keys from %s", (e.Clock.MonoNano()-startNano)/1e6, info.Keys, s.Path)
	return nil
}

// fill passes a snapshot to the empty store.
func (r *recovery) fill(reader *snapshot.Reader) error {
	e, info := r.e, reader.Info()
	r.noteData(info.SizeBytes)
	sink := &loadSink{e: e, loader: e.Store.NewLoader(info.HashSecrets), info: info}
	sink.caches.New = func() any { return e.results.NewCache() }
	defer sink.loader.Close()
	sink.loader.Checkpoint = true // Entries lets through only the references of a checkpoint
	return reader.Load(sink, snapshot.LoadOptions{
		Workers:  loadWorkers(&e.opts),
		Progress: e.progress("snapshot", 0),
		Stopped:  e.stopping.Load,
	})
}

func loadWorkers(o *Options) int {
	switch {
	case o.Inline:
		return 1
	case o.LoadWorkers > 0:
		return o.LoadWorkers
	}
	return cpus.Count()
}

// loadSink passes the contents of a snapshot to the store.
type loadSink struct {
	e      *Engine
	loader *shard.Loader
	info   snapshot.Info
	caches sync.Pool // of *results.Cache
}

// Entries dates what has no time by the end of the snapshot. Older releases stored none, and a pending
// operation is at least so old.
func (s *loadSink) Entries(ops []op.Op) error {
	valueBytes := 0
	for i := range ops {
		valueBytes += len(ops[i].Value)
		if ops[i].TMilli == 0 {
			ops[i].TMilli = s.info.LastT
		}
		if ops[i].Type == results.EntryType && !s.info.Checkpoint {
			return &shard.LoadError{Why: fmt.Sprintf("key %.64q refers to a result file", ops[i].Key)} // (I15)
		}
	}
	if s.info.Checkpoint && !s.e.Mover.Moves() { // the records shall be in memory
		cache := s.caches.Get().(*results.Cache)
		defer s.caches.Put(cache)
		snapshot.Resolve(ops, cache, func(_ *op.Op, err error) { s.e.results.Report(err) })
	}
	s.e.upkeep.loaded(valueBytes)
	return s.loader.Insert(ops)
}

func (s *loadSink) Elements(o *op.Op) error { return s.loader.Add(o) }

func (s *loadSink) Taken(lsn journal.LSN, o *op.Op) error { return s.loader.Taken(lsn, o) }

func (s *loadSink) Pieces(pieces []snapshot.Piece) error {
	out := make([]shard.Piece, len(pieces))
	for i, p := range pieces {
		out[i] = shard.Piece{End: shard.Place(p.End), LSN: p.LSN}
	}
	return s.loader.Pieces(out)
}

func (s *loadSink) Library(o *op.Op) error { return s.e.Store.Apply(0, o) }

func (s *loadSink) Slots(o *op.Op) error { return s.e.Store.Apply(0, o) }

func (s *loadSink) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	o.TMilli = tMilli
	s.e.upkeep.loaded(len(o.Value))
	return s.loader.Apply(lsn, o)
}
