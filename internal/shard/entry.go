package shard

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/keypack"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// An entry is a key with its value, in one block of the arena:
//
//	4     flags in 7 bits: type, form of the deadline, where key and value are;
//	      access clock (see access.go) in 25 bits
//	1..   length of the key, as a varint
//	      the key; or, when it is over 1 KiB, its hash and the handle of a big block
//	0|5|8|16 the deadline; or, of a hash with fields that expire, its own or 0, and then
//	      when the first of them expires, or an earlier time
//	1..   length of the value, as a varint
//	      the value; or, when the entry would be over 4 KiB, the handle of a big block.
//	      That of a collection is described in package coll and always in the entry
//
// The entry of a record on disk may be packed instead, see packed.go.
//
// Flags and clock are also used as one word, which is why Hapax supports
// little-endian machines only.
//
// Only the index refers to an entry, so it can move. Its bytes do not change
// while its key and value exist, except for the clock, a deadline of the same
// length, and edits by Splice (I4).
const (
	flagType     = 0x07 // a Type, or
	typeRecord   = 0x06 // String with a record of IDEM, ONCE or DEDUP, see idemrecords.go
	typeRaw      = 0x07 // String with Value.Raw
	flagBigKey   = 0x08 // or a packed entry
	flagShort    = 0x10 // deadline of 5 bytes
	flagLong     = 0x20 // deadline of 8 bytes
	flagFields   = 0x30 // both: a hash with fields that expire
	flagBigValue = 0x40
	clockShift   = 7 // the access clock begins above

	entryHead   = 4
	maxKeyBytes = 1024 // a longer key is in a big block
	handleBytes = 8
)

// Deadlines from 2020 to 2054 take five bytes: milliseconds since deadlineBase.
const (
	deadlineBase = 1577836800000
	deadlineSpan = 1 << 40
)

func isShortDeadline(milli int64) bool {
	return milli >= deadlineBase && milli < deadlineBase+deadlineSpan
}

// deadlineFlag returns the flag for the length that milli needs. fieldMilli is when the first field
// of a hash expires, or 0.
func deadlineFlag(milli, fieldMilli int64) byte {
	switch {
	case fieldMilli != 0:
		return flagFields
	case milli == 0:
		return 0
	case isShortDeadline(milli):
		return flagShort
	}
	return flagLong
}

func deadlineBytes(flags byte) int {
	switch flags & flagFields {
	case flagShort:
		return 5
	case flagLong:
		return 8
	case flagFields:
		return 16
	}
	return 0
}

// entry is a parsed entry, without its key. Its pointers refer to memory of the keyspace.
type entry struct {
	flags      byte
	at         unsafe.Pointer
	deadlineAt unsafe.Pointer
	value      []byte // of a record on disk, only the first byte counts: its results.Kind. See ref
}

func flagsOf(e unsafe.Pointer) byte { return *(*byte)(e) }

// typeOf returns the type of the value and whether it is raw.
func typeOf(flags byte) (t Type, raw bool) {
	if t := flags & flagType; t >= typeRecord {
		return String, t == typeRaw
	}
	return Type(flags & flagType), false
}

// uvarintAt reads a length. width is the number of bytes that it takes, at most five.
func uvarintAt(p unsafe.Pointer) (n, width int) {
	b := *(*byte)(p)
	if b < 0x80 {
		return int(b), 1
	}
	n = int(b & 0x7f)
	for width = 1; ; width++ {
		b = *(*byte)(unsafe.Add(p, width))
		n |= int(b&0x7f) << (7 * width)
		if b < 0x80 {
			return n, width + 1
		}
	}
}

func uvarintBytes(n int) int { return (bits.Len64(uint64(n)|1) + 6) / 7 }

func handleAt(p unsafe.Pointer) arena.Handle {
	return arena.Handle(binary.LittleEndian.Uint64((*[8]byte)(p)[:]))
}

// keyOf returns e's key. It stays valid for as long as the entry does, because a packed key gets memory of its own.
func (ks *keyspace) keyOf(e unsafe.Pointer) []byte {
	if isPacked(e) {
		return ks.unpackKey(e, new(keypack.Buffer))
	}
	return ks.plainKey(e)
}

// keyIn is keyOf for callers that visit many entries. It allocates nothing, but the next use of buf may overwrite the key.
func (ks *keyspace) keyIn(e unsafe.Pointer, buf *keypack.Buffer) []byte {
	if isPacked(e) {
		return ks.unpackKey(e, buf)
	}
	return ks.plainKey(e)
}

// plainKey returns the key of an entry that is not packed.
func (ks *keyspace) plainKey(e unsafe.Pointer) []byte {
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	p = unsafe.Add(p, width)
	if flagsOf(e)&flagBigKey != 0 {
		p = ks.big.Payload(handleAt(unsafe.Add(p, 8)))
	}
	return unsafe.Slice((*byte)(p), n)
}

// keyEnd returns the address behind e's key, where the deadline or the value begins.
func (ks *keyspace) keyEnd(e unsafe.Pointer) unsafe.Pointer {
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	switch {
	case flagsOf(e)&flagBigKey == 0:
		return unsafe.Add(p, width+n)
	case isPacked(e):
		_, _, behind := ks.packedKey(e)
		return behind
	}
	return unsafe.Add(p, width+8+handleBytes)
}

// hashOf returns the hash of e's key. The hash of a big key is stored in the entry, so
// that a segment can grow without reading half a gigabyte.
func (ks *keyspace) hashOf(e unsafe.Pointer) uint64 {
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	switch {
	case flagsOf(e)&flagBigKey == 0:
		return keyhash.Of(unsafe.Slice((*byte)(unsafe.Add(p, width)), n))
	case isPacked(e):
		var buf keypack.Buffer
		return keyhash.Of(ks.unpackKey(e, &buf))
	}
	return binary.LittleEndian.Uint64((*[8]byte)(unsafe.Add(p, width))[:])
}

// behindKey is keyEnd for a lookup. It returns nil if e has another key than k.
func (ks *keyspace) behindKey(e unsafe.Pointer, k *Key) unsafe.Pointer {
	if flagsOf(e)&flagBigKey != 0 {
		return ks.behindBigKey(e, k)
	}
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	p = unsafe.Add(p, width)
	if string(unsafe.Slice((*byte)(p), n)) != string(k.Bytes) {
		return nil
	}
	return unsafe.Add(p, n)
}

// behindBigKey is behindKey for an entry with flagBigKey.
func (ks *keyspace) behindBigKey(e unsafe.Pointer, k *Key) unsafe.Pointer {
	if isPacked(e) {
		return ks.behindPackedKey(e, k)
	}
	if string(ks.plainKey(e)) != string(k.Bytes) {
		return nil
	}
	return ks.keyEnd(e)
}

// deadlineOf returns e's deadline, or 0 for none.
func (ks *keyspace) deadlineOf(e unsafe.Pointer) int64 {
	flags := flagsOf(e)
	if flags&flagFields == 0 {
		return 0
	}
	return readDeadline(ks.keyEnd(e), flags)
}

func readDeadline(p unsafe.Pointer, flags byte) int64 {
	switch flags & flagFields {
	case flagShort:
		b := (*[5]byte)(p)
		return deadlineBase + int64(binary.LittleEndian.Uint32(b[:4])) + int64(b[4])<<32
	case flagLong, flagFields:
		return int64(binary.LittleEndian.Uint64((*[8]byte)(p)[:]))
	}
	return 0
}

func writeDeadline(p unsafe.Pointer, milli, fieldMilli int64) unsafe.Pointer {
	switch deadlineFlag(milli, fieldMilli) {
	case flagShort:
		b, v := (*[5]byte)(p), uint64(milli-deadlineBase)
		binary.LittleEndian.PutUint32(b[:4], uint32(v))
		b[4] = byte(v >> 32)
		return unsafe.Add(p, 5)
	case flagLong:
		binary.LittleEndian.PutUint64((*[8]byte)(p)[:], uint64(milli))
		return unsafe.Add(p, 8)
	case flagFields:
		return putUint64(putUint64(p, uint64(milli)), uint64(fieldMilli))
	}
	return p
}

// parse splits e into its parts.
func (ks *keyspace) parse(e unsafe.Pointer) (x entry) {
	x.flags, x.at, x.deadlineAt = flagsOf(e), e, ks.keyEnd(e)
	x.value = ks.valueAt(e, x.deadlineAt)
	return x
}

// parseWithKey is parse and keyIn together, for walks and scans. It fills x in place, because copying it is slow.
func (ks *keyspace) parseWithKey(e unsafe.Pointer, x *entry, buf *keypack.Buffer) (key []byte) {
	if isPacked(e) {
		return ks.parsePacked(e, x, buf)
	}
	x.flags, x.at, x.deadlineAt = flagsOf(e), e, ks.keyEnd(e)
	x.value = ks.valueAt(e, x.deadlineAt)
	return ks.plainKey(e)
}

// valueAt returns the value of entry e, whose key ends at p.
func (ks *keyspace) valueAt(e, p unsafe.Pointer) []byte {
	flags := flagsOf(e)
	p = unsafe.Add(p, deadlineBytes(flags))
	if isPacked(e) {
		return packedValue(p)
	}
	n, width := uvarintAt(p)
	p = unsafe.Add(p, width)
	if flags&flagBigValue != 0 {
		p = ks.big.Payload(handleAt(p))
	}
	return unsafe.Slice((*byte)(p), n)
}

func (x *entry) deadline() int64 { return readDeadline(x.deadlineAt, x.flags) }

// fieldDeadline returns when the first field of a hash expires, or an earlier time. It returns 0 if
// none does.
func (x *entry) fieldDeadline() int64 {
	if x.flags&flagFields != flagFields {
		return 0
	}
	return readDeadline(unsafe.Add(x.deadlineAt, 8), flagLong)
}

// asValue returns a collection without its elements, and a record on disk without its bytes.
func (x *entry) asValue() Value {
	v := Value{DeadlineMilli: x.deadline()}
	if v.Type, v.Raw = typeOf(x.flags); x.onDisk() {
		v.OnDisk = results.Kind(x.value[0])
	} else if v.Type == String {
		v.Bytes = x.value
	}
	return v
}

// bigHandles returns the handles of an entry's big blocks, 0 where it has none.
func (ks *keyspace) bigHandles(e unsafe.Pointer) (key, value arena.Handle) {
	flags := flagsOf(e)
	if flags&(flagBigKey|flagBigValue) == 0 || isPacked(e) {
		return 0, 0
	}
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	p = unsafe.Add(p, width)
	if flags&flagBigKey != 0 {
		key = handleAt(unsafe.Add(p, 8))
		p = unsafe.Add(p, 8+handleBytes)
	} else {
		p = unsafe.Add(p, n)
	}
	if flags&flagBigValue != 0 {
		p = unsafe.Add(p, deadlineBytes(flags))
		_, width = uvarintAt(p)
		value = handleAt(unsafe.Add(p, width))
	}
	return key, value
}
