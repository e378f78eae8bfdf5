package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// The layout on disk. docs/internals/format/snapshot.md describes it byte by byte. Numbers are
// little endian, checksums are CRC32C. To reject unknown fields, decoders of headers and
// footers encode the result again and compare the bytes.
const (
	fileMagic     = "HAPAXSNP"
	endMagic      = "HAPAXEND"
	formatVersion = 1
	headerBytes   = 128
	footerBytes   = 128
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// seal pads b to size, with a checksum of everything else at its end.
func seal(b []byte, size int) []byte {
	b = append(b, make([]byte, size-4-len(b))...)
	return binary.LittleEndian.AppendUint32(b, checksum(b))
}

func sealed(b []byte) bool {
	return binary.LittleEndian.Uint32(b[len(b)-4:]) == checksum(b[:len(b)-4])
}

func (h *Header) encode() []byte {
	b := make([]byte, 0, headerBytes)
	b = append(b, fileMagic...)
	b = binary.LittleEndian.AppendUint32(b, formatVersion)
	b = binary.LittleEndian.AppendUint32(b, h.flags())
	b = binary.LittleEndian.AppendUint64(b, h.ID)
	b = binary.LittleEndian.AppendUint64(b, h.LogID)
	for _, s := range h.HashSecrets {
		b = binary.LittleEndian.AppendUint64(b, s)
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(h.CreatedMilli))
	b = binary.LittleEndian.AppendUint32(b, uint32(h.Databases))
	return seal(b, headerBytes)
}

// decodeHeader returns an error if no Writer of this version wrote b.
func decodeHeader(b []byte) (Header, error) {
	switch {
	case string(b[:8]) != fileMagic:
		return Header{}, damaged(0, "this is not a snapshot of Hapax")
	case !sealed(b):
		return Header{}, damaged(0, "the header does not match its checksum")
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != formatVersion {
		return Header{}, &fault{at: 8, reason: "unknown version of the format", newer: true}
	}
	h := Header{
		ID:           binary.LittleEndian.Uint64(b[16:]),
		Checkpoint:   b[12]&flagCheckpoint != 0,
		LogID:        binary.LittleEndian.Uint64(b[24:]),
		CreatedMilli: int64(binary.LittleEndian.Uint64(b[64:])),
		Databases:    int(binary.LittleEndian.Uint32(b[72:])),
	}
	for i := range h.HashSecrets {
		h.HashSecrets[i] = binary.LittleEndian.Uint64(b[32+8*i:])
	}
	if !bytes.Equal(h.encode(), b) {
		return Header{}, &fault{at: 12, reason: "unknown flags in the header", newer: true}
	}
	return h, nil
}

// saltOf returns the number that is in every block and the footer of a file with this
// header. So blocks of another snapshot are noticed. It is computed from the header and
// not random, because a simulation must give the same bytes each time.
func saltOf(header []byte) uint64 {
	sum := sha256.Sum256(header)
	return binary.LittleEndian.Uint64(sum[:])
}

// footer is at the end of a file. It is written last, so a file with a footer is
// finished.
type footer struct {
	salt     uint64
	indexAt  uint64 // offset of the index block
	firstLSN journal.LSN
	lastLSN  journal.LSN
	lastT    int64
	pieces   int64
	keys     int64
	records  int64
	fence    int64 // zero bytes in files of older writers
}

func (f *footer) encode() []byte {
	b := make([]byte, 0, footerBytes)
	for _, v := range [...]uint64{
		f.salt, f.indexAt, uint64(f.firstLSN), uint64(f.lastLSN), uint64(f.lastT),
		uint64(f.pieces), uint64(f.keys), uint64(f.records), uint64(f.fence),
	} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = append(b, make([]byte, footerBytes-16-len(b))...)
	b = append(b, endMagic...)
	return seal(b, footerBytes)
}

func decodeFooter(b []byte, salt uint64) (footer, error) {
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	f := footer{
		salt: word(0), indexAt: word(1), firstLSN: journal.LSN(word(2)), lastLSN: journal.LSN(word(3)),
		lastT: int64(word(4)), pieces: int64(word(5)), keys: int64(word(6)), records: int64(word(7)),
		fence: int64(word(8)),
	}
	switch {
	case string(b[footerBytes-16:footerBytes-8]) != endMagic:
		return f, damaged(0, "the file does not end like a finished snapshot")
	case !sealed(b):
		return f, damaged(0, "the footer does not match its checksum")
	case f.salt != salt:
		return f, damaged(0, "the footer belongs to another snapshot")
	case f.fence < 0:
		return f, damaged(64, "the greatest fence is over 2^63 - 1")
	case !bytes.Equal(f.encode(), b):
		return f, &fault{at: 72, reason: "unknown fields in the footer", newer: true}
	}
	return f, nil
}
