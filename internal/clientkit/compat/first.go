package compat

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// HTTP says what an HTTP request needs of v0.1 and v0.2.
type HTTP struct {
	// Copies makes lease mode write the keys that their instances read.
	Copies bool
	// FirstFingerprint is the request's fingerprint in v0.1, if it may differ from today's. That release
	// compared multipart bodies byte by byte, and ignored the query that the client had sent if an outer
	// handler changed it.
	//
	// It can be today's fingerprint of another request: /pay?cents=5 had that of /pay. So it must not count
	// for later records. These have a mark that changes nothing for earlier releases.
	FirstFingerprint string
}

// OnServer returns the store of a server for HTTP requests in this mode. It finds the records of earlier
// releases, and works with their servers.
func (h HTTP) OnServer(c *hapax.Client, mode operation.Mode) operation.Store {
	if mode == operation.Strict {
		return &firstStrict{operation.StoreOf(c), h}
	}
	return &threeKeys{Store: operation.StoreOf(c), client: c, HTTP: h}
}

// markRetention returns the retention with the mark of a DEDUP record: an odd number of milliseconds.
// Nothing else in a record without options is the client's choice.
func markRetention(d time.Duration) time.Duration {
	return min(((d+time.Millisecond-1)/time.Millisecond|1)*time.Millisecond, operation.MaxRetention-time.Millisecond)
}

func hasMark(info hapax.Info) bool { return info.Retain == markRetention(info.Retain) }

// lacksAction reports whether the server is older than an action of IDEM or DEDUP.
func lacksAction(err error) bool { return redis.HasErrorPrefix(err, "wrong number of arguments") }

// firstStrict is strict mode beside v0.1, whose server has only BEGIN and COMPLETE. The mark of an
// IDEM record is operation.OwnerMark.
type firstStrict struct {
	operation.Store
	HTTP
}

func (s *firstStrict) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	got, err := s.Store.Claim(ctx, q, a)
	if err != nil || got.Kind != operation.Conflict || s.FirstFingerprint == "" {
		return got, err
	}
	if seen, err := s.Store.Look(ctx, q, a); !lacksAction(err) && (err != nil || strings.HasPrefix(seen.Token, operation.OwnerMark)) {
		return got, operation.Reached(err)
	}
	first := *q
	first.Fingerprint = s.FirstFingerprint
	got, err = s.Store.Claim(ctx, &first, a)
	got.Via = &first
	return got, operation.Reached(err)
}

// Look cannot tell whose record such a server has. So an attempt that may own it tries to use up the key.
func (s *firstStrict) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	got, err := s.Store.Look(ctx, q, a)
	if lacksAction(err) && a.ID != "" {
		via := *q
		via.Store = usingUp{s}
		return operation.Record{Reply: operation.Reply{Kind: operation.Running, Mine: true}, Token: a.Owner(q.Label), Via: &via}, nil
	}
	return got, err
}

type usingUp struct{ operation.Store }

func (u usingUp) Release(ctx context.Context, q *operation.Request, own operation.Record) error {
	if err := u.Complete(ctx, q, own, stored.Without(stored.NeverRan)); !errors.Is(err, operation.ErrOwnershipLost) {
		return err
	}
	return nil
}
