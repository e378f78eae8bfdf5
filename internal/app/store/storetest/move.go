package storetest

import (
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

func setAside(b *Inbox) {
	note := inbox.Ref{Route: `/to "x"`, ID: "copy"}
	waiting, parked, moved := inbox.Mark{State: inbox.Waiting}, inbox.Mark{State: inbox.Dead, Problem: note.Note()}, inbox.Mark{State: inbox.Delivered, Problem: note.Note()}
	set := func(id string, seen, next inbox.Mark) error { return b.SetAside(b.Context(), b.Route, id, seen, next) }
	b.Put("runs")
	w := b.Worker("w")
	w.gets("runs")
	b.Put("first:a", "second:a")
	require.ErrorIs(b, set("runs", waiting, parked), inbox.ErrRunning)
	require.ErrorIs(b, set("none", waiting, parked), inbox.ErrNotFound)

	require.NoError(b, set("first:a", waiting, parked))
	require.ErrorIs(b, set("first:a", inbox.Mark{State: inbox.Dead}, moved), inbox.ErrChanged)
	require.ErrorIs(b, b.Do(inbox.Retry, "first:a"), inbox.ErrMoved)
	w.gets("second:a")
	_, e := b.Entry("first:a")
	require.Equal(b, Event("first:a"), e)

	require.NoError(b, set("first:a", parked, moved))
	entry, e := b.Entry("first:a")
	to, _ := entry.MovedTo()
	require.Equal(b, []any{note, (*inbox.Event)(nil)}, []any{to, e})
	known, err := b.Add(b.Context(), b.Route, Event("first:a"))
	require.NoError(b, err)
	s := b.Status()
	require.Equal(b, []any{inbox.Delivered, 2, 0, 1, 0}, []any{known, s.Waiting, s.Dead, s.Delivered, s.Dropped})
}
