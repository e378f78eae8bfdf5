package idem

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

// A record of RUN is a completed record with a fixed owner. Its fingerprint is a Digest, and its
// result is a reply. It is never pending, so it needs no secret.
const runOwner = "\xF1RUN"

// RunHeadBytes is the size of a record of RUN without its reply.
const RunHeadBytes = HeaderBytes + sha256.Size + len(runOwner)

// OfRun tells whether RUN has written r.
func (r *Record) OfRun() bool {
	return string(r.Owner) == runOwner && r.State == Completed && len(r.Fingerprint) == sha256.Size
}

var runOwnerBytes = []byte(runOwner)

// RunRecord returns the record that RUN stores.
func RunRecord(digest *Digest, reply []byte) Record {
	return Record{State: Completed, Fingerprint: digest[:], Owner: runOwnerBytes, Result: reply}
}

// Running is the outcome of RUN.
type Running uint8

const (
	RunFirst    Running = iota + 1 // the caller runs the command and stores a RunRecord
	RunRepeat                      // the same command has run: reply is its saved reply
	RunConflict                    // the record is of another command, or of BEGIN
)

// Run decides RUN. reply is set only with RunRepeat, and borrows from s.Bytes (I4).
func Run(s *Stored, digest *Digest) (outcome Running, reply []byte, err error) {
	if !s.Live {
		return RunFirst, nil, nil
	}
	var r Record
	switch err := s.Read(&r); {
	case err != nil:
		return 0, nil, err
	case !r.OfRun() || !bytes.Equal(r.Fingerprint, digest[:]):
		return RunConflict, nil, nil
	}
	return RunRepeat, r.Result, nil
}

// Digest identifies what RUN covers. It is in records, so its input is frozen (docs/internals/format/idem-record.md).
type Digest [sha256.Size]byte

// Digester computes a Digest from numbers and strings. Each string follows its length, so different
// inputs never give the same bytes.
type Digester struct {
	Buf  []byte    // input that is not hashed yet. The caller may lend an empty buffer
	long hash.Hash // only for long input, which is not copied as a whole
}

// bufferedBytes is how much input a Digester gathers. One call of Sum256 is the fastest way for short input.
const bufferedBytes = 4 << 10

func (d *Digester) Number(n int) { d.Buf = binary.AppendUvarint(d.Buf, uint64(n)) }

func (d *Digester) Name(s string) {
	d.Number(len(s))
	d.Buf = append(d.Buf, s...)
}

func (d *Digester) Bytes(b []byte) {
	d.Number(len(b))
	if len(d.Buf)+len(b) <= bufferedBytes {
		d.Buf = append(d.Buf, b...)
		return
	}
	if d.long == nil {
		d.long = sha256.New()
	}
	d.long.Write(d.Buf)
	d.long.Write(b)
	d.Buf = d.Buf[:0]
}

func (d *Digester) Sum() Digest {
	if d.long == nil {
		return sha256.Sum256(d.Buf)
	}
	d.long.Write(d.Buf)
	return Digest(d.long.Sum(nil))
}
