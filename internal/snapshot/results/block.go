package results

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

const (
	fileMagic        = "HAPAXRES"
	formatVersion    = 1
	fileHeaderBytes  = 16
	blockHeaderBytes = 12

	blockItems = 256
	// maxBlockBytes is more than Codec.blockBytes and the largest record together.
	maxBlockBytes = 4<<20 + 64<<10
	// besideValueBytes is more than a block has besides its last value: the earlier records, a key, and three lengths.
	besideValueBytes = 10 << 10
	// firstReadBytes covers most compressed blocks, so that one system call reads them.
	firstReadBytes = 4 << 10
	// slackBytes follow the buffers of the decoder, which is faster if it may copy beyond their end.
	slackBytes = 64
)

// Codec says how a block is compressed. The numbers are part of the format. With 1 KB of JSON, a record takes
// about a quarter less space with Small than with Quick, and several times as long to write (BenchmarkRead, BenchmarkWrite).
type Codec uint8

const (
	Small Codec = 0 // zstd
	Quick Codec = 1 // S2
)

// blockBytes returns the size of the records after which a block ends. A replay unpacks a whole block, which takes about
// 3 µs with Small. With 8 KiB, Small would save a quarter of the space, and take several times as long.
func (c Codec) blockBytes() int {
	if c == Small {
		return 3 << 10
	}
	return 8 << 10
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func fileHeader(id uint32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32([]byte(fileMagic), formatVersion), id)
}

// blockSum also covers the place of a block, so a block that was written to another place is noticed.
func blockSum(file, offset uint32, block []byte) uint32 {
	return crc32.Update(file*0x9E3779B1+offset, castagnoli, block[4:])
}

// Only an invalid option makes these constructors fail, so their errors are ignored.
var (
	// Without its option, hexadecimal digits and base64 do not shrink.
	encoder = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.WithAllLitEntropyCompression(true)) })
	// matcher leaves the literals to a Packer.
	matcher = sync.OnceValue(func() *zstd.Encoder { return newEncoder(zstd.WithNoEntropyCompression(true)) })
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxBlockBytes), zstd.WithDecodeAllCapLimit(true))
		return d
	})
)

func newEncoder(literals zstd.EOption) *zstd.Encoder {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), literals,
		zstd.WithWindowSize(256<<10), zstd.WithEncoderConcurrency(1))
	return e
}

// appendBlock appends the block for these records. Records that do not shrink are stored as they are.
func appendBlock(dst []byte, file, offset uint32, records []byte, codec Codec, p *Packer) []byte {
	at := len(dst)
	dst = codec.pack(append(dst, make([]byte, blockHeaderBytes)...), records, p)
	if len(dst)-at-blockHeaderBytes >= len(records) {
		dst = append(dst[:at+blockHeaderBytes], records...)
	}
	b := dst[at:]
	binary.LittleEndian.PutUint32(b[4:], uint32(len(b)-blockHeaderBytes))
	binary.LittleEndian.PutUint32(b[8:], uint32(len(records))|uint32(codec)<<24)
	binary.LittleEndian.PutUint32(b, blockSum(file, offset, b))
	return dst
}

// pack appends the compressed records.
func (c Codec) pack(dst, records []byte, p *Packer) []byte {
	if c == Small {
		return p.pack(dst, records)
	}
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(records)))
	return dst[:len(dst)+len(s2.EncodeSnappy(dst[len(dst):cap(dst)], records))]
}

// unpack returns the records in buf, which is empty. It allocates nothing that is larger than buf's capacity.
func (c Codec) unpack(buf, payload []byte, rawBytes int, u *unpacker) ([]byte, error) {
	if c == Small {
		return u.unpack(buf, payload, rawBytes)
	}
	if n, err := s2.DecodedLen(payload); c != Quick || err != nil || n > cap(buf) {
		return nil, s2.ErrCorrupt
	}
	return s2.Decode(buf, payload)
}

// damage is a reason why bytes are not what was written.
type damage string

func (d damage) Error() string { return string(d) }

const errCut = damage("the file ends too early")

// block has the buffers for reading one block.
type block struct {
	stored   []byte // with its header
	records  []byte
	unpacker unpacker
}

// read reads and checks the block at offset.
func (b *block) read(f io.ReaderAt, file, offset uint32) error {
	if err := b.readStored(f, int64(offset), firstReadBytes); err != nil {
		return err
	}
	return b.unpack(file, offset)
}

// readUsual is b.readStored for a single record, and asks for little more than the recent blocks had. Most blocks have a
// quarter of firstReadBytes, and the rest would cost a second page from the disk, or a copy of memory that is not in the
// processor's cache. But many with Quick have more than that.
func (d *Dir) readUsual(b *block, f io.ReaderAt, offset uint32) error {
	usualBytes := int(d.usualBytes.Load())
	err := b.readStored(f, int64(offset), cmp.Or(usualBytes, firstReadBytes))
	if err == nil {
		d.usualBytes.Store(int32(min(max(len(b.stored)+len(b.stored)/8, usualBytes-usualBytes/64), 2*firstReadBytes)))
	}
	return err
}

// rawBytes returns the length of the records, as the header says.
func (b *block) rawBytes() int { return int(binary.LittleEndian.Uint32(b.stored[8:]) & low24) }

// unpack checks b.stored, and makes b.records of it.
func (b *block) unpack(file, offset uint32) error {
	if binary.LittleEndian.Uint32(b.stored) != blockSum(file, offset, b.stored) {
		return damage("a block does not match its checksum")
	}
	payload, rawBytes := b.stored[blockHeaderBytes:], b.rawBytes()
	if len(payload) == rawBytes {
		b.records = append(b.records[:0], payload...)
		return nil
	}
	records, err := Codec(b.stored[11]).unpack(slices.Grow(b.records[:0], rawBytes+slackBytes), payload, rawBytes, &b.unpacker)
	if err != nil || len(records) != rawBytes {
		return damage(fmt.Sprintf("a block does not unpack to the %d bytes that its header says", rawBytes))
	}
	b.records = records
	return nil
}

// readStored needs a second read if the block has more than firstBytes.
func (b *block) readStored(f io.ReaderAt, offset int64, firstBytes int) error {
	b.stored = slices.Grow(b.stored[:0], firstBytes)[:firstBytes]
	n, err := f.ReadAt(b.stored, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if n < blockHeaderBytes {
		return errCut
	}
	storedBytes, rawBytes := binary.LittleEndian.Uint32(b.stored[4:]), binary.LittleEndian.Uint32(b.stored[8:])&low24
	if rawBytes > maxBlockBytes || storedBytes > rawBytes {
		return damage(fmt.Sprintf("a block claims %d bytes that unpack to %d, which is impossible", storedBytes, rawBytes))
	}
	size := blockHeaderBytes + int(storedBytes)
	b.stored = slices.Grow(b.stored[:n], max(size-n, 0))[:size]
	if n >= size {
		return nil
	}
	switch more, err := f.ReadAt(b.stored[n:], offset+int64(n)); {
	case n+more == size:
		return nil
	case errors.Is(err, io.EOF):
		return errCut
	default:
		return err
	}
}

// Record is one record of a result file. Its bytes are borrowed.
type Record struct {
	DB         int // when it was written. SWAPDB may have changed that since
	Key, Value []byte
}

func appendRecord(b []byte, r *Record) []byte {
	b = binary.AppendUvarint(b, uint64(r.DB))
	b = binary.AppendUvarint(b, uint64(len(r.Key)))
	b = binary.AppendUvarint(b, uint64(len(r.Value)))
	return append(append(b, r.Key...), r.Value...)
}

const errRecords = damage("the records of a block are malformed")

// nextRecord decodes the first record of b.
func nextRecord(b []byte, r *Record) (rest []byte, err error) {
	var fields [3]uint64
	for i := range fields {
		v, n := binary.Uvarint(b)
		if n <= 0 || v >= 1<<31 {
			return nil, errRecords
		}
		fields[i], b = v, b[n:]
	}
	keyEnd, end := fields[1], fields[1]+fields[2]
	if end > uint64(len(b)) {
		return nil, errRecords
	}
	r.DB, r.Key, r.Value = int(fields[0]), b[:keyEnd:keyEnd], b[keyEnd:end:end]
	return b[end:], nil
}

// valueIn returns the value that ref refers to, from the records of its block. It must be that of key.
func valueIn(records []byte, ref Ref, key []byte) (value []byte, err error) {
	var r Record
	for range int(ref.item) + 1 {
		if records, err = nextRecord(records, &r); err != nil {
			return nil, err
		}
	}
	if string(r.Key) != string(key) || len(r.Value) != int(ref.ValueBytes) || sumOf(r.Value) != ref.sum {
		return nil, damage("a block has another record than the one that was written there")
	}
	return r.Value, nil
}
