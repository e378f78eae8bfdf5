package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/hapaxkv/hapax/internal/op"
)

// Sink receives the content of a file. An error ends the reading, and ReadFile returns it unchanged.
type Sink interface {
	// Value gets the Put of a key. Of a large collection, it then gets Adds with the other elements.
	// o and its bytes are valid only during the call.
	Value(o *op.Op) error
	// Library gets the text of a library of functions.
	Library(code []byte) error
	// Unknown gets what package op has no records for. key is nil if it is no value of a key.
	Unknown(db int, key []byte, what string) error
}

// FileError says where and why a file cannot be read.
type FileError struct {
	Offset int64 // of the key or the opcode
	Reason string
}

func (e *FileError) Error() string { return fmt.Sprintf("offset %d: %s", e.Offset, e.Reason) }

// The opcodes between the values. Lower numbers are encodings.
const (
	keyMeta      = 243 // of Redis: what modules store with the next key
	slotImport   = 243 // of Valkey: keys of these slots were on their way to this node
	slotInfo     = 244
	function     = 245
	moduleAux    = 247
	idle         = 248
	frequency    = 249
	aux          = 250
	resize       = 251
	expireMilli  = 252
	expireSecond = 253
	selectDB     = 254
	end          = 255
)

const (
	headBytes = 9 // REDIS0011 or VALKEY080
	// windowBytes is how much is read at a time, and partBytes the size from which on a collection
	// is delivered in parts.
	windowBytes = 1 << 20
	partBytes   = 64 << 10
	// firstWithSum is the first version whose files end with a checksum.
	firstWithSum = 5
)

// file is a file that is being read.
type file struct {
	values
	in       io.ReaderAt
	at, size int64 // what was read, and the size without the checksum at the end
	sum      uint64
	ioErr    error
	begins   int64 // offset of the present key or opcode
	sink     Sink
	sinkErr  error
	progress func(done int64)
	op       op.Op
	elements op.Elements
}

// ReadFile reads a whole file of this size and passes its content to sink. Before an error it may
// have delivered values, and the checksum is known only at the end. progress gets the number of
// bytes that were read.
func ReadFile(in io.ReaderAt, size int64, sink Sink, progress func(done int64)) error {
	f := &file{in: in, size: size, sink: sink, progress: progress}
	f.left, f.more = math.MaxInt64, f.fill
	f.e, f.partBytes, f.part = &f.elements, partBytes, f.deliver
	f.head()
	for f.err == nil && f.next() {
	}
	switch {
	case f.sinkErr != nil:
		return f.sinkErr
	case f.ioErr != nil:
		return f.ioErr
	case f.err != nil:
		return &FileError{f.begins, f.reason()}
	}
	return f.checkEnd()
}

func (f *file) reason() string {
	if f.err == ErrLongName {
		return fmt.Sprintf("key %.64q in database %d: %v. Remove it, and write the file again", f.op.Key, f.op.DB, f.err)
	}
	if f.err != ErrFormat {
		return f.err.Error()
	}
	if f.at == f.size {
		return "the file is damaged, or not complete"
	}
	return "the file is damaged"
}

// head reads the first bytes: REDIS and the version in four digits, or VALKEY and three digits. The
// version says whether there is a checksum at the end, so nothing else is read before.
func (f *file) head() {
	size := f.size
	f.size = min(size, headBytes)
	b := f.take(headBytes)
	f.size = size
	digits, ok := bytes.CutPrefix(b, []byte("REDIS"))
	if !ok {
		digits, ok = bytes.CutPrefix(b, []byte("VALKEY"))
	}
	var err error
	if f.version, err = strconv.Atoi(string(digits)); !ok || err != nil || f.version < 1 {
		f.fail(errors.New("this is not an RDB file"))
	} else if f.version > newestVersion {
		f.fail(fmt.Errorf("version %d of the format is not known", f.version))
	} else if f.version >= firstWithSum {
		f.size = max(size-checksumBytes, headBytes)
	}
}

// fill reads on. It uses a new buffer each time, because values still refer to the last one.
func (f *file) fill(n int) {
	had := len(f.b)
	if int64(n-had) > f.size-f.at {
		f.at = f.size
		f.fail(ErrFormat)
		return
	}
	b := make([]byte, max(int64(n), min(windowBytes, int64(had)+f.size-f.at)))
	copy(b, f.b)
	if _, err := f.in.ReadAt(b[had:], f.at); err != nil && !errors.Is(err, io.EOF) {
		f.ioErr = err
		f.fail(err)
		return
	}
	f.sum = checksum(f.sum, b[had:])
	f.at += int64(len(b) - had)
	f.b = b
	f.progress(f.at)
}

// checkEnd checks what follows the last opcode: only the checksum, which is 0 if the server was
// told to write none.
func (f *file) checkEnd() error {
	if rest := int64(len(f.b)) + f.size - f.at; rest > 0 {
		return &FileError{f.size - rest, fmt.Sprintf("%d bytes follow the end of the data. "+
			"If this is an append-only file, use the file that SAVE writes", rest)}
	}
	if f.version < firstWithSum {
		return nil
	}
	var b [checksumBytes]byte
	if _, err := f.in.ReadAt(b[:], f.size); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if sum := binary.LittleEndian.Uint64(b[:]); sum != 0 && sum != f.sum {
		return &FileError{f.size, "the file does not match its checksum"}
	}
	return nil
}

// next reads an opcode with what belongs to it, or a key. It returns false at the end.
func (f *file) next() bool {
	f.begins = f.at - int64(len(f.b))
	switch code := f.byte(); code {
	case end:
		return false
	case selectDB:
		f.op.DB = int(min(f.count(), math.MaxInt32))
	case expireMilli:
		f.op.DeadlineMilli = max(f.time(), 1) // 0 would mean no deadline
	case expireSecond:
		if b := f.take(4); b != nil {
			f.op.DeadlineMilli = max(int64(binary.LittleEndian.Uint32(b))*1000, 1)
		}
	case idle:
		f.count()
	case frequency:
		f.byte()
	case resize:
		f.count() // of keys
		f.count() // of keys with a deadline
	case slotInfo:
		f.count()
		f.count()
		f.count()
	case aux:
		f.string()
		f.string()
	case function:
		if code := f.string(); f.err == nil {
			f.stopAt(f.sink.Library(code))
		}
	case moduleAux:
		name := moduleName(f.count())
		f.skipModule()
		f.unknown(nil, "data of the module "+name)
	case keyMeta:
		if isValkey(f.version) {
			f.fail(errors.New("slots were being moved to this node when the file was written, so their keys are not complete. " +
				"Write the file again when the migration has ended"))
		}
		f.keyMeta()
	default:
		f.key(encoding(code))
	}
	return true
}

func (f *file) keyMeta() {
	const specBytes = 4
	for n := f.count(); n > 0 && f.err == nil; n-- {
		f.take(specBytes)
		f.skipModule()
	}
}

// key reads a key and its value.
func (f *file) key(as encoding) {
	defer f.release(len(f.own))
	o := &f.op
	o.Code, o.Key = op.Put, f.string()
	switch as {
	case array:
		f.skipArray()
		f.unknown(o.Key, "array")
	case module:
		name := moduleName(f.count())
		f.skipModule()
		f.unknown(o.Key, "value of the module "+name)
	default:
		o.Type = typeOf(as)
		if text := f.value(as); o.Type == aString {
			o.Value = text
			f.emit()
		} else if f.elements.Count > 0 {
			f.deliver()
		}
	}
	f.elements.Reset()
	o.DeadlineMilli = 0
}

// deliver passes the elements that were read to the sink.
func (f *file) deliver() {
	f.op.Value = f.elements.Bytes
	f.emit()
	f.elements.Reset()
	f.op.Code = op.Add
}

func (f *file) emit() {
	if f.err == nil {
		f.stopAt(f.sink.Value(&f.op))
	}
}

func (f *file) unknown(key []byte, what string) {
	if f.err == nil {
		f.stopAt(f.sink.Unknown(f.op.DB, key, what))
	}
}

func (f *file) stopAt(err error) {
	if err != nil {
		f.sinkErr = err
		f.fail(err)
	}
}
