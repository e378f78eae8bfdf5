package tool

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// This file decides which record of a key stays if a restore keeps later operations. The later log is no ordinary
// history of the restored store: after a flush or a deletion, a key begins again although it has a record here.

// attemptState is the state of a record of IDEM, DEDUP or ONCE.
type attemptState uint8

const (
	attemptOpen attemptState = iota // in progress, or unknown
	attemptCompleted
	attemptReleased
)

// keyRecord is a decoded record of IDEM, DEDUP or ONCE.
type keyRecord struct {
	subject     subject.Record
	state       attemptState
	owner       []byte // for DEDUP, the token
	fingerprint []byte
	holds       bool          // while it is open, no other attempt can take over
	ofRun       bool          // IDEM RUN has written it
	dedup       *claim.Record // or nil
}

// decodeRecord returns nil if value is no record.
func decodeRecord(key, value []byte) *keyRecord {
	if r, err := idem.Decode(value); err == nil {
		a := &keyRecord{owner: r.Owner, fingerprint: r.Fingerprint, holds: true, ofRun: r.OfRun()}
		a.subject = subject.Record{Key: string(key), Label: subject.LabelOfOwner(string(r.Owner)), Result: r.Result, IsIdem: true}
		if r.State == idem.Completed {
			a.state = attemptCompleted
		}
		return a
	}
	if r, err := claim.Decode(value); err == nil {
		a := &keyRecord{owner: r.Token[:], fingerprint: r.Fingerprint, holds: r.Hold, dedup: &r}
		a.subject = subject.Record{Key: string(key), Label: string(r.Label), Result: r.Result}
		switch r.State {
		case claim.Accepted:
			a.state = attemptCompleted
		case claim.Released:
			a.state = attemptReleased
		}
		return a
	}
	if bytes.HasPrefix(value, []byte(idem.OnceMagic)) {
		return &keyRecord{subject: subject.Record{Key: string(key)}, state: attemptCompleted}
	}
	return nil
}

func (a *keyRecord) isMark() bool { return a.subject.Kind() == subject.KindMark }

// isErased reports whether a has the form that DEDUP ERASE writes.
func (a *keyRecord) isErased() bool {
	return a.dedup != nil && a.state != attemptOpen && a.dedup.IsErased()
}

func (a *keyRecord) sameOwner(b *keyRecord) bool { return bytes.Equal(a.owner, b.owner) }

// sameCompletion reports whether two completed records are of one attempt. Only the tokens of DEDUP are surely unique.
func (a *keyRecord) sameCompletion(b *keyRecord) bool {
	return a.sameOwner(b) && (a.dedup != nil || bytes.Equal(a.subject.Result, b.subject.Result))
}

// sameRequest compares the fingerprints as DEDUP CLAIM does: a missing one matches any other.
func (a *keyRecord) sameRequest(b *keyRecord) bool {
	return len(a.fingerprint) == 0 || len(b.fingerprint) == 0 || bytes.Equal(a.fingerprint, b.fingerprint)
}

// yieldsTo reports whether the later record next replaces a. restored says that a was open at the restored time.
func (a *keyRecord) yieldsTo(next *keyRecord, restored bool) bool {
	switch {
	case a.state != attemptOpen:
		return a.state == attemptReleased
	case next.state == attemptReleased:
		// The release of a restored claim may be the very mistake, as after a wrong "hapax ops resolve".
		return a.sameOwner(next) && !restored
	case a.sameOwner(next):
		return true
	case next.isMark() && !a.isMark():
		return false // retries would follow the mark to another key, which may be free
	case !a.holds:
		return true
	}
	// Another open claim must not replace a held one: its release, or its reconciler, would free the key.
	return next.state == attemptCompleted && (a.sameRequest(next) || !restored)
}
