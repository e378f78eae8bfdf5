package hapaxinbox

import (
	"cmp"
	"context"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

var asideScript = script(true, "queue", "records", "aside")

// SetAside implements inbox.Store.
func (s *Store) SetAside(ctx context.Context, route, id string, seen, next inbox.Mark) error {
	found, err := s.entries(ctx, route, "ids", id)
	if err != nil || len(found) == 0 {
		return cmp.Or(err, inbox.ErrNotFound)
	}
	after, err := found[0].ProgressAside(seen, next)
	if err != nil {
		return err
	}
	word, err := s.run(ctx, asideScript, route, id, string(seen.State), found[0].progress, string(next.State), after.Encode()).Text()
	return cmp.Or(err, refusals[word])
}
