package browser

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// balancer is the load balancer in front of a whole application, or in front of its gateway.
type balancer struct {
	url   string
	proxy *httputil.ReverseProxy
	posts atomic.Int64

	timeouts chan (<-chan struct{}) // for the next POST
}

// startBalancer takes a host name for the browser. Each test needs its own, because cookies ignore ports.
func startBalancer(t *testing.T, host, upstreamAddr string) *balancer {
	lb := &balancer{proxy: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: upstreamAddr}), timeouts: make(chan (<-chan struct{}), 1)}
	lb.proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
	server := httptest.NewServer(lb)
	t.Cleanup(func() {
		server.CloseClientConnections() // a page may listen for events
		server.Close()
	})
	lb.url = strings.Replace(server.URL, "127.0.0.1", host, 1)
	return lb
}

// timeOutNextPost answers the next POST with 504 when the application has answered it, or else when early is closed.
func (lb *balancer) timeOutNextPost(early <-chan struct{}) { lb.timeouts <- early }

func (lb *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		lb.proxy.ServeHTTP(w, r)
		return
	}
	lb.posts.Add(1)
	select {
	case early := <-lb.timeouts:
		lb.timeOut(w, r, early)
	default:
		lb.proxy.ServeHTTP(w, r)
	}
}

func (lb *balancer) timeOut(w http.ResponseWriter, r *http.Request, early <-chan struct{}) {
	body, _ := io.ReadAll(r.Body)
	out, answered := r.Clone(r.Context()), make(chan struct{})
	out.Body = io.NopCloser(bytes.NewReader(body))
	go func() {
		defer close(answered)
		defer func() { _ = recover() }() // the proxy aborts its handler if the 504 comes in the middle of a response
		lb.proxy.ServeHTTP(httptest.NewRecorder(), out)
	}()
	select {
	case <-answered:
	case <-early:
	}
	http.Error(w, "504 Gateway Timeout", http.StatusGatewayTimeout)
}
