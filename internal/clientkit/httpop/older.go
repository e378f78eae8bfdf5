package httpop

import (
	"net/http"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// Older is the name that v0.3 or v0.7 gave to an operation whose id has changed since. They gave one id to some operations
// that are different, such as those of two Stripe accounts. An operation that has a record at its older id stays there.
type Older struct {
	ID string // empty if the id has not changed, or the store can have no record there
	// Ours tells by its label whether a record of that release belongs to this operation. If Ours is
	// nil, every record does.
	Ours func(label string) bool
}

// MayHaveOlderIDs reports whether a request must look for its record at an older id.
func (c *Naming) MayHaveOlderIDs() bool { return c.NoOlderIDs == nil || !c.NoOlderIDs() }

// FindOlder changes the ID to the older one, if the operation has its record there. Releases up to v0.14 have left an
// upgrade mark there for each other operation, which counts as no record.
func (c *Claim) FindOlder() (found bool, _ error) {
	if c.Older.ID == "" {
		return false, nil
	}
	got, err := c.Look(c.Older.ID)
	if err != nil || got.Kind == operation.Absent {
		return false, err
	}
	c.Taken = true // also by a mark, because its operation may have run
	isMark := subject.IsUpgradeMark(got.Label) || string(got.Result) == stored.MovedMark
	if isMark || c.Older.Ours != nil && !c.Older.Ours(got.Label) {
		return false, nil
	}
	c.ID = c.Older.ID
	return true, nil
}

// FirstFingerprintOf returns a request's fingerprint in v0.1, or "" if that cannot differ from today's. That release
// compared multipart bodies byte by byte, and ignored the query that the client had sent if an outer handler changed it.
func (c *Naming) FirstFingerprintOf(r *http.Request, body []byte) string {
	sent, kind := sentURL(r), c.kindOf(r.Header.Get("Content-Type"))
	if c.OwnFingerprint != nil || len(kind.boundary) == 0 && sameQuery(sent.RawQuery, r.URL.RawQuery) {
		return ""
	}
	return c.digestRequest(r, body, sent.EscapedPath(), r.URL.RawQuery, bodyKind{isJSON: kind.isJSON})
}
