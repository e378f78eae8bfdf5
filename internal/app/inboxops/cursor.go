package inboxops

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Cursor is the place of an event in a list of any routes. It stays valid when events come and go. Cursors sort as text.
type Cursor string

var cursorPattern = regexp.MustCompile(`^\d{16}-`)

// Cursor has the time of arrival. The rest tells apart the events of one microsecond.
func (e Event) Cursor() Cursor {
	return Cursor(fmt.Sprintf("%016d-%s-%08x", e.Received.UnixMicro(), e.ShortID(), crc32.ChecksumIEEE([]byte(e.Route))))
}

// compare follows the direction of the list.
func (s Selection) compare(a, b Cursor) int {
	if s.NewestFirst {
		a, b = b, a
	}
	return strings.Compare(string(a), string(b))
}

// fromCursor narrows the period, so that the store does not read the earlier pages.
func (s Selection) fromCursor() Selection {
	digits, _, _ := strings.Cut(string(s.After), "-")
	micro, err := strconv.ParseInt(digits, 10, 64)
	switch at := time.UnixMicro(micro); {
	case err != nil:
	case s.NewestFirst && (s.Before.IsZero() || at.Before(s.Before)):
		s.Before = at.Add(time.Microsecond)
	case !s.NewestFirst && at.After(s.Since):
		s.Since = at
	}
	return s
}
