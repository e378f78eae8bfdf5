package caller

import (
	"context"
	"net/http"
)

// Observer learns of each request to an auth service or an issuer, and may change its headers. end gets the response, or nil.
type Observer func(*http.Request) (end func(*http.Response))

type observerKey struct{}

// WithObserver returns a context for the requests that a Func gets.
func WithObserver(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// observed calls the Observer in the context of a request.
type observed struct{ next http.RoundTripper }

// CloseIdleConnections is called by the method of http.Client with that name.
func (t observed) CloseIdleConnections() {
	if pool, ok := t.next.(*http.Transport); ok {
		pool.CloseIdleConnections()
	}
}

// RoundTrip implements http.RoundTripper.
func (t observed) RoundTrip(r *http.Request) (res *http.Response, err error) {
	if begin, ok := r.Context().Value(observerKey{}).(Observer); ok {
		r = r.Clone(r.Context())
		end := begin(r)
		defer func() { end(res) }()
	}
	return t.next.RoundTrip(r)
}
