package migrate

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/op"
	"github.com/hapaxkv/hapax/internal/rdb"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

const (
	bucketBytes = 128 << 10 // of the file, on average. So the values of a bucket stay in the processor's cache
	mostBuckets = 1 << 14   // before they are divided
)

// bucket is the keys of a range of places.
type bucket []placed

type placed struct {
	place uint64
	rdb.Key
}

func (s *Store) add(name []byte, k rdb.Key) {
	place := uint64(shard.PlaceOf(name, &s.secrets))
	b := &s.buckets[place*uint64(len(s.buckets))/snapshot.PlaceEnd]
	*b = append(*b, placed{place, k})
}

func (b bucket) sort() {
	slices.SortFunc(b, func(x, y placed) int { return cmp.Or(cmp.Compare(x.place, y.place), x.DB-y.DB) })
}

// divided returns the buckets, with those cut into parts that have far more keys than the average. Keys with one
// hash tag all fall into one bucket. The other buckets are sorted later, while the disk is busy.
func divided(buckets []bucket) (parts []bucket) {
	keys := 0
	for _, b := range buckets {
		keys += len(b)
	}
	average := keys/len(buckets) + 1
	for _, b := range buckets {
		from := 0
		if len(b) > 4*average {
			b.sort()
			for i := range b {
				if i-from >= average && b[i].place != b[i-1].place { // a place is in one piece of the snapshot
					parts, from = append(parts, b[from:i]), i
				}
			}
		}
		parts = append(parts, b[from:])
	}
	return parts
}

// batch is a bucket with its values. They stay encoded: to build them in a store, only to write them again, took
// three to eight times as long for collections.
type batch struct {
	decoder *rdb.Decoder
	records []op.Op  // sorted by place
	places  []uint64 // of each record
	err     error
	busy    sync.WaitGroup
}

// batches iterates over the buckets in order. Meanwhile, other goroutines fill the batches of the next ones.
func (s *Store) batches(yield func(int, *batch) bool) {
	ring := make([]batch, min(4*runtime.GOMAXPROCS(0), len(s.buckets)))
	begin := func(i int) {
		if b := &ring[i%len(ring)]; i < len(s.buckets) {
			b.busy.Go(func() { b.err = s.reading(func() error { return b.fill(s.buckets[i]) }) })
		}
	}
	for i := range ring {
		ring[i].decoder = s.file.NewDecoder()
		begin(i)
		defer ring[i].busy.Wait()
	}
	for i := range s.buckets {
		b := &ring[i%len(ring)]
		if b.busy.Wait(); !yield(i, b) {
			return
		}
		begin(i + len(ring))
	}
}

func (b *batch) fill(keys bucket) (err error) {
	keys.sort()
	b.decoder.Reset()
	b.records, b.places = b.records[:0], b.places[:0]
	for _, k := range keys {
		put := len(b.records)
		if b.records, err = b.decoder.Append(b.records, k.Key); err != nil {
			return err
		}
		for range b.records[put:] {
			b.places = append(b.places, k.place)
		}
		if put < len(b.records) && b.repeats(put) {
			return fmt.Errorf("the file is damaged: key %.64q appears twice", b.records[put].Key)
		}
	}
	return nil
}

// repeats tells whether a record before this one has the same key.
func (b *batch) repeats(put int) bool {
	o := &b.records[put]
	for i := put - 1; i >= 0 && b.places[i] == b.places[put] && b.records[i].DB == o.DB; i-- {
		if bytes.Equal(b.records[i].Key, o.Key) {
			return true
		}
	}
	return false
}
