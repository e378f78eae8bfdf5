package hapaxstore

import (
	"context"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// MissingPermissions tries commands that change nothing, because a restricted user may not run ACL DRYRUN. Their keys
// have the form of real ones, so that a narrow pattern which covers the real keys passes too.
func (s *Store) MissingPermissions(ctx context.Context, use store.Use) (rules []string) {
	try := func(command string, args ...any) {
		if store.IsDenied(s.rdb.Do(ctx, append([]any{command}, args...)...).Err()) {
			rules = append(rules, "+"+command)
		}
	}
	command, id := "dedup", strings.Repeat("0", 64)
	if use.Mode == operation.Strict {
		command = "idem"
	}
	try(command, use.Prefix+"{"+id+"}", "info")
	if use.Quota {
		const limit, windowMilli, cost = 1, 1, 0
		try("limit", use.Prefix+"quota:"+id, limit, windowMilli, cost)
	}
	if rules == nil {
		return nil
	}
	return append(rules, "~"+globCharacter.ReplaceAllString(use.Prefix, `\$0`)+"*")
}
