package upstream

import (
	"bytes"
	"io"
	"os"
)

// spool moves what r has to a temporary file, and returns a reader of the same bytes and the same error.
// What it cannot write stays in r, and inFile is then false.
func spool(r io.Reader) (same io.ReadCloser, inFile bool) {
	f, err := os.CreateTemp("", "hapax-response-")
	if err != nil {
		return io.NopCloser(r), false
	}
	_ = os.Remove(f.Name()) // so that a crash leaves no response behind
	rest, sizeBytes, inFile := drain(f, r)
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(io.NewSectionReader(f, 0, sizeBytes), rest), f}, inFile
}

// drain is not io.Copy, which loses the bytes that it has read and cannot write. rest follows the bytes in w.
func drain(w io.Writer, r io.Reader) (rest io.Reader, writtenBytes int64, all bool) {
	for part := make([]byte, freeBytes); ; {
		n, readErr := r.Read(part)
		if readErr != nil {
			r = ended{readErr}
		}
		if _, err := w.Write(part[:n]); err != nil {
			return io.MultiReader(bytes.NewReader(part[:n]), r), writtenBytes, false
		}
		if writtenBytes += int64(n); readErr != nil {
			return r, writtenBytes, true
		}
	}
}

// ended repeats the error with which a reader has ended.
type ended struct{ err error }

func (e ended) Read([]byte) (int, error) { return 0, e.err }
