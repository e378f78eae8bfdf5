package intakelog

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
)

// Writer collects what one gateway has to add to the log of one route. Only Flush uses the store.
type Writer struct {
	values store.Values
	route  string

	mu       sync.Mutex
	pending  Log
	dirty    bool
	settings []string        // of the running configuration
	found    map[string]bool // those of them that have found a value
}

// NewWriter does not use the network.
func NewWriter(values store.Values, route string) *Writer {
	return &Writer{values: values, route: route, found: map[string]bool{}}
}

// SetSettings names the settings that look into events. The next Flush removes all others from the log.
func (w *Writer) SetSettings(settings ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settings, w.dirty = settings, true
}

// Refuse counts a refused request.
func (w *Writer) Refuse(status int, code, reason, path string) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending.add(Log{Refused: 1, Refusals: []Refusal{{status, code, reason, 1, now, now, path}}})
	w.dirty = true
}

// Looked notes whether a setting has found a value in an event.
func (w *Writer) Looked(setting string, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.found[setting] {
		return
	}
	lookup := Lookup{Found: found}
	if !found {
		lookup.Missed = 1
	}
	w.pending.add(Log{Settings: map[string]Lookup{setting: lookup}})
	w.found[setting], w.dirty = found, true
}

// Flush adds what has happened since its last success to the store, and returns the whole log. It returns nil, and leaves
// the store alone, if nothing has happened.
func (w *Writer) Flush(ctx context.Context) (*Log, error) {
	w.mu.Lock()
	pending, dirty, settings := w.pending, w.dirty, w.settings
	w.pending, w.dirty = Log{}, false
	w.mu.Unlock()
	if !dirty {
		return nil, nil
	}
	whole, err := w.write(ctx, pending, settings)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		pending.add(w.pending)
		w.pending, w.dirty = pending, true
		return nil, err
	}
	for setting, lookup := range whole.Settings {
		w.found[setting] = w.found[setting] || lookup.Found
	}
	maps.DeleteFunc(w.found, func(setting string, _ bool) bool { return !slices.Contains(settings, setting) })
	return &whole, nil
}

func (w *Writer) write(ctx context.Context, pending Log, settings []string) (Log, error) {
	for {
		before, err := w.values.Get(ctx, keyOf(w.route))
		if err != nil {
			return Log{}, err
		}
		whole := decode(before)
		whole.add(pending)
		maps.DeleteFunc(whole.Settings, func(setting string, _ Lookup) bool { return !slices.Contains(settings, setting) })
		after, err := json.Marshal(whole)
		if err != nil || bytes.Equal(after, before) || before == nil && string(after) == "{}" {
			return whole, err
		}
		if swapped, err := w.values.Swap(ctx, keyOf(w.route), before, after); swapped || err != nil {
			return whole, err
		}
	}
}
