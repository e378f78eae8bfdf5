package inboxops_test

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
)

// losesAPage is an inbox with two pages. The first reply for the second page is lost.
type losesAPage struct {
	inbox.Store // nil, for what a list must not call
	lost        bool
}

func (*losesAPage) Routes(context.Context) ([]inbox.Status, error) {
	return []inbox.Status{{Route: "/"}}, nil
}

func (s *losesAPage) List(_ context.Context, _ string, _ inbox.Filter, cursor string, _ int) ([]inbox.Entry, string, error) {
	switch {
	case cursor == "":
		return make([]inbox.Entry, 1), "a", nil
	case !s.lost:
		s.lost = true
		return nil, "", io.EOF
	}
	return make([]inbox.Entry, 1), "", nil
}

func TestAListReadsALostPageAgain(t *testing.T) {
	found, _, err := inboxops.List(t.Context(), new(losesAPage), inboxops.Selection{}, 0, nil)
	require.NoError(t, err)
	require.Len(t, found, 2)
}
