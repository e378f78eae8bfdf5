package hapaxinbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/base/subject"
)

// partBytes is the size of each part of an event but the last. It fits into a record with the smallest
// proto-max-bulk-len. It belongs to the stored format, because a shorter part marks the end.
const partBytes = 1_000_000

// split returns the parts of the encoded event, and their size. The last one may be empty. It copies only the start of the
// body, which shares a part with the head.
func split(e *inbox.Event) (parts []any, sizeBytes int) {
	data := e.EncodeHead(min(len(e.Body), partBytes))
	sizeBytes = len(data) + len(e.Body)
	shared := min(len(e.Body), partBytes-len(data)%partBytes)
	data, rest := append(data, e.Body[:shared]...), e.Body[shared:]
	for part := range slices.Chunk(data, partBytes) {
		parts = append(parts, part)
	}
	for part := range slices.Chunk(rest, partBytes) {
		parts = append(parts, part)
	}
	if sizeBytes%partBytes == 0 {
		parts = append(parts, []byte{})
	}
	return parts, sizeBytes
}

var escapeSpaces = strings.NewReplacer("%", "%25", " ", "%20")

// labelOf returns the label of an event's first record, from which lists are made. Its first word has the URL, if that
// fits. Earlier releases wrote no URL.
func labelOf(s inbox.Summary) string {
	const maxLabelBytes = 512
	rest := fmt.Sprintf(" %d %s %s %s", s.BodyBytes, s.Order, url.QueryEscape(s.Type), s.SenderID)
	if label := "inbox:" + escapeSpaces.Replace(s.URL) + rest; len(label) <= maxLabelBytes {
		return label
	}
	return "inbox" + rest
}

func summaryOf(id, label string) inbox.Summary {
	e := subject.ParseEventLabel(label)
	return inbox.Summary{ID: id, URL: e.URL, BodyBytes: e.BodyBytes, Type: e.Type, Order: e.Order, SenderID: e.SenderID}
}

func recordKey(route, received string, part int, copyName string) string {
	return keyOf(route) + received + copyName + strconv.Itoa(part)
}

// record is one part of an event, or why it cannot be read.
type record struct {
	label, value string
	err          error
}

// records reads one part of the events that were received at these times, or only its label. It uses no script,
// because other clients would wait while a script reads the disk.
func (s *Store) records(ctx context.Context, route string, received []string, part int, withValues bool) ([]record, error) {
	all := make([]record, len(received))
	for i := range all {
		all[i].err = inbox.ErrNoBody
	}
	for _, copyName := range []string{"a", "b"} {
		replies := map[int]func() (hapax.InfoWithTokens, error){}
		s.pipelined(ctx, route, func(pipe redis.Pipeliner) {
			for i := range all {
				if all[i].err != nil {
					replies[i] = look(ctx, hapax.On(pipe), recordKey(route, received[i], part, copyName), withValues)
				}
			}
		})
		for i, reply := range replies {
			switch info, err := reply(); {
			case err == nil && info.HasResult:
				all[i] = record{label: info.Label, value: info.Result}
			case errors.Is(err, hapax.ErrBadRecord), errors.Is(err, hapax.ErrWrongType), err != nil && strings.Contains(err.Error(), "UNREADABLE "):
				all[i].err = err
			case err != nil && !errors.Is(err, hapax.ErrNoRecord):
				return nil, err
			}
		}
	}
	return all, nil
}

func look(ctx context.Context, on hapax.Pipe, key string, withValue bool) func() (hapax.InfoWithTokens, error) {
	if withValue {
		return on.DedupInfoWithTokens(ctx, key).Result
	}
	reply := on.DedupInfo(ctx, key)
	return func() (all hapax.InfoWithTokens, err error) {
		all.Info, err = reply.Result()
		return all, err
	}
}

// expectedBytes returns enough for the event that begins with this record, unless its head is longer than a part. Growing
// by each part allocated five times the size of the event.
func expectedBytes(first record) int {
	const mostBytes = 1 << 30 // a damaged label must not end the gateway
	if len(first.value) < partBytes {
		return len(first.value)
	}
	return partBytes + min(max(summaryOf("", first.label).BodyBytes, 0), mostBytes)
}

// event reads the remaining parts of an event, and decodes it. fault is a problem of this event only, and err one of
// the store.
func (s *Store) event(ctx context.Context, route, id, received string, first record) (e *inbox.Event, fault, err error) {
	data, last := append(make([]byte, 0, expectedBytes(first)), first.value...), first
	for part := 1; len(last.value) == partBytes; part++ {
		next, err := s.records(ctx, route, []string{received}, part, true)
		if err != nil {
			return nil, nil, err
		}
		last = next[0]
		data = append(data, last.value...)
	}
	e, fault = inbox.DecodeEvent(data)
	if fault == nil && e.ID != id { // the server's clock was set back by a restore
		e, fault = nil, inbox.ErrNoBody
	}
	return e, cmp.Or(last.err, fault), nil
}
