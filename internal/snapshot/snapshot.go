// Package snapshot defines the format of snapshot files, with a writer and a reader.
//
// A snapshot is the state of a store at one LSN, in one file. First come the entries in
// pieces. Each piece has the LSN up to which it is complete. Of a large collection, the piece
// has only the first element. The others are in blocks of elements between the pieces. Collections
// that a Take gave to another key, so that no piece has them, are in blocks of their own. Then come
// the libraries of functions, the map of slots if there is one, and records of the log, from the first piece's LSN
// to the last one's or later. They bring all pieces to the same LSN. The file needs no other file, so a
// backup is a copy of one file.
//
// What it promises: If Open and Load accept a file, it is byte for byte what a Writer
// finished. Every byte is covered by a checksum, and every length is compared with the
// rest of the file before it is used.
//
// What it never does: rename or remove files, or decide which snapshot is used. The
// engine does that.
//
// docs/internals/format/snapshot.md describes the bytes.
package snapshot

import "github.com/hapaxkv/hapax/internal/wal/journal"

// PlaceEnd is where the last piece ends, after every key. A place has the slot in its
// high half, and a position in the hash order of that slot in its low half.
const PlaceEnd = uint64(1) << 46

// Header is what is known when a snapshot begins.
type Header struct {
	ID           uint64 // number of the snapshot, from 1, in its name
	LogID        uint64 // id of its log; 0 for a store without a log
	HashSecrets  [4]uint64
	Databases    int
	CreatedMilli int64 // T at the beginning
	Checkpoint   bool  // entries may refer to result files, see checkpoint.go
}

// Info describes a finished snapshot.
type Info struct {
	Header
	FirstLSN journal.LSN // LSN of the first piece; the records in the file begin after it
	LastLSN  journal.LSN // the snapshot is the state after this record
	LastT    int64       // T must be at least this after a load (I10)
	Fence    int64       // new fences must be greater than this after a load; 0 if there was none
	Pieces   int64
	Keys     int64
	Records  int64 // number of log records in the file
	Blocks   int

	ElementBlocks int  // how many of Blocks have elements of large collections
	Libraries     int  // of functions, at the first piece
	HasSlots      bool // there was a map of slots at the first piece. Otherwise a record may still bring one
	SizeBytes     int64
}

// Piece is a range of places, see shard.Piece. It ends before place End, and contains all
// changes to its keys up to record LSN.
type Piece struct {
	End uint64
	LSN journal.LSN
}
