package live

import (
	"bytes"
	"errors"
	"io"
	"regexp"
)

// matchedBytes is how much of each line a pattern sees. A last event can repeat the whole answer.
const matchedBytes = 4 << 10

// ErrNoEnd takes the place of io.EOF in a body that lacks its last line.
var ErrNoEnd = errors.New("the service has ended the stream, but no line matches stream-end")

// RequireLine returns a body that breaks off unless one of its lines matches pattern. Lines end with CR, LF or the body.
// lengthBytes is the Content-Length, or -1. Such a body also loses its last byte, because a client would otherwise take it
// for whole.
func RequireLine(body io.ReadCloser, lengthBytes int64, pattern *regexp.Regexp) io.ReadCloser {
	return &lineMatcher{ReadCloser: body, leftBytes: lengthBytes, pattern: pattern}
}

type lineMatcher struct {
	io.ReadCloser
	leftBytes      int64 // negative without a length
	pattern        *regexp.Regexp
	line           []byte // the start of the line that has not ended yet
	found, missing bool
}

func (m *lineMatcher) Read(p []byte) (int, error) {
	if m.missing {
		return 0, ErrNoEnd
	}
	n, err := m.ReadCloser.Read(p)
	m.scan(p[:n])
	m.leftBytes -= int64(n)
	if m.found || err != io.EOF && m.leftBytes != 0 {
		return n, err
	}
	if m.endLine(); m.found {
		return n, err
	}
	if m.leftBytes == 0 {
		n = max(n-1, 0)
	}
	m.missing = true
	return n, nil // the error follows alone, so that a body of just over max-response counts as too long
}

func (m *lineMatcher) scan(part []byte) {
	for len(part) > 0 && !m.found {
		end := bytes.IndexAny(part, "\r\n")
		if end < 0 {
			m.extendLine(part)
			return
		}
		m.extendLine(part[:end])
		m.endLine()
		part = part[end+1:]
	}
}

func (m *lineMatcher) extendLine(more []byte) {
	m.line = append(m.line, more[:min(len(more), matchedBytes-len(m.line))]...)
}

// endLine skips an empty line, so CR and LF together need no rule of their own.
func (m *lineMatcher) endLine() {
	m.found = len(m.line) > 0 && m.pattern.Match(m.line)
	m.line = m.line[:0]
}
