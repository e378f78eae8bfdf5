package store

import (
	"context"
	"iter"
	"regexp"
	"strings"
	"time"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// Evidence says which records a store can have. Its answer is true unless the store has shown the opposite: a search can
// time out, and on a Hapax server it needs permission to read every key.
type Evidence struct{ Store Store }

// MayHaveRecords is about all operations under this prefix.
func (e Evidence) MayHaveRecords(ctx context.Context, prefix string) bool {
	found, err := e.Store.HasRecords(ctx, prefix)
	return found || err != nil
}

// MayHaveUnknown is about the operations under this prefix whose outcome has been unknown since this time, or longer.
func (e Evidence) MayHaveUnknown(ctx context.Context, prefix string, since time.Time) bool {
	info, err := e.Store.Info(ctx)
	if err == nil && info["dedup_unknown_claims"] == "0" {
		return false
	}
	for u, err := range e.Store.Unknown(ctx) {
		if err != nil || isUnder(u.Key, prefix) && u.For >= time.Since(since) {
			return true
		}
	}
	return false
}

// isUnder looks for the brace of digest.RecordKey, because one prefix can be the start of another.
func isUnder(key, prefix string) bool { return strings.HasPrefix(key, prefix+"{") }

var (
	globCharacter = regexp.MustCompile(`[*?\[\]\\]`)
	keyspaceField = regexp.MustCompile(`^db\d+$`)
)

func (s server) HasRecords(ctx context.Context, prefix string) (bool, error) {
	search := hapax.Search{Match: globCharacter.ReplaceAllString(prefix, `\$0`) + "{*"}
	for _, keys := range []iter.Seq2[string, error]{s.DedupScan(ctx, 0, search), s.IdemScan(ctx, 0, search)} {
		for _, err := range keys {
			if IsDenied(err) && s.isEmpty(ctx) {
				return false, nil
			}
			return err == nil, err
		}
	}
	return false, nil
}

// isEmpty reports whether INFO shows that the server has no key.
func (s server) isEmpty(ctx context.Context) bool {
	if s.groups.several(ctx) != nil { // combineInfo does not add up the keys
		return false
	}
	info, err := s.Info(ctx)
	for field := range info {
		if keyspaceField.MatchString(field) {
			return false
		}
	}
	return err == nil
}

func (p *postgres) HasRecords(ctx context.Context, prefix string) (bool, error) {
	for page, err := range p.requests.Pages(ctx, false) {
		if err != nil && sqltable.State(err) != undefinedTable {
			return false, err
		}
		for _, row := range page {
			if isUnder(row.Key, prefix) {
				return true, nil
			}
		}
	}
	return false, nil
}

func (m moving) HasRecords(ctx context.Context, prefix string) (bool, error) {
	found, err := m.old.HasRecords(ctx, prefix)
	if found || err != nil {
		return found, inOld(err)
	}
	return m.Store.HasRecords(ctx, prefix)
}
