package ops

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

var failures = map[operation.FailureKind]string{
	operation.FailedWithError:  "the code failed",
	operation.FailedAsDeclared: "the service declared the outcome unknown",
	operation.FailedWithStatus: "the response did not show whether the request took effect",
	operation.FailedByTimeout:  "the service did not answer within max-wait",
	operation.FailedConnection: "the connection to the service broke before a complete response",
	operation.FailedByShutdown: "the gateway shut down before the service answered",
	operation.FailedAfterHold:  "the lease ended, so the gateway held the request's body back, and the service answered with an error",
	operation.FailedBySilence:  "the service began a stream, and then sent nothing for stream-idle",
	operation.FailedWithoutEnd: "the service ended its stream, but no line matched stream-end or stream-format",
}

// NoteFailure takes the value under operation.FailureKey. It ignores anything but a note about this unknown attempt.
func (o *Operation) NoteFailure(value string) {
	var note operation.Failure
	if o.State == Unknown && json.Unmarshal([]byte(value), &note) == nil && note.Kind != "" && note.Fence == o.Fence {
		note.Fence = 0 // the operation's JSON has it already, in a form that JavaScript can read
		o.Failure = &note
	}
}

// WhyUnknown explains an unknown outcome to a person. It returns "" in other states.
func (o Operation) WhyUnknown() string {
	switch {
	case o.State != Unknown:
		return ""
	case o.Failure == nil:
		return "not reported. The process may have died or lost the store, or it could not write a note"
	}
	why := cmp.Or(failures[o.Failure.Kind], string(o.Failure.Kind)) // a later release may know more kinds
	if o.Failure.Detail != "" {
		why += " (" + o.Failure.Detail + ")"
	}
	return fmt.Sprintf("%.*s", maxDetailBytes, why)
}
