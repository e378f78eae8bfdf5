package op

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Reasons to refuse a record. Recovery stops at any of them (I7, I9).
var (
	errEmpty    = errors.New("op: empty record")
	errShort    = errors.New("op: record ends inside a field")
	errLong     = errors.New("op: bytes after the end of the record")
	errVarint   = errors.New("op: number is malformed, or longer than it needs to be")
	errDB       = errors.New("op: database number is out of range")
	errOffset   = errors.New("op: offset is out of range")
	errMeta     = errors.New("op: unknown flags")
	errElements = errors.New("op: malformed elements of a collection")
	errNothing  = errors.New("op: a collection without elements")
	errDeadline = errors.New("op: IDEM record without a deadline")
	errUnbound  = errors.New("op: DEDUP record without a deadline")
	errAction   = errors.New("op: unknown action")
	errNote     = errors.New("op: user, peer or command is too long")
	errSameKey  = errors.New("op: a key takes its own collection")
	errFence    = errors.New("op: fence is out of range")
	errLibrary  = errors.New("op: a library lacks its name, its text or its functions")
	errField    = errors.New("op: deadline of a field is out of range")
)

// UnknownCodeError is returned for an opcode that this version does not know. Most likely
// a newer version wrote the log (I7).
type UnknownCodeError struct{ Code Code }

func (e *UnknownCodeError) Error() string {
	return fmt.Sprintf("op: unknown opcode %d: this log was written by a newer version of Hapax", e.Code)
}

// Decode decodes b, which must hold exactly one record. o borrows from b. After an error,
// o is undefined.
func Decode(b []byte, o *Op) error {
	*o = Op{}
	if len(b) == 0 {
		return errEmpty
	}
	o.Code = Code(b[0])
	r := reader{b: b[1:]}
	switch o.Code {
	case Put:
		o.DB = r.db()
		o.Type, o.Raw = r.meta()
		o.DeadlineMilli = int64(r.uvarint())
		o.Key = r.bytes()
		o.Value = r.elements(o.Type)
	case Add, Remove, Cut, Place:
		o.DB = r.db()
		if o.Type, o.Raw = r.meta(); o.Type == 0 || o.Raw && (o.Code == Remove || o.Code == Cut) {
			r.fail(errMeta)
		}
		o.Key = r.bytes()
		if o.Code == Cut || o.Code == Place {
			o.Offset = r.offset()
		}
		if o.Code == Cut {
			if o.Count = r.offset(); o.Count == 0 {
				r.fail(errNothing)
			}
			break
		}
		o.Value = r.elements(o.ElementType())
	case FieldDeadline:
		o.DB, o.Type = r.db(), typeHash
		o.DeadlineMilli = r.fieldDeadline()
		o.Key = r.bytes()
		o.Value = r.elements(o.ElementType())
	case IdempotencyPut:
		o.DB = r.db()
		o.DeadlineMilli = int64(r.uvarint())
		o.Key = r.bytes()
		o.Value = r.bytes()
		if o.DeadlineMilli == 0 {
			r.fail(errDeadline) // (I3)
		}
	case DedupPut:
		o.DB = r.db()
		o.DeadlineMilli = int64(r.uvarint())
		o.Fence = r.fence()
		o.Key = r.bytes()
		o.Value = r.bytes()
		if o.DeadlineMilli == 0 {
			r.fail(errUnbound) // (I3)
		}
	case Note:
		o.Action = r.action()
		o.Key = r.bytes()
		o.Value = r.bytes()
		if len(o.Key) > MaxNoteBytes || len(o.Value) > MaxNoteBytes {
			r.fail(errNote)
		}
	case Delete:
		o.DB = r.db()
		o.Key = r.bytes()
	case SetDeadline:
		o.DB = r.db()
		o.DeadlineMilli = int64(r.uvarint())
		o.Key = r.bytes()
	case Splice:
		o.DB = r.db()
		o.Offset = r.offset()
		o.Key = r.bytes()
		o.Value = r.bytes()
	case Take:
		o.Raw = r.copies()
		o.DB = r.db()
		o.Key = r.bytes()
		o.DB2 = r.db()
		o.Value = r.bytes()
		if o.DB == o.DB2 && string(o.Key) == string(o.Value) {
			r.fail(errSameKey)
		}
	case Library:
		o.Count = r.offset()
		o.Key = r.bytes()
		o.Value = r.bytes()
		if stores := len(o.Value) > 0; stores != (o.Count > 0) || stores && len(o.Key) == 0 {
			r.fail(errLibrary)
		}
		if r.err == nil && isChangeNote(o) {
			r.err = decodeChangeNote(o)
		}
	case Slots:
		if o.Fence = int64(r.uvarint()); o.Fence < 0 {
			r.fail(errFence)
		}
		o.Key = r.bytes()
		o.Value = r.bytes()
	case FlushDB:
		o.DB = r.db()
	case SwapDB:
		o.DB = r.db()
		o.DB2 = r.db()
	case FlushAll, Tick, Mark:
	case RaftEntry, RaftState:
		return ErrRaft
	default:
		return &UnknownCodeError{o.Code}
	}
	if len(r.b) != 0 {
		r.fail(errLong)
	}
	return r.err
}

// reader reads fields from the front of b. After the first error it returns zeros, so the
// caller checks for an error only once, at the end.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.b = nil
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	switch {
	case n == 0:
		r.fail(errShort)
		return 0
	case n < 0 || n > 1 && r.b[n-1] == 0: // each number has only one valid encoding
		r.fail(errVarint)
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) db() int {
	v := r.uvarint()
	if v > maxDB {
		r.fail(errDB)
		return 0
	}
	return int(v)
}

func (r *reader) offset() int64 {
	v := r.uvarint()
	if v > maxOffset {
		r.fail(errOffset)
		return 0
	}
	return int64(v)
}

func (r *reader) fence() int64 {
	v := r.uvarint()
	if v < 1 || v > math.MaxInt64 {
		r.fail(errFence)
		return 0
	}
	return int64(v)
}

func (r *reader) fieldDeadline() int64 {
	v := r.uvarint()
	if v > MaxFieldDeadline {
		r.fail(errField)
		return 0
	}
	return int64(v)
}

func (r *reader) action() Action {
	if len(r.b) == 0 {
		r.fail(errShort)
		return 0
	}
	a := Action(r.b[0])
	if a < 1 || a > lastAction {
		r.fail(errAction)
		return 0
	}
	r.b = r.b[1:]
	return a
}

// copies reads the mode of a Take.
func (r *reader) copies() bool {
	if len(r.b) == 0 {
		r.fail(errShort)
		return false
	}
	mode := r.b[0]
	if r.b = r.b[1:]; mode > takeCopies {
		r.fail(errMeta)
	}
	return mode == takeCopies
}

func (r *reader) meta() (typ uint8, raw bool) {
	if len(r.b) == 0 {
		r.fail(errShort)
		return 0, false
	}
	m := r.b[0]
	if m&^(metaType|metaRaw) != 0 {
		r.fail(errMeta)
		return 0, false
	}
	r.b = r.b[1:]
	return m & metaType, m&metaRaw != 0
}

// elements returns the value of a collection. It returns that of a string, or of a type that
// this version does not know, unchecked.
func (r *reader) elements(typ uint8) []byte {
	value := r.bytes()
	if r.err != nil || typ == 0 {
		return value
	}
	if len(value) == 0 {
		r.fail(errNothing)
	}
	var e Element
	for rest, ok := value, true; len(rest) > 0; {
		if rest, ok = NextElement(typ, rest, &e); !ok {
			r.fail(errElements)
		}
		if uint64(e.DeadlineMilli) > MaxFieldDeadline {
			r.fail(errField)
		}
	}
	return value
}

// bytes returns a part of the record without a copy. It compares the declared length with
// the bytes that are there before it uses it.
func (r *reader) bytes() []byte {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.fail(errShort)
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}
