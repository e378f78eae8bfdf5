package idem

import "encoding/binary"

// The layout, field by field, is in docs/internals/format/idem-record.md. It is frozen:
// records are in logs and snapshots.
const (
	HeaderBytes = 11

	version = 1

	versionAt     = 3
	stateAt       = 4
	fingerprintAt = 5
	ownerAt       = 6
	resultAt      = 7
)

// Size is the length of a record with these fields.
func Size(fingerprint, owner, result []byte) int {
	return HeaderBytes + len(fingerprint) + len(owner) + len(result)
}

// Append encodes r and appends it to dst. r must be within bounds, and a pending record
// has no result.
func Append(dst []byte, r *Record) []byte { return append(AppendHead(dst, r), r.Result...) }

// AppendHead is Append without the result, which is the last field.
func AppendHead(dst []byte, r *Record) []byte {
	dst = append(dst, Magic[0], Magic[1], Magic[2], version, byte(r.State),
		byte(len(r.Fingerprint)), byte(len(r.Owner)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(r.Result)))
	dst = append(dst, r.Fingerprint...)
	return append(dst, r.Owner...)
}

// Decode decodes b, which must hold exactly one record. It returns ErrBadRecord for
// everything that Append cannot have written: a wrong magic, an unknown version or state,
// a token or result out of bounds, a result in a pending record, a wrong length.
func Decode(b []byte) (Record, error) {
	var r Record
	if !decode(b, &r) {
		return Record{}, ErrBadRecord
	}
	return r, nil
}

// decode is Decode into r. If it fails, r is unchanged.
func decode(b []byte, r *Record) bool {
	if len(b) < HeaderBytes || string(b[:3]) != Magic || b[versionAt] != version {
		return false
	}
	state := State(b[stateAt])
	fingerprintBytes, ownerBytes := int(b[fingerprintAt]), int(b[ownerAt])
	resultBytes := int64(binary.LittleEndian.Uint32(b[resultAt:]))
	switch {
	case state != Pending && state != Completed,
		fingerprintBytes < 1 || fingerprintBytes > MaxTokenBytes,
		ownerBytes < 1 || ownerBytes > MaxTokenBytes,
		resultBytes > MaxResultBytes,
		state == Pending && resultBytes != 0,
		int64(len(b)) != HeaderBytes+int64(fingerprintBytes)+int64(ownerBytes)+resultBytes:
		return false
	}
	tokens := b[HeaderBytes:]
	r.State = state
	r.Fingerprint = tokens[:fingerprintBytes:fingerprintBytes]
	r.Owner = tokens[fingerprintBytes : fingerprintBytes+ownerBytes : fingerprintBytes+ownerBytes]
	r.Result = tokens[fingerprintBytes+ownerBytes:]
	return true
}

// IsPending tells whether b is a valid record of an operation that is not completed.
func IsPending(b []byte) bool {
	var r Record
	return len(b) > stateAt && b[stateAt] == byte(Pending) && decode(b, &r)
}
