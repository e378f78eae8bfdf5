package memory

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
)

// ErrFull means that the budget for files is used up.
var ErrFull = errors.New("the budget for temporary files is used up")

// File is a temporary file for bytes that would otherwise wait in memory. Call Close at the end.
type File struct {
	Disk *Share // if set, it limits the size

	file      *os.File // nil before Create
	sizeBytes int
}

// Create makes the file, unless it exists. Append does that by itself.
func (f *File) Create() (err error) {
	if f.file == nil {
		if f.file, err = os.CreateTemp("", "hapax-gateway-"); err == nil {
			_ = os.Remove(f.file.Name()) // so that a crash leaves nothing behind
		}
	}
	return err
}

// Append moves what r has to the file. No byte is lost if that fails: rest has what follows the bytes in the file.
// Without a failure, that is only the error with which r has ended.
func (f *File) Append(r io.Reader) (rest io.Reader, failure error) {
	return f.AppendInParts(r, 16<<10, func() {})
}

// AppendInParts is Append with reads of at most partBytes. It calls grown when the bytes of a read are in the file.
func (f *File) AppendInParts(r io.Reader, partBytes int, grown func()) (rest io.Reader, failure error) {
	if failure = f.Create(); failure != nil {
		return r, failure
	}
	// io.Copy would lose the bytes that it has read and cannot write.
	for part := make([]byte, partBytes); ; {
		n, readErr := r.Read(part)
		if readErr != nil {
			r = Ended{readErr}
		}
		if failure = f.write(part[:n]); failure != nil {
			return io.MultiReader(bytes.NewReader(part[:n]), r), failure
		}
		if grown(); readErr != nil {
			return r, nil
		}
	}
}

func (f *File) write(p []byte) error {
	if f.Disk != nil && !f.Disk.GrowTo(context.Background(), New, f.sizeBytes+len(p), 0) {
		return ErrFull
	}
	_, err := f.file.Write(p)
	if err == nil {
		f.sizeBytes += len(p)
	}
	return err
}

// ReadAt implements io.ReaderAt. Another goroutine may call it during an append, for bytes that are in the file.
func (f *File) ReadAt(p []byte, offsetBytes int64) (int, error) { return f.file.ReadAt(p, offsetBytes) }

// SizeBytes returns how much Append has moved.
func (f *File) SizeBytes() int { return f.sizeBytes }

// Then returns a reader of the file's bytes, and then of rest.
func (f *File) Then(rest io.Reader) io.Reader {
	return io.MultiReader(io.NewSectionReader(f.file, 0, int64(f.sizeBytes)), rest)
}

// Close frees the disk space.
func (f *File) Close() {
	if f.file != nil {
		_ = f.file.Close()
	}
	if f.Disk != nil {
		f.Disk.ShrinkTo(0)
	}
}

// Ended is a reader that has only an error.
type Ended struct{ Err error }

func (e Ended) Read([]byte) (int, error) { return 0, e.Err }
