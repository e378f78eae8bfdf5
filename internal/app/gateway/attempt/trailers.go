package attempt

import (
	"errors"
	"net/http"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// storedTrailer begins the name of a header that stands for a trailer. The format of a stored response is
// frozen and has no trailers, but every release reads such a header.
const storedTrailer = "Hapax-Trailer-"

// errOutcomeInTrailer is for the log. A trailer cannot count, because a long response is settled before its end has arrived.
var errOutcomeInTrailer = errors.New(OutcomeHeader + " in a trailer has no effect. Let the service send it as a header")

// FoldTrailers turns the trailers of a whole response into headers, so that they are stored.
func FoldTrailers(res *http.Response) {
	for name, values := range res.Trailer {
		if len(values) > 0 && name != OutcomeHeader && !stored.NeverReplayed(name) {
			res.Header[storedTrailer+name] = values
		}
	}
	res.Trailer = nil
}

// FoldedTrailer returns the value of a trailer after FoldTrailers, or "".
func FoldedTrailer(h http.Header, name string) string { return h.Get(storedTrailer + name) }

// UnfoldTrailers undoes FoldTrailers in the header of a response that is about to be sent.
func UnfoldTrailers(h http.Header) {
	for folded, values := range h {
		if name, ok := strings.CutPrefix(folded, storedTrailer); ok {
			h[http.TrailerPrefix+name] = values
			delete(h, folded)
			delete(h, "Content-Length") // HTTP/1.1 has trailers only after chunks
		}
	}
}
