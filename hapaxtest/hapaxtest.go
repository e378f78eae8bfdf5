// Package hapaxtest lets unit tests call [hapax.Client.Run] without a server.
//
//	store := hapaxtest.NewStore(t)
//	shop := NewShop(store.Client())
//
// Run follows the same rules as on a server. The records are in memory, and end with the test. The other
// methods of the Client need a server, and return an error that says so.
package hapaxtest

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Store keeps the records of Run. Its clock moves only with Advance. It is safe for concurrent use.
type Store struct {
	t       testing.TB
	records records
	elapsed atomic.Int64 // a time.Duration
}

// NewStore returns an empty store.
func NewStore(t testing.TB) *Store {
	s, start := &Store{t: t}, time.Now()
	s.records.Now = func() time.Time { return start.Add(time.Duration(s.elapsed.Load())) }
	return s
}

// Client returns a new client of the store, which is closed at the end of the test. Two clients are like two processes.
func (s *Store) Client() *hapax.Client {
	rdb := redis.NewClient(&redis.Options{Addr: "127.0.0.1:0"}) // go-redis would look up the name in its default address
	rdb.AddHook(noServer{})
	c := hapax.New(rdb)
	operation.SetStore(c, &s.records)
	s.t.Cleanup(func() {
		_ = c.Close() // the records end too, so no value is missed
		_ = rdb.Close()
	})
	return c
}

// Advance moves the store's clock, so that leases and retentions end. Work that runs does not renew meanwhile.
func (s *Store) Advance(d time.Duration) {
	if s.t.Helper(); d < 0 {
		s.t.Fatalf("hapaxtest: the clock cannot go back, so Advance needs 0 or more, not %v", d)
	}
	s.elapsed.Add(int64(d))
}

// MakeNextOutcomeUnknown discards the value of the next function that finishes, as if its process had died.
//
// That call gets [hapax.ErrNotRecorded]. A retry gets [hapax.ErrOutcomeUnknown] in hold mode, runs in lease mode, and
// gets [hapax.ErrInProgress] in strict mode. To reach a reconciler, call Advance(time.Minute) first.
func (s *Store) MakeNextOutcomeUnknown() { s.records.discardsNext.Store(true) }

// records copies each value, as a server does, so that no caller can change that of another.
type records struct {
	operation.Memory
	discardsNext atomic.Bool
}

func (r *records) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return copied(r.Memory.Claim(ctx, q, a))
}

func (r *records) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return copied(r.Memory.Look(ctx, q, a))
}

func copied(got operation.Record, err error) (operation.Record, error) {
	got.Result = bytes.Clone(got.Result)
	return got, err
}

func (r *records) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	if !r.discardsNext.Swap(false) {
		return r.Memory.Complete(ctx, q, own, bytes.Clone(result))
	}
	if q.Mode != operation.Strict {
		_ = r.Renew(ctx, q, own, 0) // it fails only if the claim has ended anyway
	}
	return fmt.Errorf("hapaxtest: MakeNextOutcomeUnknown has discarded the value: %w", operation.ErrBroken)
}

// noServer answers every command of a go-redis client with itself as the error, so that a test never connects.
type noServer struct{}

func (noServer) Error() string {
	return "ERR hapaxtest has only the records of Run, and this command needs a server"
}

func (noServer) RedisError() {}

func (noServer) DialHook(next redis.DialHook) redis.DialHook { return next }

func (n noServer) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(context.Context, redis.Cmder) error { return n }
}

func (n noServer) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(_ context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			cmd.SetErr(n)
		}
		return n
	}
}
