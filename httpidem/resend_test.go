package httpidem

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// breakingService takes the money at /capture, and the first time breaks the connection. The transport
// has an idle connection to it, as it must have to repeat a request.
func breakingService(t *testing.T, check func(*http.Request)) (*url.URL, *http.Transport, *atomic.Int32) {
	captures := new(atomic.Int32)
	service := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/capture" {
			check(r)
			if captures.Add(1) == 1 {
				panic(http.ErrAbortHandler)
			}
		}
	}))
	transport := &http.Transport{MaxConnsPerHost: 1}
	t.Cleanup(transport.CloseIdleConnections)
	earlier, err := (&http.Client{Transport: transport}).Get(service.URL)
	require.NoError(t, err)
	require.NoError(t, earlier.Body.Close())
	target, err := url.Parse(service.URL)
	require.NoError(t, err)
	return target, transport, captures
}

func withoutBody(key string) *http.Request {
	r := httptest.NewRequest("POST", "/capture", nil)
	r.Header.Set(KeyHeader, key)
	r.Header.Set("X-"+KeyHeader, key)
	return r
}

func TestProxySendsOnce(t *testing.T) {
	for header, other := range map[string]string{KeyHeader: "X-" + KeyHeader, "X-" + KeyHeader: KeyHeader} {
		t.Run(header, func(t *testing.T) {
			target, transport, captures := breakingService(t, func(r *http.Request) {
				assert.Len(t, r.Header.Values(header), 1)
				assert.Equal(t, "0", r.Header.Get("Content-Length"))
			})
			proxy := &httputil.ReverseProxy{Transport: transport, ErrorLog: log.New(io.Discard, "", 0)}
			proxy.Rewrite = func(r *httputil.ProxyRequest) {
				r.SetURL(target)
				r.Out.Header.Del(other)
			}
			h, _ := wrapIn(t, Memory(), Config{}, func(w http.ResponseWriter, r *http.Request) {
				assert.NotEmpty(t, r.Header.Get(KeyHeader))
				assert.Zero(t, r.ContentLength)
				proxy.ServeHTTP(w, r)
				assert.NoError(t, r.Context().Err())
			})
			assert.Equal(t, http.StatusBadGateway, send(h, withoutBody("k")).StatusCode)
			assert.EqualValues(t, 1, captures.Load())
			assert.Equal(t, http.StatusOK, send(h, withoutBody("l")).StatusCode)
		})
	}
}

// A handler that sends a key of its own choice knows that the service recognises a repeat.
func TestProxyRepeatsWithAKeyOfItsOwn(t *testing.T) {
	target, transport, captures := breakingService(t, func(*http.Request) {})
	h, _ := wrapIn(t, Memory(), Config{}, (&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		op, _ := FromContext(r.In.Context())
		r.Out.Header.Del("X-" + KeyHeader)
		r.Out.Header.Set(KeyHeader, op.ID)
	}}).ServeHTTP)
	assert.Equal(t, http.StatusOK, send(h, withoutBody("k")).StatusCode)
	assert.EqualValues(t, 2, captures.Load())
}
