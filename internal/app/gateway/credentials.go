package gateway

import (
	"bytes"
	"maps"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// sealedHeader stands for the sender's Authorization in a stored event, whose format has no other place for it. It has
// the encrypted value of basic authentication. For any other scheme it is empty, because a token may expire while it waits.
const sealedHeader = "Hapax-Sealed-Authorization"

// headerToStore returns the headers of a verified webhook, without any credentials in the clear.
func (rt *route) headerToStore(r *http.Request, signedBy string) http.Header {
	h := maps.Clone(r.Header)
	if rt.UpstreamSecret != "" {
		delete(h, rt.UpstreamHeader)
	}
	switch _, _, basic := r.BasicAuth(); {
	case h["Authorization"] == nil, rt.Webhook.SignsInAuthorization():
	case basic:
		h.Set(sealedHeader, rt.Webhook.Seal(h.Get("Authorization"), signedBy))
	default:
		h.Set(sealedHeader, "")
	}
	for _, name := range []string{"Authorization", "Proxy-Authorization", "Cookie"} {
		delete(h, name)
	}
	return h
}

// headerToDeliver returns the headers of a stored event, with the sender's basic authentication.
func (rt *route) headerToDeliver(e *inbox.Event) http.Header {
	h := maps.Clone(e.Header)
	delete(h, sealedHeader)
	if sealed := e.Header.Get(sealedHeader); sealed != "" {
		if login := rt.Webhook.Unseal(sealed, e.Secret); login != "" {
			h.Set("Authorization", login)
		}
	}
	return h
}

// warnOfCredentials warns once if the service refuses a delivery that lacks the credentials which its sender had sent.
func (rt *route) warnOfCredentials(e *inbox.Event, sent *http.Request, status int) {
	refused := status >= http.StatusMultipleChoices && status <= http.StatusNotFound // a login can also redirect, or hide the path
	if !refused || e.Header[sealedHeader] == nil || sent.Header["Authorization"] != nil {
		return
	}
	rt.credentialsWarning.Do(func() {
		rt.g.log.Warn("The service refuses a delivery that lacks the sender's header Authorization. "+
			"The inbox keeps only basic authentication, and only while the route lists the event's secret. "+
			"If the service demands that header, give it to the route in upstream-secret-env or upstream-secret-file",
			"route", rt.InboxName(), "event", e.ID, "status", status)
	})
}

// withoutLogin keeps the sender's basic authentication out of the store, if the service quotes it in its answer.
func withoutLogin(answer []byte, sent *http.Request) []byte {
	_, password, basic := sent.BasicAuth()
	if !basic {
		return answer
	}
	for _, secret := range []string{sent.Header.Get("Authorization")[len("Basic "):], password} {
		if secret != "" {
			answer = bytes.ReplaceAll(answer, []byte(secret), []byte("[hidden]"))
		}
	}
	return answer
}
