package fromrdb

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const (
	bucketBytes = 128 << 10 // of the file, on average. So the values of a bucket stay in the processor's cache
	mostBuckets = 1 << 14   // before they are cut
	mostBatches = 32        // in memory at a time. One goroutine writes them all, so more would only wait for it
)

// bucket is the keys of a range of places.
type bucket []placed

type placed struct {
	place uint64
	rdb.Key
}

// sorter puts the keys of a file into buckets, each of which has an equal range of places.
type sorter struct {
	buckets    []bucket
	sizesBytes []int64 // of each bucket in the file
	last       int     // the bucket of the last key
	lastOffset int64
}

func newSorter(fileBytes int) sorter {
	n := min(fileBytes/bucketBytes+1, mostBuckets)
	return sorter{buckets: make([]bucket, n), sizesBytes: make([]int64, n)}
}

func (s *sorter) add(k placed) {
	s.endKey(k.Offset)
	s.last = int(k.place * uint64(len(s.buckets)) / snapshot.PlaceEnd)
	s.buckets[s.last] = append(s.buckets[s.last], k)
}

// endKey counts the file up to offset as a part of the last key.
func (s *sorter) endKey(offset int64) {
	s.sizesBytes[s.last] += offset - s.lastOffset
	s.lastOffset = offset
}

func (b bucket) sort() {
	slices.SortFunc(b, func(x, y placed) int { return cmp.Or(cmp.Compare(x.place, y.place), x.DB-y.DB) })
}

// finish returns the buckets, with those cut into parts that are far larger than the average. Keys with one hash
// tag all fall into one bucket. The other buckets are sorted later, while the disk is busy.
func (s *sorter) finish(fileBytes int64) (parts []bucket) {
	s.endKey(fileBytes)
	averageBytes := fileBytes/int64(len(s.buckets)) + 1
	for i, b := range s.buckets {
		if n := s.sizesBytes[i] / averageBytes; n >= 4 {
			parts = append(parts, b.cut(len(b)/int(n))...)
		} else {
			parts = append(parts, b)
		}
	}
	return parts
}

// cut sorts b and cuts it into parts of about this many keys. Keys with the same place stay together, because they
// must be in one piece of the snapshot.
func (b bucket) cut(keys int) (parts []bucket) {
	b.sort()
	from := 0
	for i := 1; i < len(b); i++ {
		if i-from >= keys && b[i].place != b[i-1].place {
			parts, from = append(parts, b[from:i]), i
		}
	}
	return append(parts, b[from:])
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
	ring := make([]batch, min(4*runtime.GOMAXPROCS(0), mostBatches, len(s.buckets)))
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
