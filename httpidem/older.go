package httpidem

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
)

// The first release compared multipart bodies byte by byte, and ignored the query that the client had
// sent if an outer handler changed it. Repeats of what it stored must get their responses. It had no
// SQL backend, so this concerns only Hapax servers.
//
// The older fingerprint of one request can be today's fingerprint of another: if an outer handler
// removes the query, /pay?cents=5 had the fingerprint of /pay. So it must not count for records of
// today. These have a mark that changes nothing for earlier releases.

// ownerMark is the mark of an IDEM record: its owner begins with a letter that is no hexadecimal digit.
const ownerMark = "v"

func newOwner() string { return ownerMark + hapax.NewToken()[len(ownerMark):] }

// mayBeOlder returns false if the record has the mark.
func (s *strict) mayBeOlder(ctx context.Context, b begin) (bool, error) {
	info, err := s.client.Redis().Do(ctx, "idem", recordKey(b), "info", "withtokens").Result()
	switch {
	case lacksAction(err), errors.Is(err, redis.Nil): // a server of the first release, or the record has just expired
		return true, nil
	case err != nil:
		return false, err
	}
	owner, _ := field(info, "owner").(string)
	return !strings.HasPrefix(owner, ownerMark), nil
}

// field returns a value of a RESP3 map or a flat RESP2 array.
func field(reply any, name string) any {
	if fields, ok := reply.(map[any]any); ok {
		return fields[name]
	}
	fields, _ := reply.([]any)
	for pair := range slices.Chunk(fields, 2) {
		if len(pair) == 2 && pair[0] == name {
			return pair[1]
		}
	}
	return nil
}

// markRetention returns the retention with the mark of a DEDUP record: an odd number of milliseconds.
// Nothing else in that record is the client's choice.
func markRetention(d time.Duration) time.Duration {
	return ((d+time.Millisecond-1)/time.Millisecond | 1) * time.Millisecond
}

func hasMark(info hapax.Info) bool { return info.Retain == markRetention(info.Retain) }
