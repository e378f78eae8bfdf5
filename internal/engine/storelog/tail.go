package storelog

import (
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Tail is the records that are made while a snapshot walks the store. It is for one goroutine.
type Tail interface {
	// Seal returns when no crash can undo the records up to last (I5). The snapshot must end with record end.LSN. In a
	// cluster that is the end of an entry, which the rest of end describes, and the error may be replica.ErrOvertaken.
	Seal(last journal.LSN) (end replica.Meta, err error)
	// Read passes sealed records to f. Each call continues the one before.
	Read(from, to journal.LSN, f journal.Visit) error
	// Close may be called more than once.
	Close()
}

// NewTail returns the records from now on. Only one tail may be open, and no shard may be locked.
func (j *Journal) NewTail() Tail { return j.chosen.Load().newTail() }

// Settle returns when no crash can undo the records up to last (I5), and a Tail can read them. It takes the place of Seal
// for a file that need not end with an entry, and reads no older segment. There must be a log.
func (j *Journal) Settle(last journal.LSN) error {
	if g := j.Group(); g != nil {
		return groupTail{g}.settle(last)
	}
	return j.Log().Sync()
}

func endAt(last journal.LSN) replica.Meta { return replica.Meta{LSN: last} }

type logTail struct{ log *wal.Log }

func (t logTail) Seal(last journal.LSN) (replica.Meta, error) { return endAt(last), t.log.Sync() }

func (t logTail) Read(from, to journal.LSN, f journal.Visit) error {
	records := t.log.Follow(from)
	defer records.Close()
	return records.Read(to, f)
}

func (logTail) Close() {}

type groupTail struct{ g *replica.Group }

func (t groupTail) settle(last journal.LSN) error {
	if err := t.g.Journal.Commit(last); err != nil {
		return err
	}
	if t.g.Journal.Durable() < last {
		return replica.ErrOvertaken // another node leads now
	}
	return t.g.Sync()
}

func (t groupTail) Seal(last journal.LSN) (replica.Meta, error) {
	if err := t.settle(last); err != nil {
		return replica.Meta{}, err
	}
	return t.g.PointAfter(last)
}

func (t groupTail) Read(from, to journal.LSN, f journal.Visit) error { return t.g.Records(from, to, f) }

func (groupTail) Close() {}

type memoryTail struct {
	log      *memoryLog
	store    *shard.Store
	gathers  bool
	gathered gathered
}

func newMemoryTail(log *memoryLog, store *shard.Store, limitBytes int64) *memoryTail {
	store.Exclusive(func() { log.gather(limitBytes) })
	return &memoryTail{log: log, store: store, gathers: true}
}

func (t *memoryTail) Seal(last journal.LSN) (end replica.Meta, err error) {
	t.store.Exclusive(func() { t.gathered, err = t.log.take() })
	t.gathers = false
	return endAt(last), err
}

func (t *memoryTail) Read(from, to journal.LSN, f journal.Visit) error {
	for {
		lsn, tMilli, payload, ok := t.gathered.next()
		if !ok {
			return nil
		}
		if lsn < from {
			continue
		}
		if err := f(lsn, tMilli, payload); err != nil || lsn >= to {
			return err
		}
	}
}

func (t *memoryTail) Close() {
	if t.gathered = (gathered{}); t.gathers {
		t.gathers = false
		t.store.Exclusive(t.log.drop)
	}
}
