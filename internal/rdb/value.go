package rdb

import (
	"encoding/binary"
	"math"

	"github.com/hapaxkv/hapax/internal/op"
)

// values reads values. Elements of a collection are added to e.
type values struct {
	reader
	version int
	e       *op.Elements

	// partBytes is the size of e at which part is called. part takes the elements, and empties e.
	partBytes int
	part      func()

	items [2]item

	// Of the present stream.
	last    op.StreamID // of the entries so far
	entries uint64      // their number
	text    []byte      // the elements that pairs refers to
	pairs   [][]byte    // the present entry
}

// added is called after each element.
func (v *values) added() {
	if len(v.e.Bytes) >= v.partBytes && v.part != nil && v.err == nil {
		v.part()
	}
}

// typeOf returns the type of a value in records.
func typeOf(as encoding) uint8 {
	switch as {
	case plainString:
		return aString
	case plainList, ziplistList, quicklist, quicklist2:
		return aList
	case plainSet, intsetSet, listpackSet:
		return aSet
	case textSortedSet, plainSortedSet, ziplistSorted, listpackSorted:
		return aSortedSet
	case stream1, stream2, stream3, stream4, stream5:
		return aStream
	}
	return aHash
}

// value reads a value. It returns the bytes of a string, and adds the elements of a collection to e.
func (v *values) value(as encoding) (text []byte) {
	switch as {
	case plainString:
		return v.string()
	case plainList, plainSet:
		v.each(func() { v.e.Member(v.string()) })
	case ziplistList:
		v.members(openZiplist(v.string()))
	case quicklist:
		v.each(func() { v.members(openZiplist(v.string())) })
	case quicklist2:
		v.each(v.node)
	case intsetSet:
		v.intset(v.string())
	case listpackSet:
		v.members(openListpack(v.string()))
	case textSortedSet:
		v.each(func() { v.scored(v.string(), v.textScore()) })
	case plainSortedSet:
		v.each(func() { v.scored(v.string(), math.Float64frombits(v.uint64())) })
	case ziplistSorted:
		v.scores(openZiplist(v.string()))
	case listpackSorted:
		v.scores(openListpack(v.string()))
	case stream1, stream2, stream3, stream4, stream5:
		v.stream(as)
	default:
		v.hash(as)
	}
	return nil
}

// each reads a number and calls read so many times. The number may be a lie: the loop ends with the
// bytes.
func (v *values) each(read func()) {
	for n := v.count(); n > 0 && v.err == nil; n-- {
		before := len(v.own)
		read()
		v.release(before) // e has copies
		v.added()
	}
}

// node reads a part of a quicklist2: a listpack, or one long value.
func (v *values) node() {
	const long, packed = 1, 2
	switch kind := v.count(); kind {
	case long:
		v.e.Member(v.string())
	case packed:
		v.members(openListpack(v.string()))
	default:
		v.fail(ErrFormat)
	}
}

// members reads a packed list or set.
func (v *values) members(p packed, ok bool) {
	x := &v.items[0]
	for more := ok; more; {
		if more, ok = p.read(x); more {
			v.e.Member(x.bytes())
			v.added()
		}
	}
	v.check(ok)
}

// pair reads two elements of p into items. It returns false at the end, or if p is malformed.
func (v *values) pair(p *packed) bool {
	more, ok := p.read(&v.items[0])
	if !more {
		v.check(ok)
		return false
	}
	more, _ = p.read(&v.items[1])
	v.check(more)
	return more
}

// scores reads a packed sorted set: each member is followed by its score.
func (v *values) scores(p packed, ok bool) {
	for v.check(ok); v.err == nil && v.pair(&p); v.added() {
		score, ok := v.items[1].score()
		if !ok {
			v.fail(ErrFormat)
			return
		}
		v.e.Scored(score, v.items[0].bytes())
	}
}

func (v *values) check(ok bool) {
	if !ok {
		v.fail(ErrFormat)
	}
}

// intset reads a set of integers: their width in bytes, their number, and the integers.
func (v *values) intset(b []byte) {
	const headerBytes = 4 + 4
	if len(b) < headerBytes {
		v.fail(ErrFormat)
		return
	}
	width, n := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	b = b[headerBytes:]
	if width != 2 && width != 4 && width != 8 || uint64(len(b)) != uint64(n)*uint64(width) {
		v.fail(ErrFormat)
		return
	}
	x := &v.items[0]
	for ; len(b) > 0; b = b[width:] {
		x.setNumber(signed(b[:width]))
		v.e.Member(x.bytes())
		v.added()
	}
}

func (v *values) scored(member []byte, score float64) {
	if math.IsNaN(score) {
		v.fail(ErrFormat)
		return
	}
	v.e.Scored(score, member)
}

// textScore reads a score as versions up to 7 have it: one byte with the length, then decimal text.
func (v *values) textScore() float64 {
	switch n := v.byte(); n {
	case 253:
		return math.NaN()
	case 254:
		return math.Inf(1)
	case 255:
		return math.Inf(-1)
	default:
		score, ok := parseScore(v.take(uint64(n)))
		v.check(ok)
		return score
	}
}
