package results

import "encoding/binary"

// ShortRef is a reference in fewer bytes. It has narrower fields, and counts the time of a DEDUP record in days before
// the key's deadline. So it means nothing without that deadline, and is only for memory. Its bits are:
//
//	first 8 bytes   7 of the days, 1 that is set, 2 more of the days, 20 for the value's length, 22 for the file,
//	                and 12 of the offset
//	next 6 bytes    16 more of the offset, 8 for the item, 24 for the checksum
//
// The days are 0 for an IDEM record.
type ShortRef [14]byte

const (
	shortMark = 0x80 // in the first byte, where an encoded Ref has its Kind
	dayMilli  = 24 * 3600 * 1000
)

// IsShort tells a ShortRef from an encoded Ref by the first byte.
func IsShort(first byte) bool { return first&shortMark != 0 }

// Shorten returns false if the short form would not give r back: a field is too large, or the time from the record's
// acceptance to deadlineMilli is not a whole number of days.
func (r *Ref) Shorten(deadlineMilli int64) (s ShortRef, ok bool) {
	var days uint64
	if r.Kind == Dedup {
		days = uint64((deadlineMilli - r.AcceptedMilli) / dayMilli)
	}
	binary.LittleEndian.PutUint64(s[:], days&0x7F|shortMark|days>>7<<8|uint64(r.ValueBytes)<<10|uint64(r.File)<<30|uint64(r.Offset)<<52)
	binary.LittleEndian.PutUint16(s[8:], uint16(r.Offset>>12))
	binary.LittleEndian.PutUint32(s[10:], uint32(r.item)|r.sum<<8)
	return s, s.Is(r, deadlineMilli)
}

// Kind returns the kind of the record.
func (s *ShortRef) Kind() Kind {
	if s.days() == 0 {
		return Idem
	}
	return Dedup
}

func (s *ShortRef) days() int64        { return int64(s[0]&^shortMark) | int64(s[1]&0x03)<<7 }
func (s *ShortRef) valueBytes() uint32 { return binary.LittleEndian.Uint32(s[:]) >> 10 & (1<<20 - 1) }
func (s *ShortRef) file() uint32       { return uint32(binary.LittleEndian.Uint64(s[:])>>30) & (1<<22 - 1) }
func (s *ShortRef) offset() uint32     { return binary.LittleEndian.Uint32(s[6:]) >> 4 }

// Ref returns the reference. deadlineMilli must be the one that Shorten got.
func (s *ShortRef) Ref(deadlineMilli int64) (r Ref) {
	s.decode(&r, deadlineMilli)
	return r
}

// Is tells whether Ref would return r. It copies no Ref: such copies took a tenth of the load of a checkpoint.
func (s *ShortRef) Is(r *Ref, deadlineMilli int64) bool {
	var decoded Ref
	s.decode(&decoded, deadlineMilli)
	return decoded == *r
}

// decode fills r, which is zero.
func (s *ShortRef) decode(r *Ref, deadlineMilli int64) {
	r.Kind = s.Kind()
	if r.Kind == Dedup {
		r.AcceptedMilli = deadlineMilli - s.days()*dayMilli
	}
	r.ValueBytes, r.File, r.Offset = s.valueBytes(), s.file(), s.offset()
	r.item, r.sum = s[10], binary.LittleEndian.Uint32(s[10:])>>8
}

// AcceptedBefore is that of the Ref, and decodes only what it needs.
func (s *ShortRef) AcceptedBefore(deadlineMilli, milli int64) bool {
	days := s.days()
	return days != 0 && acceptedBefore(deadlineMilli-days*dayMilli, s.offset(), milli)
}

// Encode returns in buf what Ref and Append would give. Copying a Ref between those calls took a sixth of a checkpoint.
func (s *ShortRef) Encode(buf *[MaxRefBytes]byte, deadlineMilli int64) []byte {
	kind := s.Kind()
	binary.LittleEndian.PutUint64(buf[:], uint64(kind)|uint64(s.valueBytes())<<8|uint64(s.file())<<32)
	binary.LittleEndian.PutUint64(buf[8:], uint64(s.offset())|uint64(binary.LittleEndian.Uint32(s[10:]))<<32)
	binary.LittleEndian.PutUint64(buf[idemRefBytes:], uint64(deadlineMilli-s.days()*dayMilli))
	return buf[:kind.RefBytes()]
}
