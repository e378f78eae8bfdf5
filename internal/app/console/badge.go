package console

import (
	"fmt"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// badge is how a page shows the state of an operation.
type badge struct {
	Tone    tone
	Text    string
	Caution string // what a person could otherwise get wrong about the response
}

// badgeOf shows a finished operation with its status, because a stored error is done too. It never says that the
// operation has failed: only the service knows that, and support would ask the customer for a second payment.
func badgeOf(o ops.Operation) badge {
	b, response := badge{Tone: neutral, Text: o.State.String()}, o.Response()
	if o.State == ops.Unknown || o.State == ops.Lapsed {
		b.Tone = warn
	}
	if o.State != ops.Done || response == nil || response.Status == 0 {
		return b
	}
	b.Text = fmt.Sprint(b.Text, " · ", response.Status)
	switch {
	case response.Status >= 500:
		b.Tone, b.Caution = warn, "The response is an error, but the request may have taken effect."
	case response.Status >= 400:
		b.Tone, b.Caution = warn, "The response is an error. Read it before you answer the customer."
	case o.IsGRPC():
		b.Caution = "gRPC sends its errors with the status 200 too."
	case response.Status < 300: // a redirect may lead to either outcome
		b.Tone = good
	}
	return b
}
