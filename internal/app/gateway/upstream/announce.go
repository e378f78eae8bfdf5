package upstream

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
)

// An announcement does for Node what the receipt does for others, but leaves no header in the request.
//
// A Node that is stopping closes its idle connections, also if a request is waiting unread in one. With 8 busy clients that
// blocked 44 payments in 20 restarts. So a probe goes first, with the first letter of the request behind it (RFC 9112, section
// 9.3.2). When Node answers the probe, it has read that letter, and no longer takes the connection for idle. Until then the
// gateway withholds the rest. No server can run a single letter, so this proof assumes nothing.

// canAnnounce leaves out the methods that net/http must see whole, such as HEAD.
func canAnnounce(method string) bool {
	return method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch || method == http.MethodDelete
}

// announce returns what is left to send of r, and reserves c again. It waits as long as r may, because Node may be busy.
func announce(c *connection, r *http.Request) (rest *http.Request, err error) {
	question := expectationProbe.request(r)
	// net/http sends such a body without a length, so the server takes it for the next request.
	question.Body, question.ContentLength, question.TransferEncoding = io.NopCloser(strings.NewReader(r.Method[:1])), -1, []string{"identity"}
	res, err := c.RoundTrip(question.WithContext(untraced{r.Context()}))
	if err != nil {
		return nil, fmt.Errorf("no answer to the probe: %w", err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusExpectationFailed {
		return nil, fmt.Errorf("the probe got %d, so the server is no longer Node", res.StatusCode)
	}
	_, _ = io.CopyN(io.Discard, res.Body, maxProbeBytes) // after an error, Reserve fails
	rest = r.WithContext(r.Context())
	rest.Method = r.Method[1:]
	if r.ContentLength == 0 && r.Method != http.MethodDelete { // net/http adds it only for the methods that it knows
		rest.Header = maps.Clone(r.Header)
		rest.Header["content-length"] = []string{"0"}
	}
	return rest, c.Reserve()
}
