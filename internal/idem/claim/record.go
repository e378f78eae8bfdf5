package claim

import "encoding/binary"

// The layout, field by field, is in docs/internals/format/dedup-record.md. It is frozen:
// records are in logs and snapshots.
const (
	RecordBytes = 41 // of version 1, with which version 2 begins

	plainVersion    = 1
	extendedVersion = 2

	versionAt = 3
	stateAt   = 4
	retainAt  = 5
	fenceAt   = 9
	momentAt  = 17
	tokenAt   = 25

	flagsAt            = 41
	fingerprintBytesAt = 42
	attemptBytesAt     = 43
	labelBytesAt       = 44
	textsAt            = 46

	holdFlag   = 1
	resultFlag = 2
)

// maxMomentMilli limits stored times, so that additions cannot overflow.
const maxMomentMilli = 1 << 62

// Magic is how every DEDUP record begins.
const Magic = "\xF1DD"

// Size returns the length of r when it is encoded.
func (r *Record) Size() int {
	if !r.Extended() {
		return RecordBytes
	}
	return textsAt + len(r.Fingerprint) + len(r.Attempt) + len(r.Label) + len(r.Result)
}

// Append encodes r and appends it to dst. r must be within bounds.
func Append(dst []byte, r *Record) []byte { return append(AppendHead(dst, r), r.Result...) }

// AppendHead is Append without the result, which is the end of the record and can be large.
func AppendHead(dst []byte, r *Record) []byte {
	version := byte(plainVersion)
	if r.Extended() {
		version = extendedVersion
	}
	dst = append(dst, Magic[0], Magic[1], Magic[2], version, byte(r.State))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(r.RetainMilli))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Fence))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(r.MomentMilli))
	dst = append(dst, r.Token[:]...)
	if version == plainVersion {
		return dst
	}
	var flags byte
	if r.Hold {
		flags |= holdFlag
	}
	if r.HasResult {
		flags |= resultFlag
	}
	dst = append(dst, flags, byte(len(r.Fingerprint)), byte(len(r.Attempt)))
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(r.Label)))
	return append(append(append(dst, r.Fingerprint...), r.Attempt...), r.Label...)
}

// IsClaimed tells from the first bytes whether b may be a claimed record. It lets a search pass
// over all other values without decoding them.
func IsClaimed(b []byte) bool {
	return len(b) >= RecordBytes && State(b[stateAt]) == Claimed && string(b[:len(Magic)]) == Magic
}

// Decode decodes b, which must hold exactly one record. It returns ErrBadRecord for
// everything that Append cannot have written: a wrong magic, an unknown version or state,
// a number out of bounds, a wrong length.
func Decode(b []byte) (Record, error) {
	var r Record
	if !decode(b, &r) {
		return Record{}, ErrBadRecord
	}
	return r, nil
}

// decode is Decode into r. If it fails, r is undefined.
func decode(b []byte, r *Record) bool {
	if len(b) < RecordBytes || string(b[:len(Magic)]) != Magic {
		return false
	}
	*r = Record{
		State:       State(b[stateAt]),
		RetainMilli: int64(binary.LittleEndian.Uint32(b[retainAt:])),
		Fence:       int64(binary.LittleEndian.Uint64(b[fenceAt:])),
		MomentMilli: int64(binary.LittleEndian.Uint64(b[momentAt:])),
		Token:       [TokenBytes]byte(b[tokenAt:]),
	}
	switch {
	case r.RetainMilli < MinRetainMilli || r.RetainMilli > MaxRetainMilli,
		r.Fence < 1,
		r.MomentMilli < 0 || r.MomentMilli > maxMomentMilli:
		return false
	case b[versionAt] == extendedVersion:
		return decodeExtension(b, r)
	}
	return b[versionAt] == plainVersion && len(b) == RecordBytes && (r.State == Claimed || r.State == Accepted)
}

func decodeExtension(b []byte, r *Record) bool {
	if len(b) < textsAt {
		return false
	}
	flags, rest := b[flagsAt], b[textsAt:]
	fingerprintBytes, attemptBytes := int(b[fingerprintBytesAt]), int(b[attemptBytesAt])
	labelBytes := int(binary.LittleEndian.Uint16(b[labelBytesAt:]))
	switch {
	case flags&^(holdFlag|resultFlag) != 0,
		fingerprintBytes > MaxFingerprintBytes,
		attemptBytes != 0 && (attemptBytes < MinAttemptBytes || attemptBytes > MaxAttemptBytes),
		labelBytes > MaxLabelBytes,
		fingerprintBytes+attemptBytes+labelBytes > len(rest):
		return false
	}
	r.Hold, r.HasResult = flags&holdFlag != 0, flags&resultFlag != 0
	r.Fingerprint, rest = take(rest, fingerprintBytes)
	r.Attempt, rest = take(rest, attemptBytes)
	r.Label, rest = take(rest, labelBytes)
	r.Result, _ = take(rest, len(rest))
	if r.HasResult {
		return r.State == Accepted && len(rest) <= MaxResultBytes
	}
	return len(rest) == 0 && r.given() && (r.State == Claimed || r.State == Accepted || r.State == Released && r.remembers())
}

// take returns the first n bytes of b, or nil for none, and the rest.
func take(b []byte, n int) (first, rest []byte) {
	if n == 0 {
		return nil, b
	}
	return b[:n:n], b[n:]
}
