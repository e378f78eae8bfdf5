package httpidem

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const form = "--cut\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--cut--\r\n"

// withoutToken makes a request as it is after an outer handler has removed a token from its query.
func withoutToken(key, query, body string) *http.Request {
	r := httptest.NewRequest("POST", "/pay?"+query, strings.NewReader(body))
	r.Header.Set(KeyHeader, key)
	if strings.HasPrefix(body, "--cut") {
		r.Header.Set("Content-Type", "multipart/form-data; boundary=cut")
	}
	r.URL.RawQuery, _, _ = strings.Cut(query, "&token=")
	return r
}

// The fingerprints are those that v0.1 computes.
var olderRequests = map[string]struct{ query, body, fingerprint string }{
	"multipart": {"a=1", form, "c49f4d23736f2f9369f99a3922bec4fad168e9679e7f7a09f88717229dddf2d9"},
	"query":     {"a=1&token=2", "x", "5198cd2f9ea555da79960dc318292202fd2b797e1b8e19cb252c341a11b5b9b6"},
}

// beginAsFirstRelease sends the commands of the first release. The function that it returns stores the
// response "old", or releases the operation.
func beginAsFirstRelease(t *testing.T, c *hapax.Client, mode, key, fingerprint string) func(done bool) {
	ctx, rdb := t.Context(), c.Redis()
	record := digest.RecordKey(defaultKeyPrefix, digest.Operation{Key: key}.ID())
	response := (&stored.Response{Status: 200, Body: []byte("old")}).Encode()
	if mode == "strict" {
		owner := hapax.NewToken()
		_, err := c.IdemBegin(ctx, record, fingerprint, owner, time.Hour)
		require.NoError(t, err)
		return func(bool) { require.NoError(t, c.IdemComplete(ctx, record, fingerprint, owner, response)) }
	}
	require.NoError(t, rdb.Set(ctx, record+":request", fingerprint, time.Hour).Err())
	claim, err := c.DedupClaim(ctx, record, time.Hour, time.Hour)
	require.NoError(t, err)
	return func(done bool) {
		if !done {
			require.NoError(t, c.DedupAbandon(ctx, record, claim.Token))
			return
		}
		require.NoError(t, rdb.Set(ctx, fmt.Sprint(record, ":", claim.Fence), fingerprint+string(response), time.Hour).Err())
		require.NoError(t, c.DedupAccept(ctx, record, claim.Token))
	}
}

func TestRepeatOfTheFirstRelease(t *testing.T) {
	for mode, backend := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := connect(t, testserver.Start(t).Addr)
			h, _ := wrapIn(t, backend(c), Config{}, says(200, "new"))
			moving, _ := wrapIn(t, Moving(backend(c), Memory()), Config{}, says(200, "new"))
			for key, old := range olderRequests {
				end := beginAsFirstRelease(t, c, mode, key, old.fingerprint)
				wantProblem(t, httpop.InProgress, send(h, withoutToken(key, old.query, old.body)))
				end(true)
				for _, h := range []http.Handler{h, moving} {
					wantReply(t, send(h, withoutToken(key, old.query, old.body)), 200, "old", true)
					wantProblem(t, httpop.KeyReused, send(h, withoutToken(key, old.query, strings.ToLower(old.body)+" ")))
				}
			}
		})
	}
}

// The first release has released the operation, so the repeat runs it.
func TestReleasedByTheFirstRelease(t *testing.T) {
	t.Parallel()
	c := connect(t, testserver.Start(t).Addr)
	h, _ := wrapIn(t, Lease(c), Config{}, says(200, "new"))
	old := olderRequests["query"]
	beginAsFirstRelease(t, c, "lease", "k", old.fingerprint)(false)
	wantReply(t, send(h, withoutToken("k", old.query, old.body)), 200, "new", false)
	wantReply(t, send(h, withoutToken("k", old.query, old.body)), 200, "new", true)
	wantProblem(t, httpop.KeyReused, send(h, withoutToken("k", "a=1", old.body)))
	wantProblem(t, httpop.KeyReused, send(h, withoutToken("k", "a=1&token=3", old.body)))
}

// The older fingerprint of a request with a token is today's fingerprint of the request without one.
func TestOlderFingerprintOpensNoNewRecord(t *testing.T) {
	s := testserver.Start(t)
	for mode, backend := range modes {
		for _, protocol := range []int{2, 3} {
			rdb := redis.NewClient(&redis.Options{Addr: s.Addr, Protocol: protocol, ReadTimeout: time.Minute})
			defer rdb.Close()
			h, _ := wrapIn(t, backend(hapax.New(rdb)), Config{}, says(200, "new"))
			key := mode + strconv.Itoa(protocol)
			wantReply(t, send(h, withoutToken(key, "a=1", "x")), 200, "new", false)
			wantProblem(t, httpop.KeyReused, send(h, withoutToken(key, "a=1&token=2", "x")))
		}
	}
}

// A claim of the first release has no fingerprint, and nothing reads the key that binds it to its request. So another
// request with that key waits like a retry, and gets the key only if the first has done nothing.
func TestAnotherRequestMeetsAClaimOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	c := connect(t, testserver.Start(t).Addr)
	h, _ := wrapIn(t, Lease(c), Config{}, says(200, "new"))
	old := olderRequests["query"]
	for key, done := range map[string]bool{"done": true, "released": false} {
		end := beginAsFirstRelease(t, c, "lease", key, old.fingerprint)
		wantProblem(t, httpop.InProgress, send(h, post(key, "another")))
		if end(done); done {
			wantProblem(t, httpop.KeyReused, send(h, post(key, "another")))
			continue
		}
		wantReply(t, send(h, post(key, "another")), 200, "new", false)
		wantProblem(t, httpop.KeyReused, send(h, withoutToken(key, old.query, old.body)))
	}
}

// v0.2 has today's fingerprints, and tells its records from those of v0.1 by an odd retention.
func TestOlderFingerprintOpensNoRecordOfTheSecondRelease(t *testing.T) {
	t.Parallel()
	c, ctx := connect(t, testserver.Start(t).Addr), t.Context()
	old, record := olderRequests["query"], digest.RecordKey(defaultKeyPrefix, digest.Operation{Key: "k"}.ID())
	claim, err := c.DedupClaim(ctx, record, time.Hour, time.Hour+time.Millisecond)
	require.NoError(t, err)
	response := (&stored.Response{Status: 200, Body: []byte("old")}).Encode()
	require.NoError(t, c.Redis().Set(ctx, fmt.Sprint(record, ":", claim.Fence), old.fingerprint+string(response), time.Hour).Err())
	require.NoError(t, c.DedupAccept(ctx, record, claim.Token))
	h, _ := wrapIn(t, Lease(c), Config{}, says(200, "new"))
	wantReply(t, send(h, withoutToken("k", "a=1", old.body)), 200, "old", true)
	wantProblem(t, httpop.KeyReused, send(h, withoutToken("k", old.query, old.body)))
}

// Each fingerprint calls Route once.
func TestAMultipartBodyIsHashedOnce(t *testing.T) {
	t.Parallel()
	c := connect(t, testserver.Start(t).Addr)
	for mode, backend := range modes {
		calls := 0
		h, _ := wrapIn(t, backend(c), Config{Route: func(*http.Request) string { calls++; return "" }}, says(200, "new"))
		wantReply(t, send(h, withoutToken(mode, "a=1", form)), 200, "new", false)
		wantReply(t, send(h, withoutToken(mode, "a=1", form)), 200, "new", true)
		require.Equal(t, 2, calls, mode)
	}
}
