package httpop

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// Profile is a convention for idempotent requests. httpidem.Profile explains it.
type Profile string

const (
	IETF   Profile = "ietf"
	Stripe Profile = "stripe"
	ACP    Profile = "acp"
)

// MarkReplay changes the header of a stored response for a retry. A further retry would get the same response, so
// Stripe's libraries are told to send none, whatever the service has said.
func (p Profile) MarkReplay(response http.Header) {
	if p == IETF {
		response.Set("Idempotency-Replayed", "true")
	} else {
		response.Set("Idempotent-Replayed", "true")
	}
	if p == Stripe {
		response.Set("Stripe-Should-Retry", "false")
	}
}

// Echo changes the header of a replay or an error, which the service has not seen. In the Agentic Commerce Protocol, each
// response repeats two headers of its own request. So stored values, which belong to the first request, are removed.
func (p Profile) Echo(response, request http.Header) {
	if p != ACP {
		return
	}
	for _, name := range []string{"Idempotency-Key", "Request-Id"} {
		if delete(response, name); request[name] != nil {
			response[name] = slices.Clone(request[name])
		}
	}
}

// IsTimeout reports whether a status says that somebody has stopped waiting. The work may go on, whatever the body says.
func IsTimeout(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusGatewayTimeout
}

// IsACPError reports whether a body is an error of the Agentic Commerce Protocol. Only the service's own code writes one.
func IsACPError(body []byte) bool {
	var e struct{ Type, Code, Message string }
	return json.Unmarshal(body, &e) == nil && e.Type != "" && e.Code != "" && e.Message != ""
}

// problemJSON is the body of an error in the profile IETF.
type problemJSON struct {
	Type     string `json:"type"`
	Title    string `json:"title"`
	Status   int    `json:"status"`
	Detail   string `json:"detail,omitempty"`
	Original int    `json:"original_status,omitempty"`
}

// codedJSON is an error in the other profiles.
type codedJSON struct {
	Type    string `json:"type"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

const problemType = "application/problem+json"

// ownCodes are the codes that a profile defines. Other problems get their name, with _ for -.
var ownCodes = map[Profile]map[string]string{
	Stripe: {InProgress.Name: "idempotency_key_in_use"},
	ACP: {
		MissingKey.Name: "idempotency_key_required",
		InProgress.Name: "idempotency_in_flight",
		KeyReused.Name:  "idempotency_conflict",
	},
}

func (p Profile) coded(kind string, e Problem) codedJSON {
	code := cmp.Or(ownCodes[p][e.Name], strings.ReplaceAll(e.Name, "-", "_"))
	message := strings.TrimSpace(e.Title + ". " + e.Detail)
	if e.Original != 0 {
		message = strings.ReplaceAll(message, "original_status", "status "+strconv.Itoa(e.Original))
	}
	return codedJSON{kind, code, message}
}

// Render returns a problem in the form of the profile.
func (p Profile) Render(e Problem) *stored.Response {
	if e.Status < 400 || e.Status > 599 {
		e.Status = http.StatusInternalServerError
	}
	h := http.Header{}
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if e.RetryAfter > 0 {
		h.Set("Retry-After", strconv.FormatInt(int64((e.RetryAfter+time.Second-1)/time.Second), 10))
	}
	var body any
	switch p {
	case Stripe:
		body = map[string]codedJSON{"error": Stripe.coded(stripeType(e), e)}
		if e.Name == KeyReused.Name {
			e.Status = http.StatusBadRequest
		}
		if e.RetryAfter > 0 || e.Status == http.StatusConflict { // Stripe's libraries would repeat every 409
			h.Set("Stripe-Should-Retry", strconv.FormatBool(e.RetryAfter > 0))
		}
	case ACP:
		body = ACP.coded(acpType(e), e)
	default:
		h.Set("Content-Type", problemType)
		body = problemJSON{cmp.Or(e.Base, ProblemBase) + e.Name, e.Title, e.Status, e.Detail, e.Original}
	}
	text, err := json.Marshal(body)
	if err != nil {
		panic(err) // cannot happen: all fields are strings and integers
	}
	return &stored.Response{Status: e.Status, Header: h, Body: text}
}

func stripeType(p Problem) string {
	switch {
	case p.Status >= 500:
		return "api_error"
	case p.Status == http.StatusConflict || p.Name == KeyReused.Name:
		return "idempotency_error"
	}
	return "invalid_request_error"
}

func acpType(p Problem) string {
	switch {
	case p.Status == http.StatusServiceUnavailable:
		return "service_unavailable"
	case p.Status >= 500:
		return "processing_error"
	}
	return "invalid_request"
}
