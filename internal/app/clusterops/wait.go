package clusterops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// retry paces attempts, and ends them when nothing has advanced for some time.
type retry struct {
	patience time.Duration
	since    time.Time // the first failure after the last advance
	pause    time.Duration
}

const firstPause, longestPause = 5 * time.Millisecond, 250 * time.Millisecond

func (r *retry) advanced() { r.since, r.pause = time.Time{}, 0 }

// after waits before the next attempt. It returns an error if there is to be none.
func (r *retry) after(ctx context.Context, cause error) error {
	if r.since.IsZero() {
		r.since = time.Now()
	}
	if time.Since(r.since) >= r.patience {
		return cause
	}
	return r.sleep(ctx)
}

func (r *retry) sleep(ctx context.Context) error {
	r.pause = min(max(2*r.pause, firstPause), longestPause)
	select {
	case <-time.After(r.pause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// final marks an error that another attempt would get too.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// working is why to look again, while a count of bytes or keys changes. That time is not limited.
type working struct{ error }

// until is repeat with a new survey for each attempt. It returns the last one.
func (t *Tool) until(ctx context.Context, r *retry, attempt func(*Cluster) error) (c *Cluster, err error) {
	err = t.repeat(ctx, r, func() (err error) {
		c, err = t.Survey(ctx)
		if err != nil {
			return err
		}
		return attempt(c)
	})
	return c, err
}

// repeat calls attempt until it returns nil or a final error, or until r gives up.
func (t *Tool) repeat(ctx context.Context, r *retry, attempt func() error) error {
	for before := ""; ; {
		cause := attempt()
		switch {
		case cause == nil || errors.As(cause, &final{}):
			return cause
		case ctx.Err() != nil:
			return ctx.Err()
		}
		text, _, _ := strings.Cut(cause.Error(), "\n")
		t.Progress("Waiting: " + text)
		if errors.As(cause, &working{}) && text != before {
			r.since = time.Time{}
		}
		before = text
		if err := r.after(ctx, cause); err != nil {
			return err
		}
	}
}

// refusal makes the reply of a server final, unless it says that the server is not ready.
func refusal(err error) error {
	for _, code := range []string{"ERR", "NOPERM", "NOAUTH", "WRONGPASS", "OOM"} {
		if leader.HasCode(err, code) {
			return final{err}
		}
	}
	return err
}

// moving returns an error if the group takes part in a move.
func (g *Group) moving() error {
	switch r := g.Report; {
	case r == nil:
		return nil
	case r.Sending != nil:
		return working{errors.New(describe(r.Sending))}
	case r.State.Given != nil:
		return fmt.Errorf("%v has given slots %v to group %v, which has not confirmed that yet", g, r.State.Given.Slots, r.State.Given.To)
	case r.State.Import != nil:
		return fmt.Errorf("%v imports slots %v from group %v", g, r.State.Import.Slots, r.State.Import.ID.From)
	}
	return nil
}

// Moves describes the moves that have not ended, each once.
func (c *Cluster) Moves() (moves []error) {
	for _, g := range c.Groups {
		if err := g.moving(); err != nil && !c.sourceShows(g.Report.State.Import) {
			moves = append(moves, err)
		}
	}
	return moves
}

func (c *Cluster) sourceShows(in *slotmap.Import) bool {
	if in == nil {
		return false
	}
	source := c.Group(in.ID.From)
	return source != nil && source.moving() != nil && source.Report.State.Import == nil
}

func describe(p *slotmap.Progress) string {
	return fmt.Sprintf("group %v sends slots %v to group %v: %s of about %s", p.ID.From, p.Slots, p.To, Size(p.SentBytes), Size(max(p.SentBytes, p.TotalBytes)))
}
