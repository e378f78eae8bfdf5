package inboxops

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	hapaxinbox "github.com/hapaxkv/hapax/internal/app/store/hapax/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// open returns an inbox with one event in each state. The id of each is its state.
func open(t *testing.T) (*storetest.Inbox, *storetest.Worker) {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{Addr: testserver.StartPaced(t).Addr, ReadTimeout: -1, WriteTimeout: -1})
	t.Cleanup(func() { _ = rdb.Close() })
	b := storetest.Open(t, hapaxinbox.New(hapax.New(rdb)))
	b.Put("dead", "delivered")
	w := b.Worker("w")
	w.Take()
	w.Report("dead", inbox.Dead, 0).Report("delivered", inbox.Delivered, 0).Take()
	b.Put("waiting")
	return b, w
}

func idsOf(events []Event) (ids []string) {
	for _, e := range events {
		ids = append(ids, e.ID)
	}
	return ids
}

func plan(b *storetest.Inbox, a inbox.Action, s Selection) *Batch {
	batch, err := Plan(b.Context(), b.Store, a, s, nil)
	require.NoError(b, err)
	return batch
}

func TestAWideSelectionNeitherReplaysNorLosesAWaitingEvent(t *testing.T) {
	b, _ := open(t)
	for a, want := range map[inbox.Action][]string{inbox.Retry: {"dead", "waiting"}, inbox.Drop: {"dead"}, inbox.Erase: {"delivered"}} {
		batch := plan(b, a, Selection{Route: b.Route})
		require.Equal(t, want, idsOf(batch.Shown))
		require.Equal(t, 3-len(want), batch.Left)
		require.Len(t, batch.LeftStates(), batch.Left)
	}
	for _, s := range []Selection{{Names: []string{"evt delivered"}}, {State: inbox.Delivered}} {
		require.Contains(t, plan(b, inbox.Retry, s).Consequences()[0], "1 delivered event will be replayed")
	}
	require.Equal(t, []string{"other"}, plan(b, inbox.Drop, Selection{Names: []string{"evt dead", "other"}}).Missing)
}

func TestAnEventThatIsDeliveredDuringTheReviewIsNotReplayed(t *testing.T) {
	b, w := open(t)
	batch := plan(b, inbox.Retry, Selection{})
	require.Equal(t, []string{"waiting"}, w.Take())
	w.Report("waiting", inbox.Delivered, 0).Take()
	b.Put("later")
	require.Equal(t, Outcome{Done: 1, Refused: []Failure{{b.Route, "waiting", inbox.ErrChanged}}}, batch.Apply(t.Context(), b.Store, nil))
	require.ElementsMatch(t, []string{"dead", "later"}, w.Take())
}

func TestAnInterruptionLeavesTheRestAlone(t *testing.T) {
	b, _ := open(t)
	for i := range applyEvents + 9 {
		b.Put(fmt.Sprint(i))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o := plan(b, inbox.Drop, Selection{State: inbox.Waiting}).Apply(ctx, b.Store, func(int, int) { cancel() })
	require.Equal(t, Outcome{Done: applyEvents, Err: context.Canceled}, o)
	require.Equal(t, 10, b.Status().Waiting)
}

func TestListsJoinTheRoutes(t *testing.T) {
	b, _ := open(t)
	whole := strings.Repeat("ab", 32)
	storetest.Open(t, b.Store).Put(whole, "dead")
	b.Put("last")
	found, more, err := List(t.Context(), b.Store, Selection{NewestFirst: true}, 4, nil)
	require.NoError(t, err)
	require.True(t, more)
	require.Equal(t, []string{"last", "dead", whole, "waiting"}, idsOf(found))

	for name, want := range map[string]error{whole: nil, whole[:ShortIDDigits]: nil, "evt " + whole: nil, "ab": inbox.ErrNotFound, "evt dead": ErrAmbiguous} {
		_, request, err := Find(t.Context(), b.Store, Selection{Names: []string{name}}, nil)
		require.Equal(t, want, err, name)
		require.True(t, err != nil || request.ID == whole)
	}
	require.Zero(t, plan(b, inbox.Drop, Selection{Names: []string{whole}, State: inbox.Dead}).Total)
	_, _, err = List(t.Context(), b.Store, Selection{Route: "/other"}, 0, nil)
	require.ErrorContains(t, err, "These routes have one: /hooks/")
}

func TestARetrySaysThatItsRouteIsPaused(t *testing.T) {
	b, _ := open(t)
	require.NoError(t, b.SetPaused(t.Context(), b.Route, true))
	paused := fmt.Sprintf("The route %q is paused. Nothing is delivered until you resume it.", b.Route)
	require.Contains(t, plan(b, inbox.Retry, Selection{}).Consequences(), paused)
	require.NotContains(t, plan(b, inbox.Drop, Selection{}).Consequences(), paused)
}
