// Package intakelog keeps what happened at the entrance of an inbox, and is in no event: the webhooks that gateways
// have refused, and the settings that found nothing in the events.
//
// Strangers can cause refusals, so the log of a route has a fixed limit, and no request waits for it. It is for people:
// a crash loses its last second, and a lost reply can count a second twice. Paths and reasons may have any characters.
package intakelog

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// Log is that of one route, for all gateways. docs/internals/format/inbox.md describes it.
type Log struct {
	Refused  int               `json:"refused,omitempty"`  // since the inbox exists
	Refusals []Refusal         `json:"refusals,omitempty"` // the last reasons, the newest first
	Settings map[string]Lookup `json:"settings,omitempty"` // by their text, such as order-by: body:customer
}

// Refusal stands for the requests that were refused for one reason.
type Refusal struct {
	Status int       `json:"status"`
	Code   string    `json:"code"` // the name of the gateway's error
	Reason string    `json:"reason"`
	Count  int       `json:"count"`
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"`
	Path   string    `json:"path"` // of the last one
}

// Lookup says whether a setting has ever found a value in an event.
type Lookup struct {
	Found  bool `json:"found,omitempty"`
	Missed int  `json:"missed,omitempty"` // events, until the first one had a value
}

const (
	// The gateway has few codes. With a limit for each, a flood of one kind cannot push out the others.
	maxReasonsPerCode = 4
	maxTextBytes      = 200

	// Kept is how long a reason stays after its last refusal.
	Kept = 7 * 24 * time.Hour
)

func keyOf(route string) string {
	return store.ValuePrefix + "intake:" + digest.Of("hapax-inbox-intake-v1", route)[:32]
}

// Read returns the log of a route.
func Read(ctx context.Context, values store.Values, route string) (Log, error) {
	text, err := values.Get(ctx, keyOf(route))
	return decode(text), err
}

// decode begins anew after a damaged log.
func decode(text []byte) (l Log) {
	if json.Unmarshal(text, &l) != nil {
		return Log{}
	}
	l.Refusals = slices.DeleteFunc(l.Refusals, func(r Refusal) bool { return time.Since(r.Last) > Kept })
	return l
}

// Unmatched returns the settings that have seen events, and have found a value in none.
func (l Log) Unmatched() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.Settings)), func(setting string) bool { return l.Settings[setting].Found })
}

// add adds what happened later.
func (l *Log) add(later Log) {
	l.Refused += later.Refused
	for _, r := range slices.Backward(later.Refusals) {
		l.addReason(r)
	}
	for setting, lookup := range later.Settings {
		if l.Settings == nil {
			l.Settings = map[string]Lookup{}
		}
		if before := l.Settings[setting]; !before.Found {
			l.Settings[setting] = Lookup{lookup.Found, before.Missed + lookup.Missed}
		}
	}
}

func (l *Log) addReason(r Refusal) {
	r.Reason, r.Path = cut(r.Reason), cut(r.Path)
	sameCode := 0
	l.Refusals = slices.DeleteFunc(l.Refusals, func(old Refusal) bool {
		if old.Code != r.Code {
			return false
		} else if old.Reason == r.Reason {
			r.Count, r.First = r.Count+old.Count, old.First
			return true
		}
		sameCode++
		return sameCode >= maxReasonsPerCode
	})
	l.Refusals = slices.Insert(l.Refusals, 0, r)
}

// cut copies, so that the log keeps no request's memory.
func cut(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], ""))
}
