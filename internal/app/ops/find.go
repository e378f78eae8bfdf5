package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// NoProof is what a person must be told when FindKey has found nothing.
const NoProof = "This is no proof that the operation did not run. Its record may have expired, or may have been reopened."

// Found is the result of FindKey.
type Found struct {
	Operations []Operation `json:"operations"` // the oldest first, with their results
	Unchecked  int64       `json:"unchecked"`  // records that may have the key, but do not show it
}

// Caveat explains Unchecked to a person, or returns "".
func (f Found) Caveat() string {
	if f.Unchecked == 0 {
		return ""
	}
	return fmt.Sprintf("Records that could not be checked: %d. Their labels are erased, truncated or custom, or they are unreadable for this user.", f.Unchecked)
}

// FindKey finds the operations of all callers, in any state, by the key that a client sent. There is no index, so it
// reads the label of each record whose key fits the pattern match, if there is one. After an error, the result is incomplete.
func FindKey(ctx context.Context, c Store, key, match string, report func(Progress)) (Found, error) {
	key = Request{IdempotencyKey: key}.operation().Key
	var unchecked atomic.Int64
	s := &Search{Filter: Filter{Match: match}, Ended: true, ToleratesDenied: true, report: report, Wants: func(o Operation) bool {
		switch {
		case compat.IsMark(o.Label):
		case o.showsKey(key):
			return true
		case o.mayHideKey(key):
			unchecked.Add(1)
		}
		return false
	}}
	candidates, err := s.run(ctx, c)
	found := Found{Operations: []Operation{}, Unchecked: unchecked.Load()}
	for _, candidate := range candidates {
		// The scan reads no results. During a migration it also sees the old store's mark, which looks like a finished operation.
		o, lookErr := Look(ctx, c, candidate.Key)
		if lookErr == nil {
			found.Operations = append(found.Operations, o)
		} else if !errors.Is(lookErr, ErrNotFound) {
			return found, cmp.Or(err, lookErr)
		}
	}
	return found, err
}

// keyPart returns a default label without its caller and route, which must not pass for a key. It returns any other label whole.
func keyPart(label string) (part string, isDefault bool) {
	if webhookLabel.MatchString(label) {
		return strings.SplitN(label, " ", 3)[2], true
	}
	route := routeInLabel.FindStringIndex(label)
	if route == nil {
		return label, false
	}
	return label[route[1]:], true
}

// showsKey looks for whole words in the label, because a trace, marks or the other parts of a webhook's id can follow the key.
func (o *Operation) showsKey(key string) bool {
	part := o.Label
	if o.HTTP() {
		part, _ = keyPart(o.Label)
	}
	has := func(words string) bool { return strings.Contains(" "+part+" ", " "+words+" ") }
	return has(key) || has(strconv.Quote(key)) || strings.HasSuffix(":"+o.Key, ":"+key) || strings.HasSuffix(o.Key, "{"+key+"}")
}

// mayHideKey reports whether a record that does not show the key can be its operation even so.
func (o *Operation) mayHideKey(key string) bool {
	if !o.HTTP() { // the key of such a record ends with the client's key
		return o.State == ""
	}
	limitBytes := 512
	if o.IsIdem {
		limitBytes = operation.MaxStrictLabelBytes
	}
	part, isDefault := keyPart(o.Label)
	return !isDefault || len(o.Label) > limitBytes-utf8.UTFMax && strings.HasPrefix(key, part)
}

// Summary says in a word what retries get, or returns "". The state alone does not tell, because a stored error is done too.
func (o Operation) Summary() string {
	switch r := o.Response(); {
	case o.State != Done:
		return ""
	case r == nil && o.Result != nil:
		return "stored"
	case r != nil && r.Reason == stored.Aborted:
		return "unknown"
	case r != nil && r.Reason == stored.NeverRan:
		return "nothing-done"
	case r != nil && r.Status != 0:
		return strconv.Itoa(r.Status)
	}
	return "not-kept"
}
