// Package results defines result files, which hold completed records of IDEM and DEDUP, and the
// references that take the place of these records in memory and in checkpoints.
//
// What it promises: Read returns exactly the record for which the reference was made, or an error
// that names the file. Every length is checked before memory is allocated for it.
//
// What it never does: change a finished file, or decide when a file is removed. The engine does that.
//
// docs/internals/format/results.md describes the bytes.
package results

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// EntryType is the type of an entry of a checkpoint whose value is a reference. No value has this
// type, so the store refuses it in a log and in a snapshot.
const EntryType = 6

// Kind says which record a reference stands for. The numbers are part of the format. They differ from
// the first byte of every record.
type Kind uint8

const (
	None  Kind = 0
	Idem  Kind = 1 // a completed IDEM record
	Dedup Kind = 2 // an accepted DEDUP record
)

// Summary is what stays known of a record without the disk.
type Summary struct {
	Kind          Kind
	AcceptedMilli int64 // only for Dedup
}

// maxKeyBytes is the longest key whose record moves to disk. It bounds the size of a block.
const maxKeyBytes = 1024

// Summarize returns the summary of a record that may move to disk, and kind None for all other values.
// greatestFence is the greatest fence that the store has given out.
func Summarize(key, value []byte, greatestFence int64) Summary {
	if len(key) > maxKeyBytes {
		return Summary{}
	}
	if r, err := idem.Decode(value); err == nil && r.State == idem.Completed {
		return Summary{Kind: Idem}
	}
	if r, err := claim.Decode(value); err == nil && r.State == claim.Accepted && r.Fence <= greatestFence {
		return Summary{Dedup, r.MomentMilli}
	}
	return Summary{}
}

// FenceOf returns the fence of an accepted DEDUP record, and 0 for all other values.
func FenceOf(value []byte) int64 {
	if r, err := claim.Decode(value); err == nil && r.State == claim.Accepted {
		return r.Fence
	}
	return 0
}

// Ref is the place of one record in a result file.
type Ref struct {
	Summary
	File       uint32
	Offset     uint32 // of the block
	ValueBytes uint32
	sum        uint32 // 24 bits of a checksum of the value, against a file of another store
	item       uint8  // in the block, from 0
}

// Lengths of an encoded reference.
const (
	idemRefBytes = 16
	MaxRefBytes  = idemRefBytes + 8

	low24 = 1<<24 - 1
)

// RefBytes returns the length of an encoded reference of this kind.
func (k Kind) RefBytes() int {
	if k == Dedup {
		return MaxRefBytes
	}
	return idemRefBytes
}

func sumOf(value []byte) uint32 { return crc32.ChecksumIEEE(value) & low24 }

// lostOffset is in the header of a file, so no block has it.
const lostOffset = 0

// Lost returns the reference for a record that has changed while it could not be read. Reading it always fails,
// also when the file is good again.
func (r Ref) Lost() Ref {
	r.Offset = lostOffset
	return r
}

// AcceptedBefore tells whether the record is known to have been accepted before that time. A record of IDEM has no time,
// and that of a lost reference may have changed.
func (r Ref) AcceptedBefore(milli int64) bool {
	return acceptedBefore(r.AcceptedMilli, r.Offset, milli)
}

func acceptedBefore(acceptedMilli int64, offset uint32, milli int64) bool {
	return acceptedMilli != 0 && acceptedMilli < milli && offset != lostOffset
}

// Fits tells whether value has the length, the checksum and the summary of the record of key. No value fits a lost reference.
func (r Ref) Fits(key, value []byte) bool {
	return r.Offset != lostOffset && len(value) == int(r.ValueBytes) && sumOf(value) == r.sum && Summarize(key, value, math.MaxInt64) == r.Summary
}

// Append encodes r.
func (r Ref) Append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(r.Kind)|r.ValueBytes<<8)
	b = binary.LittleEndian.AppendUint32(b, r.File)
	b = binary.LittleEndian.AppendUint32(b, r.Offset)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.item)|r.sum<<8)
	if r.Kind == Dedup {
		b = binary.LittleEndian.AppendUint64(b, uint64(r.AcceptedMilli))
	}
	return b
}

// ParseRef decodes a reference. It returns false for all other bytes.
func ParseRef(b []byte) (r Ref, ok bool) {
	switch {
	case len(b) == idemRefBytes && Kind(b[0]) == Idem:
	case len(b) == MaxRefBytes && Kind(b[0]) == Dedup:
		r.AcceptedMilli = int64(binary.LittleEndian.Uint64(b[idemRefBytes:]))
	default:
		return r, false
	}
	r.Kind, r.ValueBytes = Kind(b[0]), binary.LittleEndian.Uint32(b)>>8
	r.File, r.Offset = binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint32(b[8:])
	r.item, r.sum = b[12], binary.LittleEndian.Uint32(b[12:])>>8
	return r, true
}

// FileOf returns the number of the file in an encoded reference.
func FileOf(ref []byte) uint32 { return binary.LittleEndian.Uint32(ref[4:]) }

// Info describes a finished result file. A checkpoint has one for each file that it refers to.
type Info struct {
	ID         uint32
	SizeBytes  int64
	ValueBytes int64 // of all its records, before compression
}
