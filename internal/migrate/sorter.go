package migrate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/op"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

const (
	buckets    = 1024
	chunkBytes = 32 << 10
)

// sorter brings keys into the order of their places, which a snapshot needs. Values stay encoded: to build
// them in a store, only to write them again, took three to eight times as long for collections.
type sorter struct {
	secrets   [4]uint64
	buckets   [buckets]bucket   // each has an equal range of places
	adds      map[name][][]byte // the elements of large collections that their Puts do not have
	sizeBytes int64             // of all keys and values
}

type name struct {
	db  int
	key string
}

// bucket has Puts one after the other, in chunks. So the garbage collector has no work for each key.
type bucket struct {
	full [][]byte
	last []byte
}

// add copies a Put or an Add.
func (s *sorter) add(o *op.Op) {
	s.sizeBytes += int64(len(o.Key) + len(o.Value))
	if o.Code == op.Add {
		n := name{o.DB, string(o.Key)}
		s.adds[n] = append(s.adds[n], bytes.Clone(o.Value))
		return
	}
	place := uint64(shard.PlaceOf(o.Key, &s.secrets))
	b := &s.buckets[place/(snapshot.PlaceEnd/buckets)]
	switch need := mostHeadBytes + len(o.Key) + len(o.Value); {
	case need > chunkBytes/32:
		b.full = append(b.full, appendPut(make([]byte, 0, need), place, o))
	case need > cap(b.last)-len(b.last):
		b.full = append(b.full, b.last)
		b.last = appendPut(make([]byte, 0, min(need+2*cap(b.last), chunkBytes)), place, o)
	default:
		b.last = appendPut(b.last, place, o)
	}
}

const mostHeadBytes = 8 + 1 + 4*binary.MaxVarintLen64

// appendPut has an encoding of its own, because op.Decode would check each element again.
func appendPut(b []byte, place uint64, o *op.Op) []byte {
	b = append(binary.LittleEndian.AppendUint64(b, place), o.Type)
	for _, n := range [...]uint64{uint64(o.DB), uint64(o.DeadlineMilli), uint64(len(o.Key)), uint64(len(o.Value))} {
		b = binary.AppendUvarint(b, n)
	}
	return append(append(b, o.Key...), o.Value...)
}

func nextPut(b []byte, o *op.Op) (rest []byte) {
	o.Code, o.Type, b = op.Put, b[8], b[9:]
	number := func() uint64 {
		n, width := binary.Uvarint(b)
		b = b[width:]
		return n
	}
	o.DB, o.DeadlineMilli = int(number()), int64(number())
	key, value := number(), number()
	o.Key, o.Value = b[:key], b[key:key+value]
	return b[key+value:]
}

// placed is a Put in a bucket.
type placed struct {
	place uint64
	put   []byte
}

func (a placed) compare(b placed) int {
	if a.place != b.place {
		return cmp.Compare(a.place, b.place)
	}
	var x, y op.Op
	nextPut(a.put, &x)
	nextPut(b.put, &y)
	return cmp.Or(cmp.Compare(x.DB, y.DB), bytes.Compare(x.Key, y.Key))
}

// sorted returns the Puts of a bucket in order. It reuses the memory of all.
func (b *bucket) sorted(all []placed) ([]placed, error) {
	var o op.Op
	all = all[:0]
	for _, chunk := range append(b.full, b.last) {
		for ; len(chunk) > 0; chunk = nextPut(chunk, &o) {
			all = append(all, placed{binary.LittleEndian.Uint64(chunk), chunk})
		}
	}
	slices.SortFunc(all, placed.compare)
	for i := 1; i < len(all); i++ {
		if all[i].compare(all[i-1]) == 0 {
			nextPut(all[i].put, &o)
			return nil, fmt.Errorf("the file is damaged: key %.64q appears twice", o.Key)
		}
	}
	return all, nil
}
