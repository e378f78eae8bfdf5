package console

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// stuckRequest returns the form that says that a stuck HTTP request has happened.
func (v visit) stuckRequest() url.Values {
	key := ops.Request{IdempotencyKey: "k"}.Key()
	v.unknown(key, "POST /pay k")
	return url.Values{"token": {v.guard.token}, "key": {key}, "version": {v.look(key).Version}, "outcome": {"happened"}, "status": {"201"}}
}

func TestABodyThatIsAlmostJSONGetsAWarning(t *testing.T) {
	v := newVisit(t, Options{})
	form := v.stuckRequest()
	form.Set("route", "/pay")
	form.Set("state", "unknown")
	for _, c := range []struct {
		headers, body string
		warns         bool
	}{
		{"", `{"id":"pay_9",}`, true}, {"", "\r\n [1, 2", true}, {"", `'{"id":9}'`, true}, {"", "{“id”: 9}", true},
		{"", `{"id":"pay_9"}`, false}, {"", "paid", false}, {"", "", false},
		{"Content-Type: application/x-ndjson", "{}\n{}", false}, {"Content-Type: text/plain", "{}", false},
	} {
		form.Set("headers", c.headers)
		form.Set("body", c.body)
		for _, path := range []string{"/operations/confirm", "/operations/many/confirm"} {
			page := v.send(path, form).Body.String()
			require.Contains(t, page, "This is final.")
			require.Equal(t, c.warns, strings.Contains(page, "is NOT JSON"), "%s %q", path, c.body)
		}
	}
}
