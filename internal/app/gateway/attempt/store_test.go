package attempt

import (
	"context"
	"encoding/json"
	"sync"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// fakeStore has its records in memory, and fails or lags as a test says.
type fakeStore struct {
	operation.Memory

	mu       sync.Mutex
	faults   map[operation.Step]error
	delays   map[operation.Step]time.Duration
	protects bool // as idem-protect does
	grants   int
	lastKey  string
	failure  operation.Failure
}

func newFakeStore() *fakeStore {
	return &fakeStore{faults: map[operation.Step]error{}, delays: map[operation.Step]time.Duration{}}
}

// cut makes calls of these kinds fail, as if the store were unreachable.
func (s *fakeStore) cut(steps ...operation.Step) (mend func()) {
	set := func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, step := range steps {
			s.faults[step] = err
		}
	}
	set(operation.ErrUnreached)
	return func() { set(nil) }
}

func (s *fakeStore) reach(step operation.Step) error {
	s.mu.Lock()
	delay, err := s.delays[step], s.faults[step]
	s.mu.Unlock()
	time.Sleep(delay)
	return err
}

func (s *fakeStore) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	if err := s.reach(operation.Claim); err != nil {
		return operation.Record{}, err
	}
	got, err := s.Memory.Claim(ctx, q, a)
	s.mu.Lock()
	defer s.mu.Unlock()
	if got.Kind == operation.Granted {
		s.grants, s.lastKey = s.grants+1, q.Key
	}
	return got, err
}

func (s *fakeStore) Renew(ctx context.Context, q *operation.Request, own operation.Record, lease time.Duration) error {
	if err := s.reach(operation.Renew); err != nil && lease > 0 {
		return err
	}
	return s.Memory.Renew(ctx, q, own, lease)
}

func (s *fakeStore) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	if err := s.reach(operation.Complete); err != nil {
		return err
	}
	return s.Memory.Complete(ctx, q, own, result)
}

func (s *fakeStore) Release(ctx context.Context, q *operation.Request, own operation.Record) error {
	if s.protects {
		return operation.ErrProtected
	}
	if err := s.reach(operation.Release); err != nil {
		return err
	}
	return s.Memory.Release(ctx, q, own)
}

func (s *fakeStore) SetNote(_ context.Context, _ string, text []byte, _ time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = json.Unmarshal(text, &s.failure)
}

// loseRecord deletes the record that was granted last.
func (s *fakeStore) loseRecord() {
	s.mu.Lock()
	q := &operation.Request{Key: s.lastKey, Mode: operation.Strict} // this mode leaves nothing after a release
	s.mu.Unlock()
	seen, _ := s.Look(context.Background(), q, operation.Attempt{})
	_ = s.Memory.Release(context.Background(), q, seen)
}

func (s *fakeStore) granted() int {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.grants
}

// whyUnknown returns what the operator has been told.
func (s *fakeStore) whyUnknown() (operation.FailureKind, string) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure.Kind, s.failure.Detail
}
