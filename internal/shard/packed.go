package shard

import (
	"encoding/binary"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/keypack"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// The entry of a record on disk is packed if its key ends with an id. That halves the memory of a payment's record:
//
//	4         flags and clock, as in every entry
//	17..      the key, packed with the keyspace's keypack.Table
//	5|8       the deadline
//	14|16|24  a results.ShortRef if the reference fits into one, and otherwise the encoded results.Ref
//
// It has flagBigKey, and the byte after its head is below 128. The length of a big key never begins with such a byte.
//
// Only this file and load_prefixes.go see the packed bytes. All other code gets the whole key from keyOf or keyIn, and
// the whole reference from entry.ref. A short reference depends on the deadline, so a packed entry gets
// no other deadline in place (I15).

// maxPackedBytes is the greatest size of a packed entry.
const maxPackedBytes = entryHead + keypack.MaxPackedBytes + 8 + results.MaxRefBytes

func isPacked(e unsafe.Pointer) bool {
	return flagsOf(e)&flagBigKey != 0 && *(*byte)(unsafe.Add(e, entryHead)) < keypack.MaxPatterns
}

// newRef makes the entry of a record on disk. Nothing refers to it yet.
func (ks *keyspace) newRef(k *Key, ref *results.Ref, deadlineMilli int64, clock uint32) (arena.Ref, error) {
	var buf [maxPackedBytes]byte
	packed := ks.pack(&buf, k, ref, deadlineMilli, clock)
	if packed == nil {
		return ks.newRecord(k, ref.Append(buf[:0]), deadlineMilli, clock)
	}
	r, ok := ks.arena.Alloc(entryUnits(len(packed)))
	if !ok {
		return 0, ErrNoMemory
	}
	copy(unsafe.Slice((*byte)(ks.arena.At(r)), len(packed)), packed)
	return r, nil
}

// pack builds a packed entry in buf. It returns nil unless a lookup finds the key in that entry, and the reference comes
// back exactly. A record that no lookup finds would look new, and its operation would run again.
func (ks *keyspace) pack(buf *[maxPackedBytes]byte, k *Key, ref *results.Ref, deadlineMilli int64, clock uint32) []byte {
	flags := typeRecord | flagBigKey | deadlineFlag(deadlineMilli, 0)
	b, ok := ks.patterns.Pack(binary.LittleEndian.AppendUint32(buf[:0], uint32(flags)|clock<<clockShift), k.Bytes)
	if !ok {
		return nil
	}
	writeDeadline(unsafe.Pointer(&buf[len(b)]), deadlineMilli, 0)
	b = b[:len(b)+deadlineBytes(flags)]
	if short, fits := ref.Shorten(deadlineMilli); fits {
		b = append(b, short[:]...)
	} else {
		b = ref.Append(b)
	}
	if behind := ks.behindPackedKey(unsafe.Pointer(buf), k); behind == nil || !hasRef(unsafe.Pointer(buf), behind, ref) {
		return nil
	}
	return b
}

// packedKey returns the packed key of e, the length of the whole key, and the address of the deadline.
func (ks *keyspace) packedKey(e unsafe.Pointer) (packed []byte, keyBytes int, behind unsafe.Pointer) {
	p := unsafe.Add(e, entryHead)
	n, keyBytes := ks.patterns.Lengths((*[2]byte)(p))
	return unsafe.Slice((*byte)(p), n), keyBytes, unsafe.Add(p, n)
}

func (ks *keyspace) unpackKey(e unsafe.Pointer, buf *keypack.Buffer) []byte {
	packed, _, _ := ks.packedKey(e)
	return ks.patterns.Unpack(buf, packed)
}

// behindPackedKey is behindKey for a packed entry.
func (ks *keyspace) behindPackedKey(e unsafe.Pointer, k *Key) unsafe.Pointer {
	var buf keypack.Buffer
	packed, keyBytes, behind := ks.packedKey(e)
	if keyBytes != len(k.Bytes) || string(ks.patterns.Unpack(&buf, packed)) != string(k.Bytes) {
		return nil
	}
	return behind
}

// packedRef returns the reference of a packed entry whose key ends at behind.
func packedRef(behind unsafe.Pointer, flags byte) results.Ref {
	p := unsafe.Add(behind, deadlineBytes(flags))
	first := *(*byte)(p)
	if results.IsShort(first) {
		return (*results.ShortRef)(p).Ref(readDeadline(behind, flags))
	}
	return mustParseRef(unsafe.Slice((*byte)(p), results.Kind(first).RefBytes()))
}

// hasRef tells whether packedRef would return ref for the packed entry e.
func hasRef(e, behind unsafe.Pointer, ref *results.Ref) bool {
	if short := shortRefOf(e, behind); short != nil {
		return short.Is(ref, readDeadline(behind, flagsOf(e)))
	}
	return packedRef(behind, flagsOf(e)) == *ref
}

// shortRefOf returns the short reference of entry e, whose key ends at behind, or nil if it has none.
func shortRefOf(e, behind unsafe.Pointer) *results.ShortRef {
	if p := unsafe.Add(behind, deadlineBytes(flagsOf(e))); isPacked(e) && results.IsShort(*(*byte)(p)) {
		return (*results.ShortRef)(p)
	}
	return nil
}

// encodedRef returns the whole reference of a record on disk, in buf or in the entry.
func (x *entry) encodedRef(buf *[results.MaxRefBytes]byte) []byte {
	if short := shortRefOf(x.at, x.deadlineAt); short != nil {
		return short.Encode(buf, x.deadline())
	}
	if !isPacked(x.at) {
		return x.value
	}
	return unsafe.Slice((*byte)(unsafe.Add(x.deadlineAt, deadlineBytes(x.flags))), results.Kind(x.value[0]).RefBytes())
}

// kindValues stand in for the values of packed entries. Like a reference, each begins with its kind.
var kindValues = [...][]byte{results.Idem: {byte(results.Idem)}, results.Dedup: {byte(results.Dedup)}}

// packedValue returns what a packed entry has in place of a value. p is the address of its reference.
func packedValue(p unsafe.Pointer) []byte {
	if first := *(*byte)(p); !results.IsShort(first) {
		return kindValues[first]
	}
	return kindValues[(*results.ShortRef)(p).Kind()]
}

// parsePacked is parseWithKey for a packed entry.
func (ks *keyspace) parsePacked(e unsafe.Pointer, x *entry, buf *keypack.Buffer) (key []byte) {
	packed, _, behind := ks.packedKey(e)
	x.flags, x.at, x.deadlineAt = flagsOf(e), e, behind
	x.value = packedValue(unsafe.Add(behind, deadlineBytes(x.flags)))
	return ks.patterns.Unpack(buf, packed)
}

// savedBytes returns how much more memory x would take if it were not packed.
func (ks *keyspace) savedBytes(x *entry) int64 {
	if !isPacked(x.at) {
		return 0
	}
	_, keyBytes, _ := ks.packedKey(x.at)
	units := unpackedUnits(keyBytes, x.flags, results.Kind(x.value[0]).RefBytes())
	return int64(units-entryUnits(packedEntryBytes(x.at, x.deadlineAt))) * arena.UnitBytes
}

// unpackedUnits returns the size of the block that a packed entry would need with its whole key and reference.
func unpackedUnits(keyBytes int, flags byte, refBytes int) int {
	return entryUnits(entryHead + uvarintBytes(keyBytes) + keyBytes + deadlineBytes(flags) + 1 + refBytes)
}

// packedEntryBytes returns the length of the packed entry e, whose key ends at behind.
func packedEntryBytes(e, behind unsafe.Pointer) int {
	refAt, refBytes := unsafe.Add(behind, deadlineBytes(flagsOf(e))), len(results.ShortRef{})
	if first := *(*byte)(refAt); !results.IsShort(first) {
		refBytes = results.Kind(first).RefBytes()
	}
	return int(uintptr(refAt)-uintptr(e)) + refBytes
}
