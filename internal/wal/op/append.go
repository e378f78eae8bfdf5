package op

import (
	"encoding/binary"
	"strconv"
)

// The byte after the database of a Put and of records about collections: the type in the low
// three bits, then Raw.
const (
	metaType = 0x07
	metaRaw  = 0x08

	takeCopies = 1 // the mode of a Take that leaves the first key; 0 for one that removes it
)

// Append encodes o and appends it to dst. It ignores fields that o.Code does not use. It
// panics on an unknown opcode: that is a bug, and recovery would refuse a log with such a
// record.
func Append(dst []byte, o *Op) []byte {
	dst = append(dst, byte(o.Code))
	switch o.Code {
	case Put:
		dst = appendMeta(appendDB(dst, o.DB), o)
		dst = binary.AppendUvarint(dst, uint64(o.DeadlineMilli))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case Add, Remove:
		dst = appendMeta(appendDB(dst, o.DB), o)
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case Cut:
		dst = appendMeta(appendDB(dst, o.DB), o)
		dst = appendBytes(dst, o.Key)
		dst = binary.AppendUvarint(dst, uint64(o.Offset))
		return binary.AppendUvarint(dst, uint64(o.Count))
	case Place:
		dst = appendMeta(appendDB(dst, o.DB), o)
		dst = appendBytes(dst, o.Key)
		dst = binary.AppendUvarint(dst, uint64(o.Offset))
		return appendBytes(dst, o.Value)
	case FieldDeadline:
		dst = appendDB(dst, o.DB)
		dst = binary.AppendUvarint(dst, uint64(o.DeadlineMilli))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case IdempotencyPut:
		dst = appendDB(dst, o.DB)
		dst = binary.AppendUvarint(dst, uint64(o.DeadlineMilli))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case DedupPut:
		dst = appendDB(dst, o.DB)
		dst = binary.AppendUvarint(dst, uint64(o.DeadlineMilli))
		dst = binary.AppendUvarint(dst, uint64(o.Fence))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case Note:
		if o.Action == OtherCommand {
			return appendChangeNote(dst[:len(dst)-1], o) // it has another opcode
		}
		dst = append(dst, byte(o.Action))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case Delete:
		dst = appendDB(dst, o.DB)
		return appendBytes(dst, o.Key)
	case SetDeadline:
		dst = appendDB(dst, o.DB)
		dst = binary.AppendUvarint(dst, uint64(o.DeadlineMilli))
		return appendBytes(dst, o.Key)
	case Splice:
		dst = appendDB(dst, o.DB)
		dst = binary.AppendUvarint(dst, uint64(o.Offset))
		dst = appendBytes(dst, o.Key)
		return appendBytes(dst, o.Value)
	case Take:
		mode := byte(0)
		if o.Raw {
			mode = takeCopies
		}
		dst = appendBytes(appendDB(append(dst, mode), o.DB), o.Key)
		return appendBytes(appendDB(dst, o.DB2), o.Value)
	case Library:
		dst = binary.AppendUvarint(dst, uint64(o.Count))
		return appendBytes(appendBytes(dst, o.Key), o.Value)
	case Slots:
		dst = binary.AppendUvarint(dst, uint64(o.Fence))
		return appendBytes(appendBytes(dst, o.Key), o.Value)
	case FlushDB:
		return appendDB(dst, o.DB)
	case SwapDB:
		return appendDB(appendDB(dst, o.DB), o.DB2)
	case FlushAll, Tick, Mark:
		return dst
	}
	panic("op: opcode " + strconv.Itoa(int(o.Code)) + " is not in the registry")
}

func appendMeta(dst []byte, o *Op) []byte {
	meta := o.Type & metaType
	if o.Raw {
		meta |= metaRaw
	}
	return append(dst, meta)
}

func appendDB(dst []byte, db int) []byte { return binary.AppendUvarint(dst, uint64(db)) }

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
