package clients

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// These tests use optimistic locking as the documentation of each client shows it. Several
// callers add to a counter, each with WATCH, GET, MULTI, SET and EXEC, and try again if another
// caller was faster. No addition may be lost. Then another client changes the key before EXEC,
// and EXEC must notice it.

const (
	lockers     = 4
	lockerSteps = 25
)

// counts calls add until each caller has succeeded often enough. add returns whether EXEC ran.
func counts(t *testing.T, s *harness.Server, add func(caller int) (bool, error)) {
	t.Helper()
	var wg sync.WaitGroup
	for caller := range lockers {
		wg.Go(func() {
			for done := 0; done < lockerSteps; {
				ran, err := add(caller)
				if err != nil {
					t.Error(err)
					return
				}
				if ran {
					done++
				}
			}
		})
	}
	wg.Wait()
	harness.Dial(t, s).Want(strconv.Quote(strconv.Itoa(lockers*lockerSteps)), "GET counter")
}

func TestGoRedisTransactions(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	ctx := context.Background()
	for _, protocol := range []int{2, 3} {
		c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout, Protocol: protocol})
		defer c.Close()
		c.Del(ctx, "counter")
		add := func(between func()) (bool, error) {
			err := c.Watch(ctx, func(tx *redis.Tx) error {
				n, err := tx.Get(ctx, "counter").Int()
				if err != nil && !errors.Is(err, redis.Nil) {
					return err
				}
				between()
				_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
					p.Set(ctx, "counter", n+1, 0)
					return nil
				})
				return err
			}, "counter")
			if errors.Is(err, redis.TxFailedErr) {
				return false, nil
			}
			return err == nil, err
		}
		counts(t, s, func(int) (bool, error) { return add(func() {}) })
		if ran, err := add(func() { c.Incr(ctx, "counter") }); ran || err != nil {
			t.Errorf("a change in between was overlooked: %t, %v", ran, err)
		}
		replies, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, "a", "text", 0)
			p.Incr(ctx, "a")
			p.Get(ctx, "a")
			return nil
		})
		if err == nil || len(replies) != 3 || replies[1].Err() == nil || replies[2].(*redis.StringCmd).Val() != "text" {
			t.Errorf("one command failed in a transaction: %v, %v", replies, err)
		}
	}
}

func TestRueidisTransactions(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	ctx := context.Background()
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.Addr}, DisableCache: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	add := func(between func()) (ran bool, err error) {
		err = c.Dedicated(func(d rueidis.DedicatedClient) error {
			if err := d.Do(ctx, d.B().Watch().Key("counter").Build()).Error(); err != nil {
				return err
			}
			n, err := d.Do(ctx, d.B().Get().Key("counter").Build()).AsInt64()
			if err != nil && !rueidis.IsRedisNil(err) {
				return err
			}
			between()
			replies := d.DoMulti(ctx, d.B().Multi().Build(),
				d.B().Set().Key("counter").Value(strconv.FormatInt(n+1, 10)).Build(), d.B().Exec().Build())
			err = replies[2].Error()
			if rueidis.IsRedisNil(err) {
				return nil
			}
			ran = err == nil
			return err
		})
		return ran, err
	}
	counts(t, s, func(int) (bool, error) { return add(func() {}) })
	between := func() { c.Do(ctx, c.B().Incr().Key("counter").Build()) }
	if ran, err := add(between); ran || err != nil {
		t.Errorf("a change in between was overlooked: %t, %v", ran, err)
	}
	for i, r := range c.DoMulti(ctx, c.B().Incr().Key("n").Build(), c.B().Incr().Key("n").Build()) {
		if n, err := r.AsInt64(); err != nil || n != int64(i+1) {
			t.Errorf("reply %d of a pipeline: %d, %v", i, n, err)
		}
	}
}

func TestRedigoTransactions(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	var conns [lockers]redigo.Conn
	for i := range conns {
		c, err := redigo.Dial("tcp", s.Addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns[i] = c
	}
	add := func(c redigo.Conn, between func()) (bool, error) {
		if _, err := c.Do("WATCH", "counter"); err != nil {
			return false, err
		}
		n, err := redigo.Int(c.Do("GET", "counter"))
		if err != nil && !errors.Is(err, redigo.ErrNil) {
			return false, err
		}
		between()
		c.Send("MULTI")
		c.Send("SET", "counter", n+1)
		reply, err := c.Do("EXEC")
		return reply != nil, err
	}
	counts(t, s, func(caller int) (bool, error) { return add(conns[caller], func() {}) })
	if ran, err := add(conns[0], func() { conns[1].Do("INCR", "counter") }); ran || err != nil {
		t.Errorf("a change in between was overlooked: %t, %v", ran, err)
	}
}

// TestRedisPy runs redis-py, whose pipelines are transactions by default.
func TestRedisPy(t *testing.T) { runPython(t, "redis", "redis_py.py") }
