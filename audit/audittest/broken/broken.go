// Package broken has a sink for each check of package audittest that breaks the rule of this check
// and keeps all others. They show that the checks find what they are for. Use them only in tests.
package broken

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/audit/audittest"
)

// Case is a broken sink.
type Case struct {
	Check   string // the one check that finds it
	Mistake string // what the sink does wrong
	Harness audittest.Harness
}

// Cases returns one broken sink for each check, in the order of the checks.
func Cases() []Case {
	cases := make([]Case, len(faults))
	for i, f := range faults {
		cases[i] = Case{Check: f.fails, Mistake: f.what, Harness: f.harness()}
	}
	return cases
}

// Whole returns a harness for the same sink without a mistake. It passes every check.
func Whole() audittest.Harness { return fault{}.harness() }

// sink is a correct sink. A fault changes what it does when it is opened, or how it stores a
// record.
type sink struct {
	fault      fault
	durability audit.Durability
	down       bool // its storage cannot be reached

	mu      sync.Mutex
	ids     map[string]bool
	records []*audit.Record
}

func (s *sink) Durability() audit.Durability { return s.durability }

func (s *sink) Record(ctx context.Context, r *audit.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fault.record != nil {
		return s.fault.record(ctx, s, r)
	}
	return s.right(ctx, r)
}

// right stores a record as a correct sink does.
func (s *sink) right(ctx context.Context, r *audit.Record) error {
	return s.store(ctx, r.ID, r.Clone())
}

// store stores r itself, without a copy, unless there is already a record with this id.
func (s *sink) store(ctx context.Context, id string, r *audit.Record) error {
	if s.down {
		return errors.New("the storage can't be reached")
	}
	if err := errors.Join(ctx.Err(), r.Validate()); err != nil {
		return err
	}
	if !s.ids[id] {
		s.ids[id] = true
		s.records = append(s.records, r)
	}
	return nil
}

// letOthersIn lets other goroutines run between two steps that should be one.
func (s *sink) letOthersIn() {
	s.mu.Unlock()
	time.Sleep(100 * time.Microsecond)
	s.mu.Lock()
}

// harness returns a harness for sinks with this fault. The zero fault gives correct sinks.
func (f fault) harness() audittest.Harness {
	newSink := func(down bool) *sink {
		return &sink{fault: f, durability: audit.Durable, down: down, ids: map[string]bool{}}
	}
	return audittest.Harness{
		New: func(context.Context) (audittest.Storage, error) {
			s := newSink(false)
			return audittest.Storage{
				Open: func(context.Context) (audit.Sink, error) {
					s.mu.Lock()
					defer s.mu.Unlock()
					if f.open != nil {
						f.open(s)
					}
					return s, nil
				},
				Read: func(context.Context) (out []audit.Record, _ error) {
					s.mu.Lock()
					defer s.mu.Unlock()
					for _, r := range s.records {
						out = append(out, *r.Clone())
					}
					return out, nil
				},
			}, nil
		},
		Unreachable: func(context.Context) (audit.Sink, error) { return newSink(true), nil },
	}
}

// fault is one way in which a sink can be wrong.
type fault struct {
	fails  string // the one check that finds it
	what   string // what the sink does wrong
	open   func(*sink)
	record func(context.Context, *sink, *audit.Record) error
}

// faults has one fault for each check, in the order of the checks.
var faults = []fault{
	{"durability", "declares nothing", func(s *sink) { s.durability = 0 }, nil},
	{"nothing-lost", "keeps the last 200 records", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		err := s.right(ctx, r)
		s.records = s.records[max(0, len(s.records)-200):]
		return err
	}},
	{"fresh-handle", "empties the storage when it opens it", func(s *sink) { s.records, s.ids = nil, map[string]bool{} }, nil},
	{"retry-once", "compares with the last record only", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		if n := len(s.records); n > 0 && s.records[n-1].ID != r.ID {
			delete(s.ids, r.ID)
		}
		return s.right(ctx, r)
	}},
	{"retry-fresh-handle", "has an index that it doesn't load when it opens", func(s *sink) { clear(s.ids) }, nil},
	{"first-stands", "replaces", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		delete(s.ids, r.ID)
		s.records = slices.DeleteFunc(s.records, func(o *audit.Record) bool { return o.ID == r.ID })
		return s.right(ctx, r)
	}},
	{"legs-apart", "takes the id of the message for that of the record", nil, indexed(func(r *audit.Record) string { return r.MessageID })},
	{"ids-whole", "has an index of the first 64 bytes of an id", nil, indexed(func(r *audit.Record) string { return r.ID[:min(len(r.ID), 64)] })},
	{"bytes-intact", "takes bytes for text", nil, changed(func(r *audit.Record) {
		for i := range r.Signals {
			r.Signals[i].Bytes = bytes.ToValidUTF8(r.Signals[i].Bytes, []byte("?"))
		}
	})},
	{"large-intact", "keeps the first 64 KiB of a signal", nil, changed(func(r *audit.Record) {
		for i, s := range r.Signals {
			r.Signals[i].Bytes = s.Bytes[:min(len(s.Bytes), 64<<10)]
		}
	})},
	{"text-intact", "puts everything on one line", nil, changed(func(r *audit.Record) { r.Detail = strings.ReplaceAll(r.Detail, "\n", " ") })},
	{"fields-intact", "has no column for conversations", nil, changed(func(r *audit.Record) { r.ConversationID = "" })},
	{"time-intact", "keeps whole seconds", nil, changed(func(r *audit.Record) { r.Time = r.Time.Truncate(time.Second) })},
	{"copied", "keeps what it was lent", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		return s.store(ctx, r.ID, r)
	}},
	{"id-required", "takes what nobody can find again", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		if r.ID == "" {
			s.records = append(s.records, r.Clone())
			return nil
		}
		return s.right(ctx, r)
	}},
	{"cancelled", "returns nil when it is not asked any more", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		if ctx.Err() != nil {
			return nil
		}
		return s.right(ctx, r)
	}},
	{"concurrent-writers", "reads, adds and writes back in three steps", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		read := slices.Clone(s.records)
		if s.letOthersIn(); !s.ids[r.ID] {
			s.records = read
		}
		return s.right(ctx, r)
	}},
	{"concurrent-retry", "looks first and inserts later", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		known := s.ids[r.ID]
		s.letOthersIn()
		s.ids[r.ID] = known
		return s.right(ctx, r)
	}},
	{"failure-is-error", "returns nil when it can't store", nil, func(ctx context.Context, s *sink, r *audit.Record) error {
		if s.down {
			return nil
		}
		return s.right(ctx, r)
	}},
}

// indexed stores each record under the id that the function returns.
func indexed(id func(*audit.Record) string) func(context.Context, *sink, *audit.Record) error {
	return func(ctx context.Context, s *sink, r *audit.Record) error {
		return s.store(ctx, id(r), r.Clone())
	}
}

func changed(change func(*audit.Record)) func(context.Context, *sink, *audit.Record) error {
	return func(ctx context.Context, s *sink, r *audit.Record) error {
		r = r.Clone()
		change(r)
		return s.right(ctx, r)
	}
}
