package clients

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// TestAsynq runs tasks of asynq: at once, later, again after an error, by priority, only once, in a
// group, and dead ones.
func TestAsynq(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir())
	redisOpt := asynq.RedisClientOpt{Addr: s.Addr, ReadTimeout: harness.WireTimeout}
	var mu sync.Mutex
	ran := map[string]int{}
	handler := asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		mu.Lock()
		defer mu.Unlock()
		ran[task.Type()]++
		if task.Type() == "again" && ran["again"] < 3 || task.Type() == "never" {
			return errors.New("not yet")
		}
		return nil
	})
	worker := asynq.NewServer(redisOpt, asynq.Config{
		Concurrency: 4, Queues: map[string]int{"default": 1, "urgent": 5}, LogLevel: asynq.FatalLevel,
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return 10 * time.Millisecond },
		DelayedTaskCheckInterval: 20 * time.Millisecond, TaskCheckInterval: 10 * time.Millisecond,
		GroupGracePeriod: time.Second, GroupMaxSize: 3,
		GroupAggregator: asynq.GroupAggregatorFunc(func(group string, tasks []*asynq.Task) *asynq.Task {
			return asynq.NewTask(fmt.Sprint(group, len(tasks)), nil)
		}),
	})
	client := asynq.NewClient(redisOpt)
	defer client.Close()
	add := func(name string, opts ...asynq.Option) {
		t.Helper()
		if _, err := client.Enqueue(asynq.NewTask(name, []byte("{}")), opts...); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	add("now")
	add("urgent", asynq.Queue("urgent"))
	add("later", asynq.ProcessIn(200*time.Millisecond))
	add("again", asynq.MaxRetry(5))
	add("never", asynq.MaxRetry(1))
	add("once", asynq.Unique(time.Minute), asynq.Retention(time.Minute))
	if _, err := client.Enqueue(asynq.NewTask("once", []byte("{}")), asynq.TaskID("x"), asynq.ProcessIn(time.Hour)); err != nil {
		t.Error(err)
	}
	if _, err := client.Enqueue(asynq.NewTask("once", []byte("{}")), asynq.TaskID("x")); !errors.Is(err, asynq.ErrTaskIDConflict) {
		t.Errorf("a second task with the same id: %v", err)
	}
	for range 3 {
		add("part", asynq.Group("sum"))
	}
	if err := worker.Start(handler); err != nil { // only now, or it could find a part of the group
		t.Fatal(err)
	}
	defer worker.Shutdown()

	want := map[string]int{"now": 1, "urgent": 1, "later": 1, "again": 3, "never": 2, "once": 1, "sum3": 1}
	inspector := asynq.NewInspector(redisOpt)
	defer inspector.Close()
	harness.WaitFor(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		for name, times := range want {
			if ran[name] != times {
				return false
			}
		}
		return true
	}, "some tasks did not run")
	harness.WaitFor(t, func() bool {
		info, err := inspector.GetQueueInfo("default")
		return err == nil && info.Archived == 1 && info.Scheduled == 1 && info.Completed == 1 && info.Active == 0
	}, "the queue does not say what has become of the tasks")
	if n, err := inspector.RunAllArchivedTasks("default"); err != nil || n != 1 {
		t.Errorf("run archived tasks: %d, %v", n, err)
	}
}

// TestRedsync takes turns with a lock.
func TestRedsync(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout})
	defer c.Close()
	locks := redsync.New(goredis.NewPool(c))
	var order []int // guarded by the lock
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			m := locks.NewMutex("lock", redsync.WithExpiry(time.Hour), redsync.WithTries(math.MaxInt), redsync.WithRetryDelay(5*time.Millisecond))
			if err := m.Lock(); err != nil {
				t.Errorf("lock: %v", err)
				return
			}
			order = append(order, i)
			if ok, err := m.Extend(); !ok || err != nil {
				t.Errorf("extend: %v, %v", ok, err)
			}
			if ok, err := m.Unlock(); !ok || err != nil {
				t.Errorf("unlock: %v, %v", ok, err)
			}
		})
	}
	all.Wait()
	slices.Sort(order)
	if !slices.Equal(order, []int{0, 1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("had the lock: %v", order)
	}
}

// TestRedisRate limits requests.
func TestRedisRate(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout})
	defer c.Close()
	limiter, ctx := redis_rate.NewLimiter(c), context.Background()
	for i, want := range []int{1, 1, 1, 0, 0} {
		r, err := limiter.Allow(ctx, "user", redis_rate.PerHour(3))
		if err != nil || r.Allowed != want {
			t.Errorf("request %d: %+v, %v", i, r, err)
		}
	}
	if r, err := limiter.AllowAtMost(ctx, "other", redis_rate.PerHour(3), 10); err != nil || r.Allowed != 3 {
		t.Errorf("at most: %+v, %v", r, err)
	}
}

// TestRedisPyLocks uses the locks and the registered scripts of redis-py.
func TestRedisPyLocks(t *testing.T) { runPython(t, "redis", "redis_locks.py") }
