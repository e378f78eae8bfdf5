package httpop

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/memlimit"
)

// fingerprintOf returns the fingerprint of a request with a configuration.
func fingerprintOf(t *testing.T, c Naming, method, target, body string, header ...string) string {
	t.Helper()
	c.FingerprintHeaders = CanonicalNames(c.FingerprintHeaders)
	r := httptest.NewRequest(method, target, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	return c.fingerprint(r, []byte(body))
}

// by8 puts the length before s, and count encodes a number, both as docs/internals/format/operation.md describes.
func by8(s string) string { return count(len(s)) + s }
func count(n int) string  { return string([]byte{0, 0, 0, 0, 0, 0, byte(n >> 8), byte(n)}) }

func hexOf(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "")))
	return hex.EncodeToString(sum[:])
}

func TestFingerprintBytes(t *testing.T) {
	domain := by8("hapax-httpidem-fingerprint-v1")
	assert.Equal(t,
		hexOf(domain, by8("POST"), by8(""), by8("/a%20b"), by8("sorted"), count(2),
			by8("x"), count(2), by8("2"), by8("1"), by8("y"), count(1), by8(""),
			count(0), by8("bytes"), by8("body")),
		fingerprintOf(t, Naming{}, "POST", "/a%20b?x=2&y&x=1", "body"))
	route := func(*http.Request) string { return "POST /a" }
	assert.Equal(t,
		hexOf(domain, by8("PATCH"), by8("POST /a"), by8("/a"), by8("raw"), by8("a;b"),
			count(1), by8("Accept"), count(2), by8("1"), by8("2"), by8("json"), by8(`{"a":1}`)),
		fingerprintOf(t, Naming{Route: route, FingerprintHeaders: []string{"accept"}, CanonicalJSON: true},
			"PATCH", "/a?a;b", `{ "a" : 1.0 }`, "Accept", "1", "Accept", "2", "Content-Type", "application/json"))
}

func TestOperationIDBytes(t *testing.T) {
	r := httptest.NewRequest("POST", "/", nil)
	domain := by8("hapax-httpidem-key-v1")
	assert.Equal(t, hexOf(domain, by8("shared"), by8("any"), by8("k")),
		(&Naming{}).NameOf(r, "", "k", nil).ID)
	route := func(*http.Request) string { return "/r" }
	assert.Equal(t, hexOf(domain, by8("caller"), by8("tenant"), by8("route"), by8("POST"), by8("/r"), by8("k")),
		(&Naming{Route: route, PerRoute: true}).NameOf(r, "tenant", "k", nil).ID)
}

func TestFingerprintTellsRequestsApart(t *testing.T) {
	seen := map[string]string{}
	add := func(what, fingerprint string) {
		t.Helper()
		assert.Empty(t, seen[fingerprint], what)
		seen[fingerprint] = what
	}
	route := Naming{Route: func(r *http.Request) string { return r.Header.Get("Route") }}
	json := Naming{CanonicalJSON: true}
	add("base", fingerprintOf(t, Naming{}, "POST", "/a", "x"))
	add("method", fingerprintOf(t, Naming{}, "PATCH", "/a", "x"))
	add("path", fingerprintOf(t, Naming{}, "POST", "/b", "x"))
	add("escaped slash", fingerprintOf(t, Naming{}, "POST", "/a%2Fb", "x"))
	add("slash", fingerprintOf(t, Naming{}, "POST", "/a/b", "x"))
	add("body", fingerprintOf(t, Naming{}, "POST", "/a", "y"))
	add("no body", fingerprintOf(t, Naming{}, "POST", "/a", ""))
	add("query", fingerprintOf(t, Naming{}, "POST", "/a?x=1", "x"))
	add("query values in another order", fingerprintOf(t, Naming{}, "POST", "/a?x=1&x=2", "x"))
	add("and the other", fingerprintOf(t, Naming{}, "POST", "/a?x=2&x=1", "x"))
	add("query that is one value", fingerprintOf(t, Naming{}, "POST", "/a?x=1%26x=2", "x"))
	add("route", fingerprintOf(t, route, "POST", "/a", "x", "Route", "r"))
	add("another route", fingerprintOf(t, route, "POST", "/a", "x", "Route", "s"))
	add("another path of the route", fingerprintOf(t, route, "POST", "/b", "x", "Route", "r"))
	add("header", fingerprintOf(t, Naming{FingerprintHeaders: []string{"Accept"}}, "POST", "/a", "x", "Accept", "1"))
	add("no header", fingerprintOf(t, Naming{FingerprintHeaders: []string{"Accept"}}, "POST", "/a", "x"))
	for _, body := range []string{"9007199254740993", "9007199254740992", `{"a":1,"a":2}`, `{"a":2,"a":1}`, `{"a":`, `{"a": `} {
		add(body, fingerprintOf(t, json, "POST", "/a", body, "Content-Type", "application/json"))
	}
}

// An outer handler changes the path, so that one handler serves two services. The fingerprint
// uses the path that the client sent, so the services stay distinct.
func TestPathChangedOutside(t *testing.T) {
	c := Naming{}
	var got string
	inner := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = c.fingerprint(r, nil) })
	http.StripPrefix("/eur", inner).ServeHTTP(nil, httptest.NewRequest("POST", "/eur/pay?a", nil))
	assert.Equal(t, hexOf(by8("hapax-httpidem-fingerprint-v1"), by8("POST"), by8(""), by8("/pay"),
		by8("sent"), by8("/eur/pay"), by8("sorted"), count(1), by8("a"), count(1), by8(""),
		count(0), by8("bytes"), by8("")), got)
}

func TestFingerprintIgnores(t *testing.T) {
	equal := func(a, b string) { t.Helper(); assert.Equal(t, a, b) }
	equal(fingerprintOf(t, Naming{}, "POST", "/a?x=1&y=2", ""), fingerprintOf(t, Naming{}, "POST", "/a?y=2&x=1", ""))
	equal(fingerprintOf(t, Naming{}, "POST", "/a?x=%41", ""), fingerprintOf(t, Naming{}, "POST", "/a?x=A", ""))
	equal(fingerprintOf(t, Naming{}, "POST", "/a", "", "Date", "1"), fingerprintOf(t, Naming{}, "POST", "/a", "", "Date", "2"))
	c := Naming{CanonicalJSON: true}
	equal(fingerprintOf(t, c, "POST", "/a", `{"a":1,"b":[2]}`, "Content-Type", "application/json"),
		fingerprintOf(t, c, "POST", "/a", ` { "b" : [ 2.0 ], "a": 1 } `, "Content-Type", "application/vnd.x+json; charset=utf-8"))
	assert.NotEqual(t, fingerprintOf(t, c, "POST", "/a", `{"a":1}`, "Content-Type", "text/plain"),
		fingerprintOf(t, c, "POST", "/a", `{ "a":1}`, "Content-Type", "text/plain"), "what is not called JSON is compared by its bytes")
}

// upload returns a form with one file and one field, as a client sends it that uses this
// boundary.
func upload(boundary, file string) (body, contentType string) {
	return "--" + boundary + "\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\n" + file +
			"\r\n--" + boundary + "\r\nContent-Disposition: form-data; name=\"to\"\r\n\r\nbob\r\n--" + boundary + "--\r\n",
		"multipart/form-data; boundary=" + boundary
}

// A repeated upload has the same fingerprint, although client libraries choose a new boundary
// for each attempt.
func TestRepeatedUpload(t *testing.T) {
	of := func(body, contentType string) string {
		return fingerprintOf(t, Naming{}, "POST", "/a", body, "Content-Type", contentType)
	}
	first := of(upload("b1", "invoice"))
	assert.Equal(t, hexOf(by8("hapax-httpidem-fingerprint-v1"), by8("POST"), by8(""), by8("/a"), by8("sorted"), count(0), count(0),
		by8("multipart"), count(4), by8("--"), by8("\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\ninvoice\r\n--"),
		by8("\r\nContent-Disposition: form-data; name=\"to\"\r\n\r\nbob\r\n--"), by8("--\r\n")), first)
	assert.Equal(t, first, of(upload("another-b2", "invoice")))
	assert.NotEqual(t, first, of(upload("b1", "another")))
}

// If the text of the boundary is also in the content, a change of the boundary changes the
// content, and so the fingerprint.
func TestBoundaryInContent(t *testing.T) {
	for _, content := range []string{"%", "x--%", "x--%\r\n", "\r\n--%x", "\r\n--%--x", "\r\n%"} {
		of := func(boundary string) string {
			body, contentType := upload(boundary, strings.ReplaceAll(content, "%", boundary))
			return fingerprintOf(t, Naming{}, "POST", "/a", body, "Content-Type", contentType)
		}
		assert.NotEqual(t, of("b1"), of("b2"), "%q", content)
	}
	for _, contentType := range []string{"multipart/form-data", `multipart/form-data; boundary=""`, "text/plain; boundary=b1", "multipart/form-data; boundary=other"} {
		body, _ := upload("b1", "")
		assert.Equal(t, fingerprintOf(t, Naming{}, "POST", "/a", body),
			fingerprintOf(t, Naming{}, "POST", "/a", body, "Content-Type", contentType), contentType)
	}
}

func TestFewLongJSONBodiesAreParsedAtATime(t *testing.T) {
	fingerprint := func(body string) {
		fingerprintOf(t, Naming{CanonicalJSON: true}, "POST", "/", body, "Content-Type", "application/json")
	}
	var all sync.WaitGroup
	for range cap(longJSON) {
		longJSON <- struct{}{}
	}
	defer all.Wait()
	defer func() {
		for range cap(longJSON) {
			<-longJSON
		}
	}()
	fingerprint("{}") // a short body does not wait
	all.Go(func() { fingerprint("{}" + strings.Repeat(" ", longJSONBytes)) })
	waiting := regexp.MustCompile(`\[chan send.*\n.*httpop.addJSON`)
	stacks := make([]byte, 8<<20)
	require.Eventually(t, func() bool { return waiting.Match(stacks[:runtime.Stack(stacks, true)]) }, 30*time.Second, time.Millisecond)
}

func TestParsersFollowTheMemoryLimit(t *testing.T) {
	require.Equal(t, 2, parsers(256*memlimit.MB, 64))
	require.Equal(t, 64, parsers(memlimit.None, 64))
}
