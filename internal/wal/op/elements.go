package op

import (
	"encoding/binary"
	"math"
)

// Elements are encoded elements of a collection. Commands build them, records and snapshots
// contain them, and the store reads them. docs/internals/format/records.md describes the encoding.
//
// The names that a Remove lists, and the values of a list, are encoded like the members of a
// set. Elements of streams are different: see stream.go.
type Elements struct {
	Bytes []byte
	Count int
}

// Reset makes e empty and keeps its buffer.
func (e *Elements) Reset() { e.Bytes, e.Count = e.Bytes[:0], 0 }

// Reverse reverses the order of the elements, which were all added by Member.
func (e *Elements) Reverse() {
	var x Element
	from := len(e.Bytes)
	e.Bytes = append(e.Bytes, e.Bytes...)
	at := from
	for rest := e.Bytes[from:]; len(rest) > 0; {
		n := len(rest)
		rest, _ = NextMember(rest, &x)
		n -= len(rest)
		at -= n
		copy(e.Bytes[at:], e.Bytes[len(e.Bytes)-len(rest)-n:len(e.Bytes)-len(rest)])
	}
	e.Bytes = e.Bytes[:from]
}

// Member adds a member of a set, a value of a list, or a name to remove.
func (e *Elements) Member(member []byte) {
	e.text(member)
	e.Count++
}

// Field adds a field of a hash with its value. A deadline of 0 means that it does not expire.
func (e *Elements) Field(field, value []byte, deadlineMilli int64) {
	e.text(field)
	e.text(value)
	e.Bytes = binary.AppendUvarint(e.Bytes, uint64(deadlineMilli))
	e.Count++
}

// Scored adds a member of a sorted set with its score, which is not NaN.
func (e *Elements) Scored(score float64, member []byte) {
	e.Bytes = binary.LittleEndian.AppendUint64(e.Bytes, math.Float64bits(score))
	e.Member(member)
}

// text is appendBytes, with AppendShort where both slices have the capacity.
func (e *Elements) text(b []byte) {
	if len(b) <= ShortBytes && cap(b) >= ShortBytes && cap(e.Bytes)-len(e.Bytes) > ShortBytes {
		e.Bytes = e.Bytes[:len(AppendShort(e.Bytes, b))]
	} else {
		e.Bytes = appendBytes(e.Bytes, b)
	}
}

// ShortBytes is the size of the longest member for AppendShort.
const ShortBytes = 16

// AppendShort appends a member to the Bytes of Elements. It always copies ShortBytes, because for members of mixed
// sizes the processor often guesses the branches of copy wrong. So member needs this capacity, and dst one byte more.
func AppendShort(dst, member []byte) []byte {
	to, padded := dst[len(dst):len(dst)+1+ShortBytes], [ShortBytes]byte(member[:ShortBytes])
	to[0], *(*[ShortBytes]byte)(to[1:]) = byte(len(member)), padded
	return dst[:len(dst)+1+len(member)]
}

// Element is one decoded element. Its slices borrow from the encoding.
type Element struct {
	Name          []byte // a member, the field of a hash, or all of a stream's element
	Value         []byte // of a hash
	DeadlineMilli int64  // of a hash's field, 0 for none
	Score         float64
}

// The types whose elements this version knows. The numbers are those of coll.Type.
const (
	typeList      = 1
	typeSet       = 2
	typeSortedSet = 3
	typeHash      = 4
	typeStream    = 5

	typeStreamName = 0xFF // no type, but the names in a Remove of a stream's elements
)

// ElementType returns the type that NextElement needs to decode o.Value, or 0 if o has no
// elements.
func (o *Op) ElementType() uint8 {
	switch o.Code {
	case Remove, FieldDeadline:
		return NameType(o.Type)
	case Cut:
		return 0
	}
	return o.Type
}

// NameType returns the type that NextElement needs to decode the names in a Remove of a
// collection of this type.
func NameType(typ uint8) uint8 {
	if typ == typeStream {
		return typeStreamName
	}
	return typeSet // names are encoded like members
}

// NextElement decodes the first element in b, which belongs to a collection of this type. It
// returns what follows, or false if b does not begin with an element. If this version does
// not know the type, all of b is one element.
func NextElement(typ uint8, b []byte, e *Element) (rest []byte, ok bool) {
	switch typ {
	case typeList, typeSet:
		return NextMember(b, e)
	case typeSortedSet:
		return NextScored(b, e)
	case typeHash:
		return NextField(b, e)
	case typeStream, typeStreamName:
		var x StreamElement
		if typ == typeStream {
			rest, ok = NextStream(b, &x)
		} else {
			rest, ok = NextStreamName(b, &x)
		}
		*e = Element{Name: b[:len(b)-len(rest)]}
		return rest, ok
	}
	*e = Element{Name: b}
	return nil, true
}

// NextMember decodes the first member or name in b. It returns what follows, or false if b
// does not begin with a member.
func NextMember(b []byte, e *Element) (rest []byte, ok bool) {
	r := reader{b: b}
	e.Name = r.bytes()
	return r.b, r.err == nil
}

// NextScored is NextMember for a member of a sorted set.
func NextScored(b []byte, e *Element) (rest []byte, ok bool) {
	if len(b) < 8 {
		return nil, false
	}
	e.Score = math.Float64frombits(binary.LittleEndian.Uint64(b))
	rest, ok = NextMember(b[8:], e)
	return rest, ok && !math.IsNaN(e.Score)
}

// NextField is NextMember for a field of a hash.
func NextField(b []byte, e *Element) (rest []byte, ok bool) {
	r := reader{b: b}
	e.Name, e.Value = r.bytes(), r.bytes()
	e.DeadlineMilli = int64(r.uvarint())
	return r.b, r.err == nil
}
