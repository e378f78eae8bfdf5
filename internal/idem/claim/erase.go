package claim

// Erasing is the outcome of ERASE.
type Erasing uint8

const (
	EraseMissing Erasing = iota + 1 // there is no record
	EraseOpen                       // the claim has not ended, so its result is still to come
	EraseDone                       // the record has neither result nor label
	EraseWrite                      // the caller stores r, and keeps the key's deadline
)

// Erase decides ERASE.
func Erase(s *Stored, r *Record) (Erasing, error) {
	if !s.Live {
		return EraseMissing, nil
	}
	switch err := s.Read(r); {
	case err != nil:
		return 0, err
	case r.State == Claimed:
		return EraseOpen, nil
	case r.IsErased():
		return EraseDone, nil
	}
	*r = r.Erased()
	return EraseWrite, nil
}

// Erased returns r without its result and label. It keeps the fingerprint, so other requests still conflict.
func (r Record) Erased() Record {
	r.HasResult, r.Result, r.Label = false, nil, nil
	return r
}

// IsErased tells whether r has nothing that ERASE would remove.
func (r *Record) IsErased() bool { return !r.HasResult && len(r.Label) == 0 }

// MaxErasedBytes is the greatest size of such a record.
const MaxErasedBytes = textsAt + MaxFingerprintBytes + MaxAttemptBytes

// Salvaged returns what takes the place of an accepted record of which only these times are known. The caller
// adds a random token. Without a fingerprint, every claim is a duplicate. A conflict would be less safe, because it
// tells a true retry to use a new key.
func Salvaged(acceptedMilli, deadlineMilli int64) Record {
	return Record{
		State: Accepted, MomentMilli: acceptedMilli, Fence: max(fenceAtT(acceptedMilli), 1),
		RetainMilli: min(max(deadlineMilli-acceptedMilli, MinRetainMilli), MaxRetainMilli),
	}
}
