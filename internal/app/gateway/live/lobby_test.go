package live

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

func TestWhoMayJoin(t *testing.T) {
	var lobby Lobby
	name, lapsed := Name{"prefix", "id", "fingerprint"}, false
	publish := func() (*Feed, func()) {
		f, first := NewFeed(&memory.File{})
		t.Cleanup(first.Close)
		return f, lobby.Publish(name, f, http.StatusOK, nil, func() bool { return lapsed })
	}
	joins := func(name Name) bool {
		r, woken := lobby.JoinOr(t.Context(), name, func(context.Context) {})
		if require.False(t, woken); r != nil {
			r.Close()
		}
		return r != nil
	}
	f, withdraw := publish()
	require.True(t, joins(name))
	for _, other := range []Name{{"other", "id", "fingerprint"}, {"prefix", "other", "fingerprint"}, {"prefix", "id", "other"}} {
		require.False(t, joins(other), other)
	}
	lapsed = true
	require.False(t, joins(name), "after a lost lease")
	f.Fill(strings.NewReader("a"))
	lapsed = false
	require.False(t, joins(name), "while an attempt with a lost lease settles")

	next, withdrawNext := publish()
	withdraw()
	next.Fill(strings.NewReader("a"))
	require.True(t, joins(name), "while the next attempt is being stored")
	next.End(http.Header{})
	require.False(t, joins(name), "after the end")
	withdrawNext()
	require.Empty(t, lobby.feeds)
	require.Empty(t, lobby.waiters)
}
