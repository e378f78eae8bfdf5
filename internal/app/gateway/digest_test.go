package gateway

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	hapaxstore "github.com/hapaxkv/hapax/internal/app/store/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

const (
	byDigest = perUser + ", key-from: digest, methods: [POST, PATCH], retention: 1h"
	byCookie = "scope: 'cookie:sid', key-from: digest, methods: [POST, PATCH], retention: 1h"
)

func (g *running) operationsOf(caller string) []ops.Operation {
	g.t.Helper()
	found, err := ops.FindCaller(g.t.Context(), hapaxstore.New(g.store).Operations(), ops.Query{Caller: caller}, func(ops.Progress) {})
	require.NoError(g.t, err)
	return found.Operations
}

func TestTheSameRequestOfTheSameCallerIsARetry(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute(byDigest+", compare-headers: Idempotency-Key, compare-except: ['form:csrf', 'query:t']"))
	g.do("POST /say", "text=hi&csrf=1", ann).is(t, 201, "run 1")
	retry := g.do("POST /say?t=2", "text=hi&csrf=2", ann, "User-Agent: other").is(t, 201, "run 1")
	require.Equal(t, "true", retry.header.Get("Idempotency-Replayed"))
	for i, other := range [][]string{
		{"POST /say", "text=hi", bob},
		{"POST /say", "text=ho", ann},
		{"POST /say/more", "text=hi", ann},
		{"POST /say?to=all", "text=hi", ann},
		{"PATCH /say", "text=hi", ann},
		{"POST /say", "text=hi", ann, "Host: other.example"},
		{"POST /say", "text=hi", ann, "Idempotency-Key: 1"},
		{"POST /say", "text=hi", ann, "Idempotency-Key: 2"},
		{"POST /say", "", ann},
	} {
		for range 2 {
			require.Equal(t, fmt.Sprint("run ", i+2), g.do(other[0], other[1], other[2:]...).body, other)
		}
	}
	g.do("PUT /say?=k", "text=hi", ann).is(t, 201, "run 11")
	g.requireNothingMissed()
	require.NotContains(t, g.out.String(), "level=WARN")
	require.Equal(t, "bob POST /say digest", g.operationsOf("bob")[0].Label)
}

func TestADigestIgnoresTheFormOfTheBody(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), oneRoute(byDigest+", compare-except: 'form:csrf'"))
	g.do("POST /", `{"a":1,"b":2}`, ann, asJSON).is(t, 201, "run 1")
	g.do("POST /", `{"b": 2, "a": 1}`, ann, asJSON).is(t, 201, "run 1")
	for _, boundary := range []string{"first", "second", "----=_Part_0_17", "=====42==", "a/b:c?", "d (e)"} {
		const form = "--B\r\nContent-Disposition: form-data; name=\"csrf\"\r\n\r\nof B\r\n" +
			"--B\r\nContent-Disposition: form-data; name=\"text\"\r\n\r\nhi\r\n--B--\r\n"
		g.do("POST /", strings.ReplaceAll(form, "B", boundary), ann, "Content-Type: multipart/form-data; boundary="+boundary).is(t, 201, "run 2")
	}
	for _, timeSec := range []int64{1, 2, 0} {
		g.callGzipped("k", gzipAt(timeSec, "book"), ann).is(t, 201, "run 3")
	}
	g.callGzipped("k", gzipAt(1, "pen"), ann).is(t, 201, "run 4")
	g.do("POST /", `{"id":1234567890123456789,"a":1}`, ann, asJSON).is(t, 201, "run 5")
	g.do("POST /", `{"a":1,"id":1234567890123456789}`, ann, asJSON).is(t, 201, "run 5")
	g.do("POST /", `{"a":1,"id":1234567890123456788}`, ann, asJSON).is(t, 201, "run 6")
}

func TestAMalformedBoundaryHidesNoContent(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), fileOf(byDigest+", path: /say", perUser+", path: /pay"))
	send := func(path, kind, boundary, text string) answer {
		body := "--" + boundary + "\r\nContent-Disposition: form-data; name=\"text\"\r\n\r\n" + text + "\r\n--" + boundary + "--\r\n"
		return g.do("POST "+path, body, ann, "Idempotency-Key: k", "Content-Type: "+kind+"; boundary="+boundary)
	}
	const related = "Multipart/Related; type=application/xop+xml"
	send("/say", related, "one", "hi").is(t, 201, "run 1")
	send("/say", related, "two", "hi").is(t, 201, "run 1")
	send("/say", related, "=a", "=a").is(t, 201, "run 2")
	send("/say", related, "=b", "=b").is(t, 201, "run 3")
	send("/say", "text/plain", "=a", "hi").is(t, 201, "run 4")
	send("/pay", related, "=a", "hi").is(t, 201, "run 5")
	send("/pay", related, "=b", "hi").is(t, 422, "key-reused") // the store has such fingerprints for up to 30 days
}

func TestAnotherVersionOrPartIsAnotherRequest(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute(byDigest))
	for i, headers := range [][]string{
		{"Next-Action: a"},
		{`If-Match: "1"`}, {`If-Match: "2"`},
		{"Content-Range: bytes 0-1/4"}, {"Content-Range: bytes 2-3/4"},
		{"Upload-Offset: 0"}, {"Upload-Offset: 2"},
		{"Upload-Offset: 2", `If-Match: "2"`},
	} {
		for range 2 {
			g.do("PATCH /file", "00", append(headers, ann)...).is(t, 201, fmt.Sprint("run ", i+1))
		}
	}
	g.do("PATCH /file", "00", ann, "Next-Action: b").is(t, 422, "key-reused")
	g.requireNothingMissed()

	withKeys := start(t, s, oneRoute(perUser))
	withKeys.pay("k", ann, `If-Match: "1"`).is(t, 201, "run 9")
	withKeys.pay("k", ann, `If-Match: "2"`).is(t, 201, "run 9")
}

// The ids are those that v0.14 gives.
func TestADigestKeepsItsStoredID(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, fileOf(byCookie+", path: /say", byCookie+", path: /put, compare-headers: [If-Match, Api-Version]"))
	for _, c := range []struct{ id, path, body, header string }{
		{"4b3a3f11d063504a79913c634b47ebe10ff9284b509e5d21b3e28bbddcd7ed19", "/say", `{"b":[5e-324,1e20,12345678901234567890e5],"a":1e-999}`, asJSON},
		{"3111976919265d0b83688e8968224af2b7ef2be9b104c09368a642ed3987481b", "/say", "--=b\r\n\r\nhi\r\n--=b--\r\n", `Content-Type: multipart/mixed; boundary="=b"`},
		{"d4c8771ef8be37b3b49da97fbe4ce917d0c5b7a26f186cd7b6ddbaa274481d31", "/say", "hi", "Next-Action: a"},
		{"7374dc86dc6587ffd8395fabeb641d510309f9ec3ffbd442944b3de3e0e5659e", "/put", "hi", `If-Match: "1"`},
	} {
		g.do("POST "+c.path, c.body, c.header, "Host: shop", "Cookie: sidC1=a; sid=hidden-of-ann-16; sid.x=b; sid2=c").is(t, 201, "run")
		require.Equal(t, c.id, s.last.Load().Header.Get(operationHeader), c)
	}
}

func TestGRPCRulesChangeNoDigest(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, oneRoute(byDigest))
	g.callGzipped("k", gzipAt(1, "book"), ann).is(t, 201, "run 1")
	g.reload(s, oneRoute(byDigest+", grpc-rules: true"))
	until(t, func() bool {
		require.NotContains(t, g.out.String(), "confirm-change")
		return g.current.Load().firstRoute().GRPCRules
	})
	g.callGzipped("k", gzipAt(2, "book"), ann).is(t, 201, "run 1")
}

func TestNoKeyNamesTheRecordOfADigest(t *testing.T) {
	t.Parallel()
	s := newService(t, nil)
	g := start(t, s, `routes:
  - {upstream: UPSTREAM, path: /say, `+byDigest+`}
  - {upstream: UPSTREAM, path: /pay, status-path: /ops, `+perUser+`}`)
	g.do("POST /say", "hi", ann).is(t, 201, "run 1")
	id := s.last.Load().Header.Get(operationHeader)
	fingerprint := g.firstRoute().service.NameOf(httptest.NewRequest(http.MethodPost, g.url+"/say", nil), "ann", "", []byte("hi")).Fingerprint
	require.Equal(t, digest.Of("hapax-gateway-content-v1", "ann", fingerprint), id, "the id is a stored format")
	for _, key := range []string{"digest", id, fingerprint, "\x00" + fingerprint} {
		g.do("GET /ops/"+url.PathEscape(key), "", ann).is(t, 404, "no-record")
	}
	for i, key := range []string{"digest", id, fingerprint} {
		g.pay(key, ann).is(t, 201, fmt.Sprint("run ", i+2))
	}
	g.do("POST /say", "hi", ann).is(t, 201, "run 1")
}

func TestTheSecondClickWaitsForTheFirst(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	g := start(t, s, oneRoute(byDigest+", timeout: 10m"))
	click := func() answer { return g.do("POST /say", "hi", ann) }
	first := g.inBackground(click)
	<-arrived
	second := g.inBackground(click)
	until(t, func() bool { return g.budgets.Operations.Taken() == 2 })
	release()
	(<-first).is(t, 200, "late")
	(<-second).is(t, 200, "late")
	require.EqualValues(t, 1, s.runs.Load())
}

func TestErrorsCallADigestTheContent(t *testing.T) {
	t.Parallel()
	s, arrived, release := held(t)
	g := start(t, s, oneRoute(byDigest+", wait: 0s"))
	first := g.inBackground(func() answer { return g.do("POST /say", "hi", ann) })
	<-arrived
	g.do("POST /say", "hi", ann).is(t, 409, "A request with this content is in progress")
	release()
	<-first

	g = start(t, obeying(t, nil), oneRoute(byDigest))
	g.do("POST /say", "hi", ann, "Say: unknown")
	g.do("POST /say", "hi", ann).is(t, 409, "Do not try again with other content")
}

func TestARepeatRunsAfterTheRetention(t *testing.T) {
	t.Parallel()
	s := obeying(t, nil)
	for status, keptFor := range map[string]time.Duration{
		"Status: 201":  time.Minute,
		"Status: 307":  time.Minute, // with a key, a redirect stays as long as an unknown outcome
		"Say: unknown": time.Hour,
	} {
		synctest.Test(t, func(t *testing.T) {
			g := startInBubble(t, s, nil, oneRoute(perUser+", key-from: digest, methods: [POST, PATCH], retention: 1m, upstream-probe: false"))
			before := s.runs.Load()
			runsAfter := func(pause time.Duration) int64 {
				time.Sleep(pause)
				g.do("POST /say", "hi", ann, status, "Add: Connection: close")
				return s.runs.Load() - before
			}
			require.EqualValues(t, 1, runsAfter(0), status)
			first := s.last.Load().Header
			require.EqualValues(t, 1, runsAfter(keptFor-10*time.Second), status)
			require.EqualValues(t, 2, runsAfter(20*time.Second), status)
			require.Equal(t, first[operationHeader], s.last.Load().Header[operationHeader])
			require.NotEqual(t, first[fenceHeader], s.last.Load().Header[fenceHeader])
			g.requireNothingMissed()
		})
	}
}

func TestARetryWithoutAKeyJoinsItsStream(t *testing.T) {
	t.Parallel()
	s := newGenerator(t)
	g := start(t, s.service, oneRoute(byDigest+", stream: true, stream-format: http, stream-join: true"))
	chat := func(user string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.url+"/chat", strings.NewReader("hi"))
		require.NoError(t, err)
		r.Header.Set("User", user)
		res, err := g.client.Do(r)
		require.NoError(t, err)
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
	first := chat("ann")
	s.deliver(t, first, "a")
	follower := chat("ann")
	s.send("z", endPart)
	requireEnd(t, first, "z")
	requireEnd(t, follower, "az")
	requireEnd(t, chat("ann"), "az")
	other := chat("bob")
	s.send("b", endPart)
	requireEnd(t, other, "b")
}

func TestACookieNamesTheCaller(t *testing.T) {
	t.Parallel()
	const annsID, bobsID = "hidden-of-ann-16", "hidden-of-bob-16"
	s := newService(t, nil)
	g := start(t, s, oneRoute(byCookie))
	say := func(cookies ...string) answer {
		for i := range cookies {
			cookies[i] = "Cookie: " + cookies[i]
		}
		return g.do("POST /say", "hi", cookies...)
	}
	say("sid="+annsID).is(t, 201, "run 1")
	require.Equal(t, "sid="+annsID, s.last.Load().Header.Get("Cookie"))
	say("theme=dark; sid="+annsID+"; xsid="+bobsID).is(t, 201, "run 1")
	say("theme=dark", "sid = "+annsID).is(t, 201, "run 1")
	for i, other := range []string{
		"sid=" + bobsID,
		"sid=" + annsID + "; sid=" + bobsID,
		"sid=" + bobsID + "; sid=" + annsID,
		"sid=deleted; sid=" + annsID,
		`sid={"hidden":"a\b","user":1}`,
	} {
		say(other).is(t, 201, fmt.Sprint("run ", i+2))
		say(other).is(t, 201, fmt.Sprint("run ", i+2))
	}
	for _, missing := range []string{
		"", "sid=", "sid", "Sid=" + annsID, "xsid=" + annsID, "sidC1=" + annsID, "sid=" + annsID[:15],
		`sid="` + annsID[:15] + `"`, "sid=chunks-2; sid=chunks-2",
		"sid=e30=; sid.sig=" + annsID, "sid.0=short", "sid.=" + annsID, "sid.0x=" + annsID,
	} {
		require.Empty(t, say(missing).is(t, 403, "unknown-caller").header["Www-Authenticate"])
	}
	g.do("POST /say", "hi", "Cookie: sid="+annsID, "Connection: Cookie").is(t, 403, "unknown-caller") // the service would not get it
	g.logged("the cookie sid is missing")
	require.Len(t, g.operationsOf(annsID), 1)
}

func TestTheSignatureAndThePartsOfACookieNameTheCallerToo(t *testing.T) {
	t.Parallel()
	const session, first = "sid=eyJ1c2VySWQiOjE3fQ==", "the-same-for-all-users"
	g := start(t, newService(t, nil), oneRoute(byCookie))
	for i, cookies := range [][]string{
		{session, "sid.sig=real"},
		{session},
		{session, "sid.sig=guessed"},
		{"sid.0=" + first, "sid.1=ann"},
		{"sid.0=" + first, "sid.1=bob"},
		{"sid.0=" + first},
		{"sid.0=" + first, "sid.1=ann", session},
		{"sid=chunks-2", "sidC1=" + first, "sidC2=ann"},
		{"sid=chunks-2", "sidC1=" + first, "sidC2=bob"},
	} {
		for range 2 {
			g.do("POST /say", "hi", "Cookie: "+strings.Join(cookies, "; ")).is(t, 201, fmt.Sprint("run ", i+1))
			slices.Reverse(cookies)
		}
	}
	require.Len(t, g.operationsOf("eyJ1c2VySWQiOjE3fQ==;sid.sig=real"), 1)
	require.Len(t, g.operationsOf("sid.0="+first+";sid.1=bob"), 1)
}

func TestACookieIsNeitherLoggedNorStored(t *testing.T) {
	t.Parallel()
	const cookie = "sid=hidden-session-id"
	g, spans, span := startTraced(t, obeying(t, nil), oneRoute(byCookie))
	g.do("POST /say", "hi", "Cookie: sid=hidden").is(t, 403, "unknown-caller")
	g.do("POST /say", "hi", "Cookie: "+cookie, "Add: Set-Cookie: "+cookie).is(t, 200, "run 1")
	g.loseRecords()
	g.do("POST /say", "hi", "Cookie: "+cookie, "Add: Set-Cookie: "+cookie).is(t, 200, "run 2")
	span("POST /", 2)
	require.Len(t, g.watchLines(), 1)
	operations := g.operationsOf(strings.TrimPrefix(cookie, "sid="))
	require.Len(t, operations, 1)
	record, err := ops.Look(t.Context(), hapaxstore.New(g.store).Operations(), operations[0].Key)
	require.NoError(t, err)
	seen := fmt.Sprint(g.out.String(), g.store.Redis().Keys(t.Context(), "*").Val(), record.Label, string(record.Result))
	for _, ended := range spans.Ended() {
		seen += fmt.Sprint(ended.Name(), ended.Attributes(), ended.Events(), ended.Status())
	}
	require.Contains(t, seen, "run 2")
	require.NotContains(t, seen, "hidden")
}
