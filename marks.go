package hapax

import (
	"context"
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// markedStore is the store of one call of Run whose fingerprint has marks. The server compares only
// fingerprints. So before the call gets a value or asks a reconciler, this compares the marks in the label (E7).
type markedStore struct {
	operation.Store
	client  *Client
	marks   digest.Marks
	refused bool // the marks have made the answer a conflict
}

var errOtherMarks = errors.New("the first fingerprint had the same JSON, but a type with another name, or a difference in a field that JSON hides")

// addMarks makes a request store and compare the marks.
func (c *Client) addMarks(q *operation.Request, marks digest.Marks) {
	if marks == "" {
		return
	}
	limitBytes := maxLabelBytes
	if q.Mode == operation.Strict {
		limitBytes = operation.MaxStrictLabelBytes
	}
	suffix := marks.Suffix()
	q.Label, q.Store = cutText(q.Label, limitBytes-len(suffix))+suffix, &markedStore{Store: q.Store, client: c, marks: marks}
}

// explainMarks returns why the marks have refused a request, or nil.
func explainMarks(q *operation.Request) error {
	if s, ok := q.Store.(*markedStore); ok && s.refused {
		return errOtherMarks
	}
	return nil
}

func (s *markedStore) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	got, err := s.Store.Claim(ctx, q, a)
	if err != nil || got.Kind != operation.Done && got.Kind != operation.Unknown {
		return got, err
	}
	var theirs digest.Marks
	switch seen, err := s.Store.Look(ctx, q, a); {
	case leader.HasCode(err, "NOPERM"), unknownForm(err): // a released program may run with such a user or server
	case err != nil:
		return got, err
	case seen.Kind != got.Kind, seen.Fingerprint != q.Fingerprint: // the record has just changed
		return operation.Record{Reply: operation.Reply{Kind: operation.Running}}, nil
	default:
		_, theirs = digest.CutMarks(seen.Label)
		got.Result = seen.Result
	}
	switch {
	case s.marks.Contradict(theirs):
		got.Kind, got.Result, s.refused = operation.Conflict, nil, true
	case s.marks.HasHidden() && !theirs.HasHidden() && got.Result != nil: // a retry must get the value that a release has stored
		s.client.warnOnce("Run returns a stored value without comparing a field of the fingerprint that JSON hides. An earlier release has "+
			"written the record, or the server does not show its label. If the key was used for another call, this is that call's value", "key", q.Key)
	}
	return got, nil
}
