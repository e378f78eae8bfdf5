package transfer

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine/mover"
)

// A node that has lost some records fetches them like a file, whose name lists them.
//
//	name:  "records/", and in base64 for each record: database, deadline, length of the key, key
//	file:  for each record: length and value, or length 0 if the leader does not have it. Then a CRC-32 of all that
//
// The numbers are unsigned varints. The deadline tells a record from that of another operation with the same key.

const (
	recordsPrefix = "records/"
	// One request has at most this many bytes before base64, and asks for at most this many, unless it is for one record.
	requestBytes = 32 << 10
	answerBytes  = 4 << 20
)

var errRecords = errors.New("the list of records is malformed")

// Restore fetches lost records from another node, and puts them into memory. It skips those that the other node lacks.
func (r *Receiver) Restore(from uint64, lost []mover.Lost) error {
	for len(lost) > 0 && !r.o.Stopped() {
		request, n := requestFor(lost)
		answer, err := r.ask(from, recordsPrefix+base64.RawURLEncoding.EncodeToString(request))
		if err != nil {
			return err
		}
		for _, l := range lost[:n] {
			value, ok := cutBytes(&answer)
			if !ok {
				return errRecords
			}
			r.o.Store.Restore(l.DB, l.Key, l.Ref, value)
		}
		lost = lost[n:]
	}
	return nil
}

// requestFor returns the request for the first n of these records.
func requestFor(lost []mover.Lost) (request []byte, n int) {
	for sizeBytes := 0; n < len(lost) && len(request) < requestBytes && sizeBytes < answerBytes; n++ {
		l := &lost[n]
		request = binary.AppendUvarint(binary.AppendUvarint(request, uint64(l.DB)), uint64(l.DeadlineMilli))
		request, sizeBytes = appendBytes(request, l.Key), sizeBytes+int(l.Ref.ValueBytes)
	}
	return request, n
}

// ask returns the answer without its checksum.
func (r *Receiver) ask(from uint64, name string) (answer []byte, err error) {
	_, err = r.peers.Copy(from, name, func(offset int64, b []byte) error {
		if answer = append(answer[:min(offset, int64(len(answer)))], b...); len(answer) > 8*answerBytes {
			return errRecords
		}
		return nil
	})
	if err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), name, "records")) // keys do not belong in the log
	}
	end := len(answer) - crc32.Size
	if end < 0 || binary.LittleEndian.Uint32(answer[end:]) != crc32.ChecksumIEEE(answer[:end]) {
		return nil, errors.New("the records have arrived damaged")
	}
	return answer[:end], nil
}

// openRecords answers a request of Restore.
func (s *Sender) openRecords(encoded string) (vfs.File, error) {
	request, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return nil, errRecords
	}
	var answer []byte
	for len(request) > 0 {
		db, dbOK := cutNumber(&request)
		deadlineMilli, deadlineOK := cutNumber(&request)
		key, keyOK := cutBytes(&request)
		if !dbOK || !deadlineOK || !keyOK {
			return nil, errRecords
		}
		var value []byte
		if len(answer) < 2*answerBytes { // a larger answer has other records than the node wants (I12)
			value, _ = s.o.Store.CopyRecord(int(db), key, int64(deadlineMilli)) // the result files log their damage
		}
		answer = appendBytes(answer, value)
	}
	return memoryFile{bytes.NewReader(binary.LittleEndian.AppendUint32(answer, crc32.ChecksumIEEE(answer)))}, nil
}

func appendBytes(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func cutNumber(b *[]byte) (number uint64, ok bool) {
	number, n := binary.Uvarint(*b)
	*b = (*b)[max(n, 0):]
	return number, n > 0
}

func cutBytes(b *[]byte) (field []byte, ok bool) {
	size, ok := cutNumber(b)
	if !ok || size > uint64(len(*b)) {
		return nil, false
	}
	field, *b = (*b)[:size], (*b)[size:]
	return field, true
}

// memoryFile is a vfs.File that can only be read.
type memoryFile struct{ *bytes.Reader }

func (f memoryFile) Size() (int64, error)             { return f.Reader.Size(), nil }
func (memoryFile) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (memoryFile) Truncate(int64) error               { return errors.ErrUnsupported }
func (memoryFile) Sync() error                        { return nil }
func (memoryFile) Close() error                       { return nil }
