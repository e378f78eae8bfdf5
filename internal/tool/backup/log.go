package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A backup has the records of the log, and not its segments. Segments are padded with zeros, the last one changes
// while it is read, and those of a node belong to its cluster.

// partBytes is the size of the records after which a part of the log ends. Parts are counted from the snapshot on.
// So two backups after the same snapshot share all parts but the last.
const partBytes = 1 << 20

// Only an invalid option makes these fail.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		// Hexadecimal digits shrink only with the last option.
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithAllLitEntropyCompression(true))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
		return d
	})
)

// pack returns the content of a part.
func pack(records *wal.Batch, first journal.LSN) []byte {
	return encoder().EncodeAll(records.Entry(first), nil)
}

func unpack(packed []byte) (wal.Entry, error) {
	records, err := decoder().DecodeAll(packed, nil)
	if err != nil {
		return wal.Entry{}, err
	}
	return wal.DecodeEntry(records)
}

// logWriter cuts records into compressed parts.
type logWriter struct {
	store func(part []byte) error
	batch wal.Batch
	first journal.LSN // of batch
	frame wal.Found   // where the last record was
}

func newLogWriter(store func(part []byte) error) *logWriter {
	w := &logWriter{store: store}
	w.batch.Reset(nil)
	return w
}

// add ends a part only between two frames, so that a transaction stays in one frame of a restored log (I1).
func (w *logWriter) add(f *wal.Found) error {
	if w.batch.Bytes() >= partBytes && (f.Segment != w.frame.Segment || f.Offset != w.frame.Offset) {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if w.batch.Records() == 0 {
		w.first = f.LSN
	}
	w.frame = wal.Found{Segment: f.Segment, Offset: f.Offset, TMilli: max(f.TMilli, w.frame.TMilli)}
	w.batch.Done(append(w.batch.Next(w.frame.TMilli), f.Payload...))
	return nil
}

func (w *logWriter) flush() error {
	if w.batch.Records() == 0 {
		return nil
	}
	packed := pack(&w.batch, w.first)
	w.batch.Recycle()
	return w.store(packed)
}

// readLog passes each part of g's log to visit. It verifies that they lead from the record after to g's last one.
func (d *Directory) readLog(g *Generation, after journal.LSN, m *meter, visit func(part *wal.Entry) error) error {
	for _, o := range g.log {
		part, err := d.readLogPart(o, m)
		if err != nil {
			return err
		}
		if part.First != after+1 {
			return &damageError{d.pathOf(o), fmt.Errorf("it begins with record %d, but comes after record %d", part.First, after)}
		}
		if err := visit(&part); err != nil {
			return err
		}
		after = part.Last()
	}
	if after != g.LastLSN {
		return fmt.Errorf("the log of generation %d ends with record %d instead of %d", g.Number, after, g.LastLSN)
	}
	return nil
}

func (d *Directory) readLogPart(o object, m *meter) (part wal.Entry, err error) {
	var packed bytes.Buffer
	err = contentOf(d.FS, d.pathOf(o), m).verify(o, &packed)
	if err == nil {
		part, err = unpack(packed.Bytes())
	}
	if err != nil {
		return part, readError(d.pathOf(o), err)
	}
	return part, nil
}

// damageError says that a file of a backup directory is not what was written.
type damageError struct {
	file string
	err  error
}

// readError returns a damageError, unless err is an error of the environment.
func readError(file string, err error) error {
	return cmp.Or[error](tool.EnvironmentError(err), &damageError{file, err})
}

func isDamage(err error) bool { return errors.As(err, new(*damageError)) }

func (e *damageError) Error() string { return e.file + ": " + e.err.Error() }
func (e *damageError) Unwrap() error { return e.err }
