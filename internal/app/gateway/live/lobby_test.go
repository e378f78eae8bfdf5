package live

import (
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
		r := lobby.JoinOr(name, func(<-chan struct{}) {})
		if r != nil {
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

func TestAStreamWakesOnlyThoseWhoWaitForIt(t *testing.T) {
	var lobby Lobby
	name := Name{"prefix", "id", "fingerprint"}
	publish := func(name Name) {
		f, first := NewFeed(&memory.File{})
		defer first.Close()
		lobby.Publish(name, f, http.StatusOK, nil, func() bool { return false })()
	}
	isClosed := func(published <-chan struct{}) bool {
		select {
		case <-published:
			return true
		default:
			return false
		}
	}
	lobby.JoinOr(name, func(first <-chan struct{}) {
		lobby.JoinOr(name, func(<-chan struct{}) {}) // a retry that gives up
		lobby.JoinOr(name, func(second <-chan struct{}) {
			publish(Name{"prefix", "other", "fingerprint"})
			require.False(t, isClosed(first) || isClosed(second))
			publish(name)
			require.True(t, isClosed(first) && isClosed(second))
			publish(name) // the next attempt, before they have left
		})
	})
	require.Empty(t, lobby.waiters)
}
