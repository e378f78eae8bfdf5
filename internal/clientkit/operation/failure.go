package operation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

// FailureKind says why an attempt has left its outcome unknown. The values are those of docs/internals/protocol.md.
type FailureKind string

const (
	FailedWithError  FailureKind = "error"       // the work has failed or panicked
	FailedAsDeclared FailureKind = "declared"    // the work has said that it cannot tell
	FailedWithStatus FailureKind = "status"      // the response does not tell
	FailedByTimeout  FailureKind = "timeout"     // the gateway has stopped waiting for the service
	FailedConnection FailureKind = "connection"  // the gateway's connection to the service broke
	FailedByShutdown FailureKind = "shutdown"    // the gateway was stopped first
	FailedAfterHold  FailureKind = "held-body"   // the service has sent an error after the gateway had held the body back
	FailedBySilence  FailureKind = "stream-idle" // the service has fallen silent in the middle of a stream
	FailedWithoutEnd FailureKind = "stream-end"  // the service has ended a stream before its last line
)

// Failure is what an attempt tells the operator about its unknown outcome. A store has it as JSON at FailureKey.
type Failure struct {
	AtMilli int64       `json:"at_ms"`
	Fence   int64       `json:"fence,omitempty"`
	Kind    FailureKind `json:"kind"`
	Detail  string      `json:"detail"` // a status, or the type of an error. An error's text could have personal data
	Host    string      `json:"host"`   // on which the attempt ran
}

// FailureKey returns where the Failure of the record with this key is.
func FailureKey(key string) string { return key + "\xfffailure" }

// NoteKeys returns the keys of all notes for the operator about the record with this key.
func NoteKeys(key string) []string { return []string{NoteKey(key), FailureKey(key)} }

// ErrorType names the type of an error. It looks through the wrappers of fmt.Errorf, which would tell nothing.
func ErrorType(err error) string {
	name := fmt.Sprintf("%T", err)
	if name == "*fmt.wrapError" {
		return ErrorType(errors.Unwrap(err))
	}
	return name
}

// Explain says why the outcome is unknown, in case the work ends as Aborted. Call it before End.
func (o *Operation) Explain(kind FailureKind, detail string) {
	o.failure = &Failure{Kind: kind, Detail: detail}
}

// noteFailure stores the explanation. It is only a hint, so the caller does not wait, and an error is ignored.
func (o *Operation) noteFailure(q *Request) {
	if o.runner.hold() == nil {
		return
	}
	note := Failure{Kind: FailedWithError}
	if o.failure != nil {
		note = *o.failure
	}
	note.AtMilli, note.Fence = time.Now().UnixMilli(), o.record.Fence
	o.runner.countNotes(1)
	go func() {
		defer o.runner.goroutines.Done()
		defer o.runner.countNotes(-1)
		defer func() { _ = recover() }() // no caller could recover the panic of a hook in the user's client
		ctx, cancel := context.WithTimeout(o.values, q.Timeout)
		defer cancel()
		note.Host, _ = os.Hostname()
		text, _ := json.Marshal(note) // it has only numbers and text
		q.Store.SetNote(ctx, FailureKey(q.Key), text, q.ClaimRetention())
	}()
}
