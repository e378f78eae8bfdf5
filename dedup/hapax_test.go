package dedup_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// connect returns a client that waits for a machine that stalls, but not for a server that is down.
func connect(t *testing.T, addr string) *redis.Client {
	rdb := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute, DialTimeout: time.Minute, DialerRetries: 1})
	t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// steeredServer starts a server on the clock of the bubble.
func steeredServer(t *testing.T) *testserver.Steered {
	time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
	return testserver.StartSteered(t)
}

// inBubble returns a client for a synctest bubble. A smaller pool would use locks and timers outside of it.
func inBubble(dial func(context.Context, string, string) (net.Conn, error)) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: "127.0.0.1:0", Dialer: dial, DialerRetries: 1, Protocol: 2, PoolSize: 1000})
}

func hapaxStore(t *testing.T, server *testserver.Server, o dedup.Options) (*dedup.Hapax, *redis.Client) {
	rdb := connect(t, server.Addr)
	o.Prefix = cmp.Or(o.Prefix, "dedup:")
	return dedup.NewHapax(hapax.New(rdb), o), rdb
}

func TestHapaxAnswers(t *testing.T) {
	server, ctx := testserver.Start(t), t.Context()
	store, rdb := hapaxStore(t, server, dedup.Options{Lease: time.Hour})
	require.Equal(t, time.Hour, store.Lease())

	c := claimed(t, store, "k")
	require.Positive(t, c.Fence)
	next, err := store.Claim(ctx, "k")
	require.NoError(t, err)
	require.Equal(t, dedup.InFlight, next.State)
	require.Positive(t, next.Remaining)

	for name, call := range map[string]func(ctx context.Context, key, token string) error{
		"accept": store.Accept, "abandon": store.Abandon, "renew": store.Renew,
	} {
		err := call(ctx, "k", "another token")
		require.ErrorIs(t, err, dedup.ErrStale, name)
		require.ErrorIs(t, err, hapax.ErrStale, name)
		require.ErrorContains(t, err, "STALE", name)
	}
	require.NoError(t, store.Renew(ctx, "k", c.Token))
	require.NoError(t, store.Accept(ctx, "k", c.Token))
	answer(t, store, "k", dedup.Claim{State: dedup.Duplicate})
	err = store.Accept(ctx, "k", c.Token)
	require.ErrorIs(t, err, dedup.ErrSettled)
	require.ErrorIs(t, err, hapax.ErrSettled)
	require.ErrorIs(t, store.Abandon(ctx, "k", c.Token), dedup.ErrSettled)

	again := claimed(t, store, "other")
	require.NoError(t, store.Abandon(ctx, "other", again.Token))
	require.Greater(t, claimed(t, store, "other").Fence, again.Fence)

	keys, err := rdb.Keys(ctx, "*").Result()
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"dedup:k", "dedup:other"}, keys)
}

func TestHapaxPeriods(t *testing.T) {
	server, ctx := testserver.Start(t), t.Context()
	store, rdb := hapaxStore(t, server, dedup.Options{Lease: 2 * time.Hour, Retention: 20 * time.Hour, Prefix: "p:"})
	c := claimed(t, store, "k")
	left := func() time.Duration {
		d, err := rdb.PTTL(ctx, "p:k").Result()
		require.NoError(t, err)
		return d
	}
	require.InDelta(t, 22*time.Hour, left(), float64(time.Hour))
	require.NoError(t, store.Accept(ctx, "k", c.Token))
	require.InDelta(t, 20*time.Hour, left(), float64(time.Hour))
}

func TestHapaxSurvivesRestart(t *testing.T) {
	server, ctx := testserver.Start(t), t.Context()
	store, _ := hapaxStore(t, server, dedup.Options{})
	first := claimed(t, store, "accepted")
	require.NoError(t, store.Accept(ctx, "accepted", first.Token))
	open := claimed(t, store, "open")
	server.Restart()
	answer(t, store, "accepted", dedup.Claim{State: dedup.Duplicate})
	require.NoError(t, store.Accept(ctx, "open", open.Token))
	require.Greater(t, claimed(t, store, "new").Fence, open.Fence)
}

func TestHapaxDownIsAnError(t *testing.T) {
	server := testserver.Start(t)
	store, _ := hapaxStore(t, server, dedup.Options{})
	c := claimed(t, store, "k")
	server.Stop()
	claim, err := store.Claim(t.Context(), "other")
	require.Error(t, err)
	require.Zero(t, claim)
	for _, err := range []error{
		store.Accept(t.Context(), "k", c.Token), store.Abandon(t.Context(), "k", c.Token), store.Renew(t.Context(), "k", c.Token),
	} {
		require.Error(t, err)
		require.NotErrorIs(t, err, dedup.ErrStale)
		require.NotErrorIs(t, err, dedup.ErrSettled)
	}
}

// Handle works even if the reply to CLAIM, ACCEPT or ABANDON is lost.
func TestHapaxLosesReplies(t *testing.T) {
	network := testserver.StartProxy(t, testserver.Start(t).Addr)
	consumer := &dedup.Consumer{Store: dedup.NewHapax(hapax.New(connect(t, network.Addr)), dedup.Options{Prefix: "dedup:"}), SettleTimeout: 3 * time.Minute}
	handle := func(key string, fail error) (dedup.Outcome, error) {
		return consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error { return fail })
	}

	lost := network.LoseReply("claim")
	outcome, err := handle("claim", nil)
	<-lost
	require.NoError(t, err)
	require.Equal(t, dedup.OutcomeAccepted, outcome)

	lost = network.LoseReply("accept")
	outcome, err = handle("k1", nil)
	<-lost
	require.NoError(t, err)
	require.Equal(t, dedup.OutcomeAccepted, outcome)

	lost = network.LoseReply("abandon")
	outcome, err = handle("k2", errHandler)
	<-lost
	require.Equal(t, errHandler, err)
	require.Equal(t, dedup.OutcomeAbandoned, outcome)
	require.Equal(t, int64(3), consumer.Stats().Claimed)
}

func TestHapaxRefusesBadCalls(t *testing.T) {
	server := testserver.Start(t)
	store, rdb := hapaxStore(t, server, dedup.Options{})
	_, err := store.Claim(t.Context(), "")
	require.ErrorIs(t, err, dedup.ErrKey)
	require.ErrorIs(t, store.Accept(t.Context(), "", "t"), dedup.ErrKey)
	require.NoError(t, rdb.Set(t.Context(), "dedup:k", "no record", 0).Err())
	_, err = store.Claim(t.Context(), "k")
	require.ErrorIs(t, err, hapax.ErrBadRecord)

	wrong, _ := hapaxStore(t, server, dedup.Options{Retention: 400*24*time.Hour + 1})
	_, err = wrong.Claim(t.Context(), "k2")
	require.ErrorContains(t, err, "is not between 1ms and")
	require.ErrorContains(t, wrong.Accept(t.Context(), "k2", "t"), "is not between 1ms and")
}

// A test of the whole exchange with a real server: consumers compete, handlers fail, and the
// server restarts in between.
func TestHandleOnHapax(t *testing.T) {
	server := testserver.Start(t)
	store, _ := hapaxStore(t, server, dedup.Options{Lease: time.Hour})
	evidence := audit.NewMemory()
	consumer := &dedup.Consumer{Store: store, Audit: evidence, SettleTimeout: 3 * time.Minute}
	const messages = 10
	keys := make([]string, messages)
	for i := range keys {
		var err error
		keys[i], err = dedup.Message{Protocol: "test", MessageID: string(rune('a' + i))}.Key()
		require.NoError(t, err)
	}
	var calls, effects [messages]atomic.Int64
	deliver := func(i int) dedup.Outcome {
		outcome, err := consumer.Handle(context.Background(), keys[i], audit.Record{}, func(context.Context, dedup.Claim) error {
			if calls[i].Add(1) == 1 {
				return errHandler
			}
			effects[i].Add(1)
			return nil
		})
		if err != nil && !errors.Is(err, errHandler) && !errors.Is(err, dedup.ErrInFlight) {
			t.Errorf("message %d: %v", i, err)
		}
		return outcome
	}
	round := func() {
		var group sync.WaitGroup
		for range 4 {
			for i := range messages {
				group.Go(func() { deliver(i) })
			}
		}
		group.Wait()
	}
	round()
	server.Restart()
	round()
	for i := range messages {
		for !deliver(i).Done() {
			require.Less(t, calls[i].Load(), int64(3))
		}
		require.EqualValues(t, 1, effects[i].Load(), "message %d", i)
		require.Equal(t, dedup.OutcomeDuplicate, deliver(i))
	}
	require.Len(t, evidence.Records(), messages)
	checkStats(t, consumer.Stats())
}

// breakable is a connection whose requests are lost while broken is set.
type breakable struct {
	net.Conn
	broken *atomic.Bool
}

func (c breakable) Write(p []byte) (int, error) {
	if c.broken.Load() {
		return 0, io.ErrUnexpectedEOF
	}
	return c.Conn.Write(p)
}

// The server cannot see a broken network, so it gives no grace period. A store that has seen the outage
// lets the owner go first, and takes over only from one that does not come back.
func TestHapaxOwnerGoesFirstAfterABrokenNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, ctx := steeredServer(t), t.Context()
		var broken atomic.Bool
		direct, cut := inBubble(server.Dial), inBubble(func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := server.Dial(ctx, network, addr)
			return breakable{c, &broken}, err
		})
		defer direct.Close()
		defer cut.Close()
		owner, other := dedup.NewHapax(hapax.New(direct), dedup.Options{Prefix: "dedup:"}), dedup.NewHapax(hapax.New(cut), dedup.Options{Prefix: "dedup:"})
		alive := claimed(t, owner, "alive")
		claimed(t, owner, "dead")
		claimed(t, other, "before")

		broken.Store(true)
		_, err := other.Claim(ctx, "during")
		require.Error(t, err)
		time.Sleep(2 * owner.Lease())
		broken.Store(false)
		waiting, err := other.Claim(ctx, "alive")
		require.NoError(t, err)
		require.Equal(t, dedup.InFlight, waiting.State)
		require.Positive(t, waiting.Remaining)
		claimed(t, other, "new")
		require.NoError(t, owner.Accept(ctx, "alive", alive.Token))
		answer(t, other, "alive", dedup.Claim{State: dedup.Duplicate})
		time.Sleep(waiting.Remaining)
		claimed(t, other, "dead")
	})
}

func TestASubscriberMustNameItsRecords(t *testing.T) {
	refusal := func(create func()) (text any) {
		defer func() { text = recover() }()
		create()
		return ""
	}
	require.Regexp(t, `Options.Prefix is required.* "dedup:"`, refusal(func() { dedup.NewHapax(nil, dedup.Options{Table: "t"}) }))
	require.Regexp(t, `Options.Table is required.* "hapax_dedup"`, refusal(func() { dedup.NewSQL(nil, dedup.SQLite, dedup.Options{Prefix: "p"}) }))
}
