package pginbox

import (
	"cmp"
	"context"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// SetAside implements inbox.Store.
func (s *Store) SetAside(ctx context.Context, route, id string, seen, next inbox.Mark) error {
	var refusal error
	err := s.withConn(ctx, func(conn connection) error {
		refusal = inbox.ErrNotFound
		c := newChange(conn, route)
		c.tryLock([]string{id})
		found := selectIDs(c.Batch, route, []string{id})
		if err := c.send(ctx); err != nil {
			return err
		}
		for _, r := range *found {
			refusal = c.setAside(r, seen, next)
		}
		c.finish()
		return c.send(ctx)
	})
	return cmp.Or(err, refusal)
}

func (c *change) setAside(r *row, seen, next inbox.Mark) error {
	progress, err := r.entry().ProgressAside(seen, next)
	if err != nil {
		return err
	} else if c.runs(r) {
		return inbox.ErrRunning
	} else if !c.writable[string(r.id)] {
		return errLocked
	}
	r.progress = progress.Encode()
	if next.State == inbox.Delivered {
		c.erased = append(c.erased, r.id)
	}
	c.set(r, next.State, 0)
	return nil
}
