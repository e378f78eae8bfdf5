package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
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

// cancel sends the form behind the button Cancel, as the script does.
func (v visit) cancel(page string) string {
	v.t.Helper()
	require.NotContains(v.t, page, v.guard.token)
	found := regexp.MustCompile(`(?s)action="([^"]+)" id="cancel"(.*?)</form>`).FindStringSubmatch(page)
	require.NotNil(v.t, found, page)
	form := url.Values{}
	for _, field := range regexp.MustCompile(`name="([^"]+)"(?: value="([^"]*)")?`).FindAllStringSubmatch(found[2], -1) {
		form.Add(field[1], html.UnescapeString(field[2]))
	}
	form.Set("token", v.guard.token)
	return v.send(found[1], form).Body.String()
}

func TestCancelKeepsWhatWasTyped(t *testing.T) {
	v := newVisit(t, Options{})
	form := v.stuckRequest()
	form.Set("body", "paid\r\n<in full>")
	form.Set("route", "/pay")
	form.Set("state", "unknown")
	for _, path := range []string{"/operations/confirm", "/operations/many/confirm"} {
		page := v.cancel(v.send(path, form).Body.String())
		for _, want := range []string{"paid\r\n&lt;in full&gt;</textarea>", `value="201"`, `value="happened" required checked`} {
			require.Contains(t, page, want, path)
		}
		require.NotContains(t, page, "Nothing was changed")
	}
	require.Equal(t, ops.Unknown, v.look(form.Get("key")).State)

	storetest.Open(t, v.inboxes).Put("a")
	page := v.send("/inbox/confirm", url.Values{"token": {v.guard.token}, "do": {"drop"}, "state": {"waiting"}}).Body.String()
	require.Contains(t, page, `href="/inbox?state=waiting">Cancel`)
}

func TestAReloadShowsTheSameOutcome(t *testing.T) {
	v := newVisit(t, Options{})
	one := v.stuckRequest()
	v.unknown("a", "POST /refund a")
	storetest.Open(t, v.inboxes).Put("a")
	plan := func(path string, form url.Values) url.Values {
		form.Set("token", v.guard.token)
		return v.confirmation(v.send(path, form).Body.String())
	}
	for want, change := range map[string]struct {
		path string
		form url.Values
	}{
		"Resolved: the operation is done.": {"/operations/resolve", one},
		"Resolved 1 of 1":                  {"/operations/many/resolve", plan("/operations/many/confirm", url.Values{"route": {"/refund"}, "state": {"unknown"}, "outcome": {"did-not-happen"}})},
		"Dropped 1 of 1":                   {"/inbox/change", plan("/inbox/confirm", url.Values{"do": {"drop"}, "state": {"waiting"}})},
	} {
		w := v.sendOnce(change.path, change.form)
		require.Equal(t, http.StatusSeeOther, w.Code, change.path)
		for range 2 {
			require.Contains(t, v.send(w.Header().Get("Location"), nil).Body.String(), want)
		}
	}
	require.NotContains(t, v.send("/outcome?id=old", nil).Body.String(), "Nothing was changed")
}
