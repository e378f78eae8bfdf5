package shard

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Walks run while other goroutines write, flush, swap and expire keys. Loading each walk
// gives the state of the store at its last piece. Replaying the records up to there into
// an empty store gives the same.
func TestWalkBesideWriters(t *testing.T) {
	for _, shards := range []int{1, 4, 16} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			t.Parallel()
			const databases, workers = 2, 3
			walks := testsize.Of(2, 4)
			s, l := newTestStore(t, shards, databases)
			for i := range s.shards {
				s.shards[i].limits = tinyLimits
			}
			var done atomic.Bool
			var wg sync.WaitGroup
			defer func() { done.Store(true); wg.Wait() }()
			for n := range workers {
				wg.Go(func() {
					writeUntil(t, &done, s, newRand(uint64(n)))
				})
			}
			var all []*taken
			waitFor := func(records journal.LSN) {
				for l.Last() < records {
					runtime.Gosched()
				}
			}
			for viewed := false; len(all) < walks || !viewed; { // until one has read a collection from a view
				waitFor(l.Last() + 1000)
				k := &taken{secrets: keyhash.Secrets()}
				for w := s.NewWalk(); k.next(t, w, 1000); {
					waitFor(l.Last() + 1) // a walk alone shows nothing
				}
				all = append(all, k)
				viewed = viewed || len(k.added) > 0
			}
			for after := l.Last(); l.Last() == after; {
				runtime.Gosched()
			}
			done.Store(true)
			wg.Wait()
			require.NoError(t, s.Check())
			for _, k := range all {
				require.NotEqual(t, l.units[k.last()-1], l.units[k.last()], "the snapshot ends within an atomic run")
				upTo := &memLog{records: l.records[:k.last()]}
				want := replay(t, upTo, 2, databases)
				got := k.load(t, l, 2, databases)
				defer got.Close()
				for db := range databases {
					// The two stores may still have different expired keys.
					now := start + writerSpanMilli
					requireSame(t, contents(want, db, now), contents(got, db, now), fmt.Sprint("database ", db))
				}
			}
		})
	}
}

// writerSpanMilli is more than T advances during writeUntil.
const writerSpanMilli = 1 << 40

// writeUntil writes like many clients until done. It uses few keys, many of them in one
// slot, so that the writers collide.
func writeUntil(t *testing.T, done *atomic.Bool, s *Store, rnd interface{ IntN(int) int }) {
	tx := s.NewTx()
	for now := start; !done.Load(); now++ {
		db := rnd.IntN(2)
		switch n := rnd.IntN(400); n {
		case 0:
			withAll(tx, now, db, tx.FlushDB)
			continue
		case 1:
			withAll(tx, now, db, func() { tx.Swap(0, 1) })
			continue
		case 2:
			withAll(tx, now, db, tx.FlushAll)
			continue
		case 13, 14, 15, 16, 17, 18, 19, 20:
			s.compaction.shove(s, func() uint32 { return uint32(rnd.IntN(1 << 30)) })
			s.CompactStep(rnd.IntN(2000), CompactOptions{})
			s.ReleasePages(n == 13)
			continue
		case 3, 4, 5, 6:
			tx.Begin(now, db)
			tx.ExpireStep(100)
			tx.End()
			continue
		case 7, 8, 9, 10, 11, 12:
			keys := make([]Key, 8)
			for i := range keys {
				keys[i] = MakeKey(fmt.Append(nil, "k", rnd.IntN(150)))
			}
			tx.Begin(now, db)
			tx.LockKeys(keys)
			for i := range keys {
				if err := tx.Put(&keys[i], Value{Bytes: []byte("together")}); err != nil {
					t.Error(err)
				}
				runtime.Gosched()
			}
			tx.End()
			continue
		}
		if n := rnd.IntN(20); n == 0 {
			changeSet(t, tx, now, db, rnd)
			continue
		}
		key := fmt.Sprint("k", rnd.IntN(150))
		if rnd.IntN(2) == 0 {
			key = fmt.Sprint("{tag}", rnd.IntN(150))
		}
		with(tx, now, db, key, func(k *Key) {
			var err error
			switch rnd.IntN(8) {
			case 0, 1:
				tx.Delete(k)
			case 2, 3:
				_, err = tx.Splice(k, rnd.IntN(9), []byte(fmt.Sprint(now)))
			case 4:
				tx.SetDeadline(k, start+2*writerSpanMilli)
			case 5:
				err = tx.Put(k, Value{Bytes: []byte("short-lived"), DeadlineMilli: now + int64(rnd.IntN(50))})
			default:
				err = tx.Put(k, Value{Bytes: make([]byte, rnd.IntN(200))})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// giveSet moves or copies one of these sets to another of them.
func giveSet(t *testing.T, tx *Tx, now int64, db int, rnd interface{ IntN(int) int }, copies bool) {
	keys := []Key{MakeKey(fmt.Append(nil, "set", rnd.IntN(3))), MakeKey(fmt.Append(nil, "set", rnd.IntN(3)))}
	other := rnd.IntN(2)
	if db == other && keys[0].Hash == keys[1].Hash {
		return
	}
	tx.Begin(now, db)
	tx.LockKeys(keys)
	defer tx.End()
	if !tx.Touch(&keys[0]) {
		return
	}
	give := tx.Move
	if copies {
		give = tx.Copy
	}
	if err := give(&keys[0], other, &keys[1], func(int) error { return nil }); err != nil {
		t.Error(err)
	}
}

// changeSet changes one of a few sets, which are large most of the time.
func changeSet(t *testing.T, tx *Tx, now int64, db int, rnd interface{ IntN(int) int }) {
	from, count := rnd.IntN(400), 30
	change := rnd.IntN(25)
	if change >= 20 {
		giveSet(t, tx, now, db, rnd, change < 23)
		return
	}
	if 0 < change && change < 8 {
		from, count = 0, 400
	}
	with(tx, now, db, fmt.Sprint("set", rnd.IntN(3)), func(k *Key) {
		e := tx.Elements()
		for i := from; i < from+count; i++ {
			e.Member(fmt.Appendf(nil, "%0300d", i))
		}
		var err error
		switch {
		case change == 0:
			tx.Delete(k)
		case change < 8:
			err = tx.Replace(k, Set, e)
		case change < 12:
			_, err = tx.Remove(k, Set, e)
		default:
			_, err = tx.Add(k, Set, e)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
