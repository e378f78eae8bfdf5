// Package failure has the one rule by which the adapters report a handler's error to httpidem (E1).
package failure

import (
	"context"
	"errors"
	"net/http"

	"github.com/hapaxkv/hapax/httpidem"
)

// Report is called after the framework's error handler. succeeded says that the handler had already answered with a
// status below 400. ownAnswer says that err is an HTTP error of the framework, and that the client gets its status.
func Report(ctx context.Context, err error, succeeded, ownAnswer bool) {
	switch {
	case errors.Is(err, http.ErrBodyNotAllowed): // the status is whole without its body
	case succeeded: // something has failed after the response, such as the commit of a transaction
		httpidem.OutcomeUnknown(ctx)
	case !ownAnswer:
		httpidem.Failed(ctx)
	}
}
