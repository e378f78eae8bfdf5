package auditfile

import (
	"errors"
	"iter"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Transition is what a line says about a record, or what it should say.
type Transition struct {
	LSN             journal.LSN
	T, User, Peer   string
	Action, Outcome string
	DB, OtherDB     int
	Key             string // the part that a line shows, as Base64 if it is not valid UTF-8
	KeyBytes        int    // only if the key is longer than that part
	KeySHA256       string // likewise
	Deadline        string
	Fence           int64
	Change          string // of the slots
}

func (l *line) transition() Transition {
	return Transition{l.LSN, l.T, l.User, l.Peer, l.Action, l.Outcome, l.DB, l.OtherDB, l.Key + l.KeyBase64,
		l.KeyBytes, l.KeySHA256, l.Deadline, l.Fence, l.Change}
}

// Difference names the first difference between two transitions with the same LSN. It
// returns "" if there is none.
func (t *Transition) Difference(u *Transition) string {
	switch {
	case t.Action != u.Action || t.Outcome != u.Outcome || t.Change != u.Change:
		return "what was done"
	case t.DB != u.DB || t.OtherDB != u.OtherDB:
		return "the database"
	case t.Key != u.Key || t.KeyBytes != u.KeyBytes || t.KeySHA256 != u.KeySHA256:
		return "the key"
	case t.User != u.User || t.Peer != u.Peer:
		return "who did it"
	case *t != *u:
		return "when it was, its deadline or its fence"
	}
	return ""
}

var errEnough = errors.New("enough")

// Transitions yields all transitions among the records that read passes on.
func Transitions(read func(journal.Visit) error) iter.Seq2[Transition, error] {
	return func(yield func(Transition, error) bool) {
		var r reader
		err := read(func(lsn journal.LSN, tMilli int64, payload []byte) error {
			l, _, err := r.take(lsn, tMilli, payload)
			if err == nil && l != nil && !yield(l.transition(), nil) {
				return errEnough
			}
			return err
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(Transition{}, err)
		}
	}
}

// Position says how far the audit file of a data directory is.
type Position struct {
	Log     string      // the log's number
	LSN     journal.LSN // everything up to this record is in the file
	LineLSN journal.LSN // of the last line then
	Chain   string      // chain of that line
}

// ReadPosition returns the position saved in dir, or nil if there is none.
func ReadPosition(fsys vfs.FS, dir string) (*Position, error) {
	p, err := readPosition(fsys, dir)
	if p == nil {
		return nil, err
	}
	return &Position{formatLogID(p.logID), p.lsn, p.lineLSN, string(p.chain)}, nil
}
