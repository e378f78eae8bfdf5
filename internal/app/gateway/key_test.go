package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	byUser = "scope: 'header:User'"
	asAnn  = "User: ann"
	asJSON = "Content-Type: application/json"
)

// repeater answers with the URL and the body that it has got.
func repeater(t *testing.T) *service {
	return newService(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s", r.RequestURI, body)
	})
}

func TestARetryWithItsKeyInTheBodyAndANewTimestampRunsOnce(t *testing.T) {
	t.Parallel()
	s := repeater(t)
	g := start(t, s, oneRoute(byUser+", key-from: 'body:id', compare-except: ['body:at', 'query:t']"))
	const first = `{"id":"k","cents":1,"at":1}`
	g.do("POST /?a=1&t=1", first, asAnn, asJSON).is(t, 200, "/?a=1&t=1 "+first)
	g.do("POST /?t=2&a=1", `{"at":2, "cents":1, "id":"k"}`, asAnn, asJSON, "Idempotency-Key: other").is(t, 200, first)
	g.do("POST /?a=1", `{"id":"k","cents":1}`, asAnn, asJSON).is(t, 200, first)
	g.do("POST /?a=1", `{"id":"k","cents":2}`, asAnn, asJSON).is(t, 422, `"id was used for another request`)
	g.do("POST /?a=2", first, asAnn, asJSON).is(t, 422, "")
	g.do("POST /other?a=1", first, asAnn, asJSON).is(t, 422, "")
	g.do("POST /", `{}`, asAnn, "Idempotency-Key: k").is(t, 400, "missing-key").is(t, 400, "the field body:id is missing")
	g.do("POST /", `{"id":1,"id":2}`, asAnn).is(t, 400, "malformed-key")
	require.EqualValues(t, 1, s.runs.Load())
	g.do("POST /bob", first, "User: bob", asJSON).is(t, 200, "/bob")
}

func TestOnlyARequestWithoutItsOptionalKeyPasses(t *testing.T) {
	t.Parallel()
	s := repeater(t)
	const optional = byUser + ", optional: true, "
	g := start(t, s, fileOf(optional+"key-from: 'body:id'", optional+"path: /q, key-from: 'query:id', max-body: 4"))
	long := `{"note":"` + strings.Repeat("a", 300<<10) + `"`
	for range 2 {
		g.do("POST /", long+"}").is(t, 200, long)
		g.do("POST /", "").is(t, 200, "")
		g.do("POST /q", "streamed").is(t, 200, "streamed")

		g.do("POST /", long+`,"id":1}`, asAnn).is(t, 200, long)
		g.do("POST /q?id=2", "", asAnn).is(t, 200, "")

		g.do("POST /", long+`,"id":1}`).is(t, 403, "unknown-caller")
		g.do("POST /", `{"ID":1}`, asAnn).is(t, 400, "ambiguous")
		g.do("POST /", "\x1f\x8b", asAnn, "Content-Encoding: gzip").is(t, 400, "compressed")
		g.do("POST /q?id=1&id=2", "", asAnn).is(t, 400, "repeated")
		g.useHTTP2()
	}
	require.EqualValues(t, 2*3+2, s.runs.Load())
	until(t, func() bool { return g.operations.taken.Load() == 0 && g.buffers.UsedBytes() == 0 })
}

func TestNewFieldsNeedAConfirmationAndChangeNoOtherRecord(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute(shared))
	send := func() answer { return g.do("POST /?b=%2f&a", `{"id":"k", "n":1e400}`, asJSON, "Idempotency-Key: k") }
	send().is(t, 201, "run 1")
	next := oneRoute(shared + ", key-from: 'body:id', compare-except: ['body:at', 'form:at', 'query:at']")
	g.reload(s, next)
	g.reload(s, g.logged(`Refused to reload.*(confirm-change: \[.*\])`)+"\n"+next)
	g.logged("msg=Reloaded")
	send().is(t, 201, "run 1")
}
