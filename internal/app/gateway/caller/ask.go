package caller

import (
	"errors"
	"fmt"
	"io"
	"net/http"
)

// notForAuth are the headers about a connection, a body or a cache. The question has none of these.
var notForAuth = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authorization", "Te", "Trailer", "Upgrade", "Expect",
	"Content-Length", "Content-Type", "Content-Encoding", "Range", "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since",
}

// Refusal is the error for a 401 or 403 of an auth service.
type Refusal struct {
	error
	// Challenges are the lines of its WWW-Authenticate. They tell a client where to log in, or which scope it lacks.
	Challenges []string
}

func (r *Refusal) Unwrap() error { return r.error }

// Ask sends the headers of each request to address with GET. An answer with 2xx names the caller in its
// header answerHeader. 401 and 403 refuse the request.
func (s *Services) Ask(address, answerHeader string) Func {
	return authService{client: s.client, address: address, answerHeader: answerHeader, isApart: true}.ask
}

// AskUpstream is Ask for an address of the route's own service, which t connects to. The question has the same Host as
// the request will have: the client's, unless rewriteHost is set.
func AskUpstream(t http.RoundTripper, address, answerHeader string, rewriteHost bool) Func {
	return authService{client: newClient(t), address: address, answerHeader: answerHeader, keepsHost: !rewriteHost}.ask
}

// authService names the caller of each request. No answer is cached.
type authService struct {
	client                *http.Client
	address, answerHeader string
	keepsHost             bool // the question has the client's Host
	isApart               bool // it has a URL of its own, whose Host the service may get only in this question
}

func (a authService) ask(r *http.Request) (string, error) {
	question, err := a.question(r)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, withoutURL(err))
	}
	answer, err := a.client.Do(question)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, withoutURL(err))
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, 4<<10) // so that the connection can be used again
	name, err := callerIn(answer, a.answerHeader)
	if answer.StatusCode == http.StatusBadRequest && a.isApart {
		err = fmt.Errorf("%w. It may refuse the Host %s. Allow that name, as in Django's ALLOWED_HOSTS, or use scope: auth:/PATH", err, question.URL.Host)
	}
	return name, err
}

func (a authService) question(r *http.Request) (*http.Request, error) {
	question, err := http.NewRequestWithContext(r.Context(), http.MethodGet, a.address, nil)
	if err != nil {
		return nil, err
	}
	if a.keepsHost {
		question.Host = r.Host
	}
	h := r.Header.Clone()
	for _, name := range notForAuth {
		delete(h, name)
	}
	h.Del(a.answerHeader) // some services send back the headers that they get
	h.Set("X-Forwarded-Method", r.Method)
	h.Set("X-Forwarded-Uri", r.URL.RequestURI())
	h.Set("X-Original-Method", r.Method)
	h.Set("X-Original-Uri", r.URL.RequestURI())
	question.Header = h
	return question, nil
}

func callerIn(answer *http.Response, header string) (string, error) {
	switch status := answer.StatusCode; {
	case status == http.StatusUnauthorized:
		return "", &Refusal{fmt.Errorf("%w: the auth service answered 401", ErrRejected), answer.Header.Values("WWW-Authenticate")}
	case status == http.StatusForbidden:
		return "", &Refusal{errors.New("the auth service answered 403"), answer.Header.Values("WWW-Authenticate")}
	case status/100 != 2:
		return "", fmt.Errorf("%w: the auth service answered %d", ErrUnavailable, status)
	}
	name, err := single(answer.Header, header)
	if err != nil {
		return "", fmt.Errorf("in the answer of the auth service, %w", err)
	}
	return name, nil
}
