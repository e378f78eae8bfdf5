package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// This file has the rules of Decision.Create, which completes an operation whose record was lost.
//
// Nobody knows the lost request, so the new record has no fingerprint, and a Hapax server replays it to every request
// with its key. It is always done: an unknown outcome would have a new fence, under which a reconciler finds no
// payment, so the reconciler would release it. It has no label, because libraries compare the marks in a label.

// CreatedRetention is how long a created record stays. It is the most that every release of the server can store.
const CreatedRetention = 30 * 24 * time.Hour

// libraryPrefix is the default prefix of run. A ledger has the operation's id, which lacks it.
const libraryPrefix = "hapax:"

// Creator is a Store that may be able to create records.
type Creator interface {
	// CanCreate reports whether Store.Resolve knows Decision.Create.
	CanCreate() bool
}

var errNoCreator = fmt.Errorf("%w: only a Hapax server can create a record. In PostgreSQL, a record without a fingerprint "+
	"would refuse each retry as a different request, and the client would pay again with a new key", ErrDecision)

// WhyNotByCaller says why no record is created for an Idempotency-Key and its caller. Their id depends on settings that
// the tool cannot see. Under the profiles stripe and acp, the plain id is one that all accounts or paths share.
const WhyNotByCaller = "a record is created only for a Hapax-Operation-Id or a record's key. " +
	"A record for an Idempotency-Key and its caller could give one account the response of another"

func checkCreator(c Store) error {
	if creator, ok := c.(Creator); !ok || !creator.CanCreate() {
		return errNoCreator
	}
	return nil
}

// LookToCreate is LookByKeyOrID for a decision with Create. An operation without a record has the state Missing.
func LookToCreate(ctx context.Context, c Store, text, prefix string) (Operation, error) {
	if err := checkCreator(c); err != nil {
		return Operation{}, err
	}
	o, err := LookByKeyOrID(ctx, c, text, prefix)
	if !errors.Is(err, ErrNotFound) {
		return o, err
	}
	o = Operation{Key: text, State: Missing}
	switch {
	case IsID(text):
		o.Key = digest.RecordKey(cmp.Or(prefix, digest.DefaultPrefix), strings.ToLower(text))
	case text == "", nearlyID.MatchString(text), shortKey.MatchString(text), strings.HasPrefix(text, digest.DefaultPrefix) && !o.HTTP():
		return Operation{}, fmt.Errorf("%w: %s would block nothing. Give exactly the 64 digits of the Hapax-Operation-Id", ErrDecision, QuoteKey(text))
	}
	return o, nil
}

// nearlyID matches an id that has lost a few digits, or has text around it, such as a spreadsheet's apostrophe or the
// card that a service appends for its provider. Shorter digests, such as SHA-1, may be the keys of records.
var nearlyID = regexp.MustCompile(`^[^0-9A-Za-z]*[0-9A-Fa-f]{48}`)

// Creates reports whether d gives o a new record. An open operation keeps its own, with its fingerprint.
func (d Decision) Creates(o Operation) bool { return d.Create && d.Happened && o.State.isFree() }

// IsMetBy reports whether d has Create, and o needs no change. A ledger also lists operations whose records have survived.
func (d Decision) IsMetBy(o Operation) bool {
	if d.Happened {
		return d.Create && o.State == Done && o.Kind() == KindOperation
	}
	return d.Create && o.State.isFree()
}

func (d Decision) checkCreation(o Operation) error {
	response, _ := stored.Decode(d.Result)
	switch {
	case o.IsRow: // in the old store of a migration
		return errNoCreator
	case o.State == Missing && !o.HTTP() && !strings.HasPrefix(o.Key, libraryPrefix) && !d.VerbatimKey:
		return fmt.Errorf("%w: %s is no Hapax-Operation-Id. If it is an Idempotency-Key, neither a prefix nor --verbatim-key blocks its retry: "+
			"give the Hapax-Operation-Id that your service got with the request, or let the service recognise the retry. "+
			"In a file, a column named key wins over the column of ids, so rename it. "+
			"Only if it is the id of a library's operation, write %s. "+
			"If that library uses another prefix or none, give the record's whole key, and add --verbatim-key", ErrDecision, QuoteKey(o.Key), QuoteKey(libraryPrefix+o.Key))
	case response != nil && (response.Status == http.StatusTemporaryRedirect || response.Status == http.StatusPermanentRedirect):
		return fmt.Errorf("%w: the request that follows a %d would get the same redirect for ever. Give the response at the last URL, or none",
			ErrDecision, response.Status)
	}
	return d.checkResult(o)
}

// PrefixWarning is for a decision with Create whose ids get a prefix that none of the store's gateways has. No retry
// through a gateway finds such a record. It returns "" if the store knows no gateway, or if one of the operations has
// a label, which shows that a middleware uses the prefix.
func PrefixWarning(named []Operation, prefix string, ofGateways []string) string {
	prefix = cmp.Or(prefix, digest.DefaultPrefix)
	affected := slices.DeleteFunc(slices.Clone(named), func(o Operation) bool { return o.Key != digest.RecordKey(prefix, o.ID()) })
	isInUse := slices.Contains(ofGateways, prefix) || slices.ContainsFunc(affected, func(o Operation) bool { return o.Label != "" })
	if len(affected) == 0 || len(ofGateways) == 0 || isInUse {
		return ""
	}
	return fmt.Sprintf("no gateway of this store has the prefix %q, so records with it do not block a retry through a gateway, and that retry RUNS THE OPERATION AGAIN. "+
		"The gateways have only %s",
		prefix, strings.Trim(fmt.Sprintf("%q", ofGateways), "[]"))
}

func (d Decision) planCreation() []string {
	answer := "your result"
	if d.Result == nil {
		answer = "not-replayable"
	}
	return []string{
		"A record will be created that says done, for 30 days. Retries will not run, and will get " + answer + ".",
		"It has no fingerprint, so a different request with this key gets the same answer. In strict mode, each gets an error instead, such as 503.",
	}
}

// resultFor returns what d stores in o. Strict mode and the layout with three keys cannot store "no result" for an HTTP
// request: retries would take the empty result for a damaged one.
func (d Decision) resultFor(o Operation) []byte {
	if d.Create && d.Happened && d.Result == nil && o.State.Open() && o.HTTP() && (o.Mode == Strict || o.HasThreeKeys) {
		return stored.Without(stored.Aborted)
	}
	return d.Result
}
