package ops

import (
	"encoding/json"
	"strings"
	"time"
)

// Verdict is what a reconciler has said about an attempt.
type Verdict string

const (
	SaidDone        Verdict = "done"
	SaidNothingDone Verdict = "nothing-done"
	SaidUnsure      Verdict = "unsure"
)

var verdicts = map[Verdict]string{
	SaidDone:        "it happened",
	SaidNothingDone: "it did not happen",
	SaidUnsure:      "it does not know",
}

// Meaning explains the verdict to a person.
func (v Verdict) Meaning() string { return verdicts[v] }

// Reconciliation is the last answer of the reconciler about the current attempt of an operation.
type Reconciliation struct {
	AtMilli int64   `json:"at_ms"`
	Said    Verdict `json:"said"`
	Detail  string  `json:"detail"` // text of strangers
}

// At returns when the reconciler answered, by the clock of the instance that asked.
func (r Reconciliation) At() time.Time { return time.UnixMilli(r.AtMilli) }

const maxDetailBytes = 500

// NoteReconciliation takes the value under operation.NoteKey. It is only a hint, so anything that is not a note about
// this attempt is ignored.
func (o *Operation) NoteReconciliation(value string) {
	var note struct {
		Reconciliation
		Fence json.Number `json:"fence"`
	}
	if json.Unmarshal([]byte(value), &note) != nil || note.Said.Meaning() == "" {
		return
	}
	if fence, err := note.Fence.Int64(); err != nil || fence != o.Fence {
		return
	}
	if len(note.Detail) > maxDetailBytes {
		note.Detail = strings.ToValidUTF8(note.Detail[:maxDetailBytes], "") + "…"
	}
	o.Reconciler = &note.Reconciliation
}
