package postgres

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"time"
)

// syncRepFile is the source file of PostgreSQL that warns of a cancelled wait for the synchronous standby. The warning
// has no code of its own, and its text depends on lc_messages.
const syncRepFile = "syncrep.c"

const (
	headerBytes                   = 5 // of a message: its type and its length
	noticeResponse, errorResponse = 'N', 'E'
)

// replies reads the messages of one connection for pgx. It turns the warning of a cancelled wait into an error, because
// the commit is then in doubt. No hook of pgx can fail a call because of a warning.
type replies struct {
	from      *bufio.Reader
	leftBytes int // of the current message
}

func (r *replies) Read(p []byte) (int, error) {
	if r.leftBytes == 0 {
		if err := r.nextMessage(); err != nil {
			return 0, err
		}
	}
	n, err := r.from.Read(p[:min(len(p), r.leftBytes)])
	r.leftBytes -= n
	return n, err
}

func (r *replies) nextMessage() error {
	header, err := r.from.Peek(headerBytes)
	if err != nil {
		return err
	}
	size := messageBytes(header)
	if header[0] == noticeResponse {
		notice, err := r.from.Peek(min(size, r.from.Size()))
		if err != nil {
			return err
		}
		if bytes.Contains(notice, []byte("\x00VWARNING\x00")) && bytes.Contains(notice, []byte("\x00F"+syncRepFile+"\x00")) {
			notice[0] = errorResponse // both have the same fields
		}
	}
	r.leftBytes = size
	return nil
}

func messageBytes(header []byte) int {
	return 1 + max(int(int32(binary.BigEndian.Uint32(header[1:]))), headerBytes-1) // pgx refuses a wrong length
}

// watchedReader calls dead when a connection breaks, or has been silent until its caller gave up.
type watchedReader struct {
	io.Reader
	dead func()
}

func (w watchedReader) Read(p []byte) (int, error) {
	const leastSilence = 100 * time.Millisecond // a caller that leaves at once says nothing about the server
	began := time.Now()
	n, err := w.Reader.Read(p)
	if err != nil && (!errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) >= leastSilence) {
		w.dead()
	}
	return n, err
}
