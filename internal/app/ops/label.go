package ops

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/base/subject"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// This file matches labels against what a user searches for. Package subject parses the labels.

// Subject describes an operation in terms that its user knows, as far as the label has them.
type Subject = subject.Subject

func (o *Operation) record() subject.Record {
	return subject.Record{Key: o.Key, Label: o.Label, Result: o.Result, IsIdem: o.IsIdem}
}

// Subject parses the label.
func (o Operation) Subject() Subject {
	if !o.HTTP() {
		label, _ := digest.CutMarks(o.Label)
		return Subject{Key: label}
	}
	s := o.record().Subject()
	if o.wholeKey != "" {
		s.Key, s.IsCut = o.wholeKey, false
	}
	return s
}

// HasWords reports whether text has the key as whole words. An event's id can have several parts, which may be quoted.
func HasWords(text, key string) bool {
	has := func(words string) bool { return strings.Contains(" "+text+" ", " "+words+" ") }
	return has(key) || has(strconv.Quote(key))
}

// keyMatch says whether a record is an operation with the key that a client sent.
type keyMatch int

const (
	otherKey keyMatch = iota
	sameKey
	hiddenKey // the record does not tell
)

// matchKey compares the record with a key that a client sent. In a default label it compares only the key, so a caller
// or a route with the same text does not match.
func (o *Operation) matchKey(key string) keyMatch {
	s := o.Subject()
	words := s.Key
	if s.Trace != "" { // it may be the end of the client's key
		words += " " + traceMark + s.Trace
	}
	switch {
	case strings.HasSuffix(":"+o.Key, ":"+key), strings.HasSuffix(o.Key, "{"+key+"}"), HasWords(words, key), o.hasIDOf(key):
		return sameKey
	case !o.HTTP() && o.State != "": // the key of such a record ends with the client's key
		return otherKey
	case !s.IsDefault, s.Key == "", o.record().MayBeCut() && strings.HasPrefix(key, s.Key):
		return hiddenKey
	}
	return otherKey
}

// Sieve is a prefilter for a search. A server can apply it without knowing what a label means. It may pass records that
// the search does not want, but never drops one that it wants. A record passes if it meets either condition, or cannot
// be read.
type Sieve struct {
	Words []string // the key or the label has one of them, and no ASCII letter or digit is next to it
	// The key matches the pattern Keys, if that is set, and the label does not match the regular expression OtherLabels.
	Keys, OtherLabels string
	// Since, if set, drops records although they meet a condition. The store may drop those whose Operation.Began is earlier.
	Since time.Time
	// IsSecret says that a word may be a secret, which the store must keep out of its logs.
	IsSecret bool
}

const traceMark = "trace="

// httpKeys is a pattern for the keys of HTTP requests and webhooks.
var httpKeys = "*{" + strings.Repeat("?", 64) + "}"

// sieveForKey returns the prefilter for a search by key. It passes the records of inboxes, and every record for which
// matchKey returns sameKey or hiddenKey.
func sieveForKey(key string) *Sieve {
	words := []string{strings.TrimSuffix(InboxKeyPrefix, ":")}
	texts := []string{key}
	if quoted := strconv.Quote(key); quoted != `"`+key+`"` { // otherwise the key is a word of it, and each word costs time
		texts = append(texts, quoted)
	}
	for _, text := range texts {
		word, _, _ := strings.Cut(text, " "+traceMark) // a webhook's path stands between its event and its trace
		words = append(words, word)
	}
	// These expressions match a default label up to where subject.Parse finds the key. They exclude callers with a
	// later word that begins with / or @, because Parse could then find the key elsewhere.
	const request, webhook = `(?:[^ ]+ (?:[^ /@][^ ]* )*?)??[A-Z][A-Z_-]* /\S* `, `\S+ @[0-9a-f]{32} `
	const mostComparedBytes = 48 // the server limits the size of a regular expression
	start := (key + " ")[:min(len(key)+1, mostComparedBytes)]
	return &Sieve{
		Words: words, Keys: httpKeys,
		OtherLabels: "^(?:" + request + "|" + webhook + ")" + departingFrom(start, traceMark),
	}
}

// departingFrom returns a regular expression that matches the start of a word if the word differs from every text
// before either of them ends. A key that begins like this is not empty, is not a trace, and is not a truncated form of
// the key that is searched for.
func departingFrom(texts ...string) string {
	excluded, rests := " ", map[byte][]string{}
	for _, text := range texts {
		switch c := text[0]; {
		case c >= utf8.RuneSelf: // a label may be cut within a character
			excluded += `\x80-\x{10ffff}`
		case c != ' ':
			excluded += fmt.Sprintf(`\x%02x`, c)
			rests[c] = append(rests[c], text[1:])
		}
	}
	choices := "[^" + excluded + "]"
	for _, c := range slices.Sorted(maps.Keys(rests)) {
		if !slices.Contains(rests[c], "") {
			choices += fmt.Sprintf(`|\x%02x`, c) + departingFrom(rests[c]...)
		}
	}
	return "(?:" + choices + ")"
}

// sieveForCallers returns the prefilter for a search by caller. It passes every record for which isOfCaller or HasClaim
// is true with one of these names, and the HTTP records without a label.
func sieveForCallers(names []string) *Sieve {
	return &Sieve{Words: names, Keys: httpKeys, OtherLabels: "(?s)^.", IsSecret: true}
}

// hasIDOf reports whether the record's id was computed from this key. That finds a key which a long caller or path has
// pushed out of the label. It fails if the id depends on something that the label lacks: a route's pattern, a Stripe
// account, or a caller that may be a secret.
func (o *Operation) hasIDOf(key string) bool {
	if !o.record().MayBeCut() || !o.HTTP() {
		return false
	}
	s := subject.Parse(o.Label, true)
	if !s.IsDefault || s.IsEvent || !strings.HasPrefix(key, s.Key) {
		return false
	}
	named := digest.Operation{Caller: s.Caller, Key: key}
	perRoute := digest.Operation{Caller: s.Caller, Key: key, Method: s.Method, Route: s.Path}
	return slices.ContainsFunc([]digest.Operation{named, perRoute, named.InStripeAccount("", ""), named.AtPath(s.Path)}, func(n digest.Operation) bool {
		id := n.ID()
		return strings.HasSuffix(o.Key, "{"+id+"}") || strings.HasSuffix(o.Key, "{"+digest.AfterRedirect(id)+"}")
	})
}

// labelHas reports whether the label contains text. It also finds a key that was cut off, and a caller that the label
// has only as a digest.
func (o *Operation) labelHas(text string) bool {
	return strings.Contains(o.Label, text) || strings.Contains(o.Label, digest.OfCaller(text)) || o.hasIDOf(text)
}

// afterCaller matches what follows the caller in a default label.
var afterCaller = regexp.MustCompile(`^ ([A-Z][A-Z_-]* /|@[0-9a-f]{32} )`)

// isOfCaller reports whether the record has a default label with this caller. It does not use Subject, because a caller
// may itself look like a method and a path.
func (o *Operation) isOfCaller(caller string) bool {
	rest, ok := strings.CutPrefix(o.Label, caller)
	return ok && afterCaller.MatchString(rest)
}

// HasClaim reports whether the record's caller has several claims, and this one among them, such as sub=ann. Such a caller
// has no space, and a comma only between its claims.
func (o *Operation) HasClaim(claim string) bool {
	caller, _, isWhole := strings.Cut(o.Label, " ")
	claims := strings.Split(caller, ",")
	if len(claims) == 1 || !IsClaim(claim) || !o.isOfCaller(caller) && !o.record().MayBeCut() {
		return false
	}
	if !isWhole { // the label ends within the last claim
		claims = claims[:len(claims)-1]
	}
	return slices.Contains(claims, claim)
}

// methodAndPath returns the request's method and path from the label. The path is empty unless the label has all of it.
func (o *Operation) methodAndPath() (method, path string) {
	s := subject.Parse(o.Label, false)
	return s.Method, s.Path
}
