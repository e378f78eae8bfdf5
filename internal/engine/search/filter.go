package search

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// maxWords limits the work for one record.
const maxWords = 16

// Filter selects the records that fit any of its conditions. It does not know what a label means: the client does.
type Filter struct {
	Words  [][]byte // the key or the label has one, and no ASCII letter or digit is next to it
	Unlike *Unlike  // or nil

	// SinceMilli, unless it is 0, lets the search skip records on disk that were accepted before that time, even if they
	// fit. It is only a prefilter: older records in memory, and those without a time, are still returned.
	SinceMilli int64
}

// Unlike selects a record if its key matches a pattern, and its label does not match a regular expression.
type Unlike struct {
	KeyPattern  []byte
	LabelRegexp string
}

// matcher is a Filter that is ready for use.
type matcher struct {
	Filter
	usual       *regexp.Regexp
	fitsPattern func(key []byte) bool // for Unlike.KeyPattern
}

func (f Filter) compile() (*matcher, error) {
	if len(f.Words) > maxWords {
		return nil, fmt.Errorf("a scan takes WORD at most %d times", maxWords)
	}
	m := &matcher{Filter: f}
	if f.Unlike == nil {
		return m, nil
	}
	m.fitsPattern = compilePattern(f.Unlike.KeyPattern)
	var err error
	m.usual, err = compileRegexp(f.Unlike.LabelRegexp)
	return m, err
}

func (m *matcher) hasWordIn(text []byte) bool {
	for _, word := range m.Words {
		if hasWord(text, word) {
			return true
		}
	}
	return false
}

func (m *matcher) isUnlike(key, label []byte) bool {
	return m.usual != nil && m.fitsPattern(key) && !m.usual.Match(label)
}

// hasWord reports whether text contains word with no ASCII letter or digit next to it. An empty word always matches.
func hasWord(text, word []byte) bool {
	for from := 0; len(word) > 0; from++ {
		i := bytes.Index(text[from:], word)
		if i < 0 {
			return false
		}
		if from += i; !isAlphanumericAt(text, from-1) && !isAlphanumericAt(text, from+len(word)) {
			break
		}
	}
	return true
}

func isAlphanumericAt(text []byte, i int) bool {
	if i < 0 || i >= len(text) {
		return false
	}
	c := text[i]
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// labelOf returns the label of a record, and false if value is not a record. IDEM has no field for a label, so clients
// put it into the owner, after a space.
func labelOf(kind results.Kind, value []byte) (label []byte, ok bool) {
	if kind == results.Dedup {
		r, err := claim.Decode(value)
		return r.Label, err == nil
	}
	r, err := idem.Decode(value)
	_, label, _ = bytes.Cut(r.Owner, []byte(" "))
	return label, err == nil
}
