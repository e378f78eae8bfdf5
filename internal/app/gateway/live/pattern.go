package live

import (
	"regexp"
	"regexp/syntax"
	"slices"
)

// matchedBytes is how much a pattern sees of the start of a line, and of its end. A last event can repeat the whole answer.
const matchedBytes = 4 << 10

// Pattern is a user's regular expression for the last line of a stream. It sees the two ends of a long line separately,
// because joining them could make a match that the line does not have.
type Pattern struct {
	head *regexp.Regexp
	tail *regexp.Regexp // skips one character, so that ^ and \b do not take the cut for the start of the line
}

// NewPattern prepares a regular expression for long lines.
func NewPattern(head *regexp.Regexp) (*Pattern, error) {
	tree, err := syntax.Parse(head.String(), syntax.Perl) // the user's text could end in an open \Q, which would swallow a bracket
	if err != nil {
		return nil, err
	}
	tail, err := regexp.Compile(`(?s:.)(?:` + tree.String() + `)`)
	return &Pattern{head, tail}, err
}

type patternScanner struct {
	pattern *Pattern
	line    []byte // without the middle of a long one
}

// tailBytes includes the character that the tail skips.
const tailBytes = matchedBytes + 1

func (s *patternScanner) extendLine(more []byte) {
	for part := range slices.Chunk(more, matchedBytes) { // one read can have a whole response
		if s.line = append(s.line, part...); len(s.line) > matchedBytes+tailBytes {
			s.line = slices.Delete(s.line, matchedBytes, len(s.line)-tailBytes)
		}
	}
}

func (s *patternScanner) endLine() meaning {
	line := s.line
	s.line = s.line[:0]
	if len(line) > 0 && s.pattern.head.Match(line[:min(len(line), matchedBytes)]) ||
		len(line) >= tailBytes && s.pattern.tail.Match(line[len(line)-tailBytes:]) {
		return finished
	}
	return goesOn
}
