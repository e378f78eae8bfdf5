package tordb

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// databases is more than servers have, because a log does not say how many there are. Unused ones cost a few bytes.
const databases = 1 << 16

// load fills a store. A snapshot's pieces and records make one state only in a store, so no key can be written earlier.
// Records that are left out and never change stay out of the store too. It returns their deadlines, by slot.
func load(t *tool.Target, store *shard.Store) (r tool.Replayed, leftOut map[uint16][]int64, err error) {
	t, release := t.Pinned()
	defer release()
	files, err := t.ResultFiles()
	if err != nil {
		return r, nil, err
	}
	defer files.Close()
	store.SetSource(files, nil) // read only for records that the log has edited since the checkpoint
	s := &sink{store: store, changed: t.ChangedKeys(), leftOut: map[uint16][]int64{}}
	defer s.close()
	r, err = tool.Replay(t, func(i *snapshot.Info) snapshot.Sink {
		s.loader = store.NewLoader(i.HashSecrets)
		s.loader.Checkpoint = i.Checkpoint
		return s
	}, s.undo, store.Apply)
	return r, s.leftOut, err
}

// sink passes the contents of a snapshot to the store.
type sink struct {
	store   *shard.Store
	loader  *shard.Loader
	changed tool.ChangedKeys
	leftOut map[uint16][]int64
}

func (s *sink) close() {
	if s.loader != nil {
		s.loader.Close()
	}
}

// undo forgets a snapshot that has turned out to be damaged.
func (s *sink) undo() {
	s.close()
	s.store.Reset()
	s.loader = nil
	clear(s.leftOut)
}

func (s *sink) Entries(ops []op.Op) error {
	return s.loader.Insert(slices.DeleteFunc(ops, func(o op.Op) bool {
		v := shard.Value{Type: shard.Type(o.Type), Bytes: o.Value, DeadlineMilli: o.DeadlineMilli}
		if !staysBehind(&v) && !(s.loader.Checkpoint && o.Type == results.EntryType) || s.changed.Has(o.Key) {
			return false
		}
		in := slot.Of(o.Key)
		s.leftOut[in] = append(s.leftOut[in], o.DeadlineMilli)
		return true
	}))
}

func (s *sink) Elements(o *op.Op) error               { return s.loader.Add(o) }
func (s *sink) Taken(lsn journal.LSN, o *op.Op) error { return s.loader.Taken(lsn, o) }
func (s *sink) Slots(o *op.Op) error                  { return s.store.Apply(0, o) }
func (s *sink) Library(o *op.Op) error                { return s.store.Apply(0, o) }

func (s *sink) Pieces(pieces []snapshot.Piece) error {
	out := make([]shard.Piece, len(pieces))
	for i, p := range pieces {
		out[i] = shard.Piece{End: shard.Place(p.End), LSN: p.LSN}
	}
	return s.loader.Pieces(out)
}

func (s *sink) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	o.TMilli = tMilli
	return s.loader.Apply(lsn, o)
}

// noLog is a log that is switched off. A scan removes what has expired, and needs a log for that.
type noLog struct{}

func (noLog) Lock()                   {}
func (noLog) Unlock()                 {}
func (noLog) Next(int64) []byte       { return nil }
func (noLog) Done([]byte) journal.LSN { return 0 }
func (noLog) Last() journal.LSN       { return 0 }
func (noLog) LastT() int64            { return 0 }
