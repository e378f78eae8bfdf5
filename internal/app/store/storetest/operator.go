package storetest

import (
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

func searches(b *Inbox) {
	long := "/long/" + strings.Repeat("x", 3000)
	for i, target := range []string{"/hooks/a", "/hooks/b?tenant=a%20b&x=1", "/hooks/a", "/hooks/a/deep", long} {
		e := Event(string(rune('a' + i)))
		if e.URI, e.Target = target, target; target == long { // no label has space for all of this
			e.Type, e.SenderID = strings.Repeat("ä", 100), strings.Repeat("ö", 100)
		}
		_, err := b.Add(b.Context(), b.Route, e)
		require.NoError(b, err)
		entry, _ := b.Entry(e.ID)
		require.Equal(b, e.Summary(), entry.Summary)
	}
	w := b.Worker("w")
	w.Take()
	w.Report("a", inbox.Delivered, 0).Report("b", inbox.Dead, 0).Report("c", inbox.Waiting, time.Hour).Report("d", inbox.Waiting, time.Hour)
	for i, status := range []int{200, 500, 503, 0} {
		w.Reports[i].Progress.Attempts[0].Status = status
	}
	w.Take()
	for f, want := range map[*inbox.Filter]string{
		{URLs: []string{"/hooks/a"}}: "acd", {URLs: []string{"/hooks/b"}}: "b", {URLs: []string{"/hook"}}: "", {URLs: []string{"/hooks/{tenant}/deep"}}: "d", {URLs: []string{"/hooks/"}}: "abcd", {URLs: []string{long}}: "e",
		{URLs: []string{"https://Example.com/hooks/b?tenant=a%20b"}}: "b", {URLs: []string{"/hooks/b?tenant=a"}}: "", {URLs: []string{"other.com/hooks/a"}}: "", {URLs: []string{"example.com"}}: "abcde",
		{Statuses: []string{"500"}}: "b", {Statuses: []string{"5xx"}}: "bc", {Statuses: []string{inbox.NoAnswer}}: "d", {Statuses: []string{"5xx"}, URLs: []string{"/hooks/a"}}: "c",
	} {
		require.Equal(b, want, strings.Join(b.IDs(*f, 1), ""), "%+v", f)
	}
}

func running(b *Inbox) {
	b.Put("waits", "a:x", "b:x", "free")
	w, began := b.Worker("w"), time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	w.Number = began.UnixMicro() - 1
	w.Take()
	w.Report("waits", inbox.Waiting, time.Hour).Take()
	require.Equal(b, []string{"a:x", "free"}, b.IDs(inbox.Filter{State: inbox.Running}, 1))
	require.Equal(b, []string{"free", "a:x"}, b.IDs(inbox.Filter{State: inbox.Running, NewestFirst: true}, 1))
	require.InDelta(b, time.Hour, b.Status().LongestRun, float64(10*time.Minute))
	first, _ := b.Entry("a:x")
	second, _ := b.Entry("b:x")
	require.Equal(b, []any{inbox.Running, began.UnixMicro(), "", "a:x"}, []any{first.Standing(), first.Started.UnixMicro(), first.Behind, second.Behind})

	require.ErrorIs(b, b.Apply(b.Context(), b.Route, inbox.Drop, inbox.Waiting, "a:x")[0], inbox.ErrRunning, "the operator has not seen it run")
	require.ErrorIs(b, b.Apply(b.Context(), b.Route, inbox.Retry, inbox.Running, "a:x")[0], inbox.ErrRunning)
	require.NoError(b, b.Apply(b.Context(), b.Route, inbox.Drop, inbox.Running, "a:x")[0])
	w.gets("b:x")
	w.Report("a:x", inbox.Waiting, 0).Report("b:x", inbox.Delivered, 0).Report("free", inbox.Delivered, 0).gets()
	require.Equal(b, []string{"waits", "b:x", "free"}, b.IDs(inbox.Filter{}, 10), "a late report does not bring it back")
	require.ErrorIs(b, b.Apply(b.Context(), b.Route, inbox.Drop, inbox.Running, "free")[0], inbox.ErrChanged)
	s := b.Status()
	require.Equal(b, inbox.Status{Route: b.Route, Waiting: 1, Delivered: 2, Dropped: 1, OldestAge: s.OldestAge}, s)
}
