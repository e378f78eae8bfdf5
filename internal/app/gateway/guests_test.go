package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// existingShop answers /me with the request's header Me, and the status in Me-Status. Each other request is a payment.
type existingShop struct {
	*service
	questions, payments atomic.Int64
	question            atomic.Pointer[http.Request]
	questionBody        atomic.Pointer[string]
}

func newExistingShop(t *testing.T) *existingShop {
	s := &existingShop{}
	s.service = newService(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path != "/me" {
			fmt.Fprintf(w, "payment %d of %d bytes", s.payments.Add(1), len(body))
			return
		}
		s.questions.Add(1)
		s.question.Store(r.Clone(r.Context()))
		s.questionBody.Store(new(string(body)))
		if status, err := strconv.Atoi(r.Header.Get("Me-Status")); err == nil {
			w.WriteHeader(status)
		}
		fmt.Fprint(w, r.Header.Get("Me"))
	})
	return s
}

const (
	byField = "scope: 'auth:/me', auth-field: data.user.id"
	meAnn   = `Me: {"data":{"user":{"id":"ann"}}}`
	meGuest = `Me: {"data":{"user":null}}`
)

func TestAFieldOfTheAnswerNamesTheCaller(t *testing.T) {
	t.Parallel()
	s := newExistingShop(t)
	g := start(t, s.service, oneRoute(byField))
	g.pay("k", meAnn, "Accept: text/html", "Accept-Encoding: br").is(t, 200, "payment 1")
	asked := s.question.Load()
	require.Equal(t, []string{"GET", "application/json", "identity"}, []string{asked.Method, asked.Header.Get("Accept"), asked.Header.Get("Accept-Encoding")})
	g.pay("k", `Me: {"data":{"user":{"id":"ann"}},"token":"new","errors":[]}`).is(t, 200, "payment 1")
	g.pay("k", `Me: {"data":{"user":{"id":9007199254740992}}}`).is(t, 200, "payment 2")
	g.pay("k", `Me: {"data":{"user":{"id":9007199254740993}}}`).is(t, 200, "payment 3")
	g.pay("k", meGuest).is(t, 403, "#unknown-caller")
	g.pay("k", `Me: {"data":{"user":{"id":"undefined"}}}`).is(t, 403, "#unknown-caller")
	g.pay("k", meAnn, "Me-Status: 401").is(t, 401, "#invalid-credentials")
	require.EqualValues(t, 3, s.payments.Load())
}

func TestNamesThatAreNotUTF8ShareNoReceipt(t *testing.T) {
	t.Parallel()
	s := newExistingShop(t)
	g := start(t, s.service, oneRoute(byField))
	as := func(name string) string { return `Me: {"data":{"user":{"id":"` + name + `"}}}` }
	for _, name := range []string{"m\xfcller", "m\xf6ller", `m\ufffdller`, `m\ud800ller`} {
		g.pay("k", as(name)).is(t, 503, "#auth-unavailable")
	}
	g.logged("not UTF-8")
	g.pay("k", as("müller")).is(t, 200, "payment 1")
	g.pay("k", as(`m\u00f6ller`)).is(t, 200, "payment 2")
}

func TestAQuestionWithABodyIsNoOperation(t *testing.T) {
	t.Parallel()
	s := newExistingShop(t)
	g := start(t, s.service, oneRoute(byField+`, key-header: Request-Id, auth-body: '{"query": "{user{id}}"}'`))
	g.pay("k", meAnn, "Request-Id: r", "Next-Action: 7f", "Content-Type: text/plain", "Cookie: session").is(t, 200, "payment 1 of 8 bytes")
	asked := s.question.Load()
	require.Equal(t, []string{"POST", "application/json", "session", `{"query": "{user{id}}"}`},
		[]string{asked.Method, asked.Header.Get("Content-Type"), asked.Header.Get("Cookie"), *s.questionBody.Load()})
	for _, name := range []string{"Idempotency-Key", "Request-Id", "Next-Action"} {
		require.NotContains(t, asked.Header, name)
	}
}

func TestOnlyGuestsPass(t *testing.T) {
	t.Parallel()
	s := newExistingShop(t)
	g := start(t, s.service, withAdmin+oneRoute(byField+", guests: pass, max-body: 10, status-path: /operations"))
	guests := []string{meGuest, `Me: {"data":null}`, `Me: {"data":{"user":{"id":null}}}`, "Me: null", "Me: {}", "Me: { }", "Me-Status: 401", "Me-Status: 403"}
	for i, guest := range guests {
		g.pay("k", guest).is(t, 200, fmt.Sprint("payment ", i+1, " of 8 bytes"))
	}
	for _, unclear := range []string{
		"Me: ", "Me: <html>", `Me: {"user":{"id":"ann"}}`, "Me: []", "Me-Status: 500", "Me-Status: 302", `Me: {"data":{}}`, `Me: {"data":{"user":{"id":""}}}`,
		`Me: {"data":{"user":{"id":false}}}`, `Me: {"data":{"user":{"id":{}}}}`, `Me: {"data":{"user":{"id":"a","id":"b"}}}`,
		`Me: {"data":{"user":null},"errors":[{"message":"no database"}]}`, `Me: {"data":{"user":{"id":"ann"}},"errors":[{}]}`,
	} {
		require.NoError(t, g.pay("k", unclear).check(503, "#auth-unavailable"), unclear)
	}
	g.do("GET /operations/k", "", meGuest).is(t, 403, "#unknown-caller")
	require.EqualValues(t, len(guests), s.payments.Load())
	require.Contains(t, g.scrape(), fmt.Sprintf(`unprotected_requests_total{reason="guest",route="/"} %d`, len(guests)))

	upload := strings.Repeat("x", 100_000)
	g.do("POST /", upload, meAnn, "Idempotency-Key: k").is(t, 413, "")
	g.do("POST /", upload, meGuest).is(t, 200, "of 100000 bytes")
	g.useHTTP2()
	g.do("POST /", upload, meGuest).is(t, 200, "of 100000 bytes")
}

func TestAGuestWithAnOptionalKeyPassesWithItsBody(t *testing.T) {
	t.Parallel()
	g := start(t, newExistingShop(t).service, oneRoute(byField+", guests: pass, optional: true, key-from: 'body:id'"))
	g.do("POST /", `{"id":1}`, meGuest).is(t, 200, "payment 1 of 8 bytes")
	g.do("POST /", `{"id":1}`, meGuest).is(t, 200, "payment 2 of 8 bytes")
}

func TestAMissingTokenIsNoCaller(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute("scope: authorization"))
	for _, value := range []string{"Bearer null", "bearer  undefined", "Bearer", "Bearer ", "Token None", "null", "Token", "JWT", "Bearer [object Object]"} {
		require.NoError(t, g.pay("k", "Authorization: "+value).check(401, "#invalid-credentials"), value)
	}
	g.logged("all guests would be one caller")
	g.pay("k", "Authorization: Bearer nullable").is(t, 201, "run 1")

	g = start(t, s, oneRoute("scope: authorization, verbatim-scope: true"))
	g.pay("k", "Authorization: Bearer None").is(t, 201, "run 2")
}
