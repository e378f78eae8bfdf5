package rdb

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A payload of DUMP is a value, then the version of the format in 2 bytes, then the checksum of
// everything before it.
const (
	versionBytes  = 2
	checksumBytes = 8
	footerBytes   = versionBytes + checksumBytes
)

// ErrPayload is returned for a payload with a wrong checksum, or of an unknown version.
var ErrPayload = errors.New("rdb: the version or the checksum of the payload is wrong")

// Value is a value that ReadDump returns. Its bytes may borrow from the payload.
type Value struct {
	Type  uint8  // as in records
	Bytes []byte // of a string. The elements of a collection are in e
}

// ReadDump decodes a payload of DUMP. It adds the elements of a collection to e, at least one.
// Compressed strings in it may have at most limitBytes.
func ReadDump(payload []byte, e *op.Elements, limitBytes int64) (Value, error) {
	body, version, err := checkFooter(payload)
	if err != nil || len(body) == 0 {
		return Value{}, ErrPayload
	}
	v := values{b: body[1:], left: limitBytes, version: version, e: e}
	as := encoding(payload[0])
	out := Value{Type: typeOf(as), Bytes: v.value(as)}
	if v.err == nil && (len(v.b) > 0 || out.Type != aString && e.Count == 0) {
		v.fail(ErrFormat)
	}
	return out, v.err
}

// checkFooter returns what a payload has before its footer.
func checkFooter(payload []byte) (body []byte, version int, err error) {
	at := len(payload) - footerBytes
	if at < 0 {
		return nil, 0, ErrPayload
	}
	version = int(binary.LittleEndian.Uint16(payload[at:]))
	sum := binary.LittleEndian.Uint64(payload[at+versionBytes:])
	if version > newestVersion || checksum(0, payload[:at+versionBytes]) != sum {
		return nil, 0, ErrPayload
	}
	return payload[:at], version, nil
}

// The versions that payloads get: the oldest that has the encoding, so that as many servers as
// possible accept them.
const (
	versionOfAll       = 9  // Redis 5
	versionOfStreams   = 10 // Redis 7.0
	versionOfDeadlines = 12 // of fields: Redis 7.4
	versionOfMessages  = 13 // of producers: Redis 8.6
	versionOfReleases  = 14 // by XNACK: Redis 8.8
	versionOfSizes     = 14 // without a zero in front, see hasTwoForms: Redis 8.8
)

// AppendDump appends the payload of DUMP for a value: that of a string, or the elements of a
// collection.
func AppendDump(dst []byte, typ uint8, value []byte) []byte {
	from := len(dst)
	dst, version := appendValue(dst, typ, value)
	return appendFooter(dst, from, version)
}

// appendValue appends an encoding and the value in it, and returns the version that it needs.
func appendValue(dst []byte, typ uint8, value []byte) (_ []byte, version uint16) {
	version = versionOfAll
	switch typ {
	case aString:
		dst = appendString(append(dst, byte(plainString)), value)
	case aHash:
		var deadlines bool
		if dst, deadlines = appendHash(dst, value); deadlines {
			version = versionOfDeadlines
		}
	case aStream:
		dst, version = appendStream(dst, value)
	case aList:
		dst = appendMembers(append(dst, byte(plainList)), typ, value)
	case aSet:
		dst = appendMembers(append(dst, byte(plainSet)), typ, value)
	case aSortedSet:
		dst = appendMembers(append(dst, byte(plainSortedSet)), typ, value)
	}
	return dst, version
}

// appendFooter ends the payload that begins at from.
func appendFooter(dst []byte, from int, version uint16) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, version)
	return binary.LittleEndian.AppendUint64(dst, checksum(0, dst[from:]))
}

// elementsIn counts the elements in value, and finds the least deadline of a field.
func elementsIn(typ uint8, value []byte) (n uint64, leastDeadline int64) {
	var x op.Element
	for ok := true; ok && len(value) > 0; n++ {
		value, ok = op.NextElement(typ, value, &x)
		if x.DeadlineMilli != 0 && (leastDeadline == 0 || x.DeadlineMilli < leastDeadline) {
			leastDeadline = x.DeadlineMilli
		}
	}
	return n, leastDeadline
}

// appendMembers appends the elements of a list, set or sorted set.
func appendMembers(dst []byte, typ uint8, value []byte) []byte {
	n, _ := elementsIn(typ, value)
	dst = appendLength(dst, n)
	var x op.Element
	for ok := true; ok && len(value) > 0; {
		value, ok = op.NextElement(typ, value, &x)
		dst = appendString(dst, x.Name)
		if typ == aSortedSet {
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(x.Score))
		}
	}
	return dst
}

func appendHash(dst, value []byte) (_ []byte, deadlines bool) {
	n, least := elementsIn(aHash, value)
	if least == 0 {
		dst = append(dst, byte(plainHash))
	} else {
		dst = binary.LittleEndian.AppendUint64(append(dst, byte(hashDeadlines)), uint64(least))
	}
	dst = appendLength(dst, n)
	var x op.Element
	for ok := true; ok && len(value) > 0; {
		value, ok = op.NextElement(aHash, value, &x)
		if least != 0 {
			after := uint64(0) // see values.fieldAfter
			if x.DeadlineMilli != 0 {
				after = uint64(x.DeadlineMilli-least) + 1
			}
			dst = appendLength(dst, after)
		}
		dst = appendString(appendString(dst, x.Name), x.Value)
	}
	return dst, least != 0
}

func appendString(dst, s []byte) []byte { return append(appendLength(dst, uint64(len(s))), s...) }

func appendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, 0x40|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, 0x81), n)
}
