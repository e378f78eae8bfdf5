// Package grpcstatus translates between the status codes of gRPC and the gateway's rules for those of HTTP.
package grpcstatus

import (
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// The status codes of gRPC, as they are sent.
const (
	unknown            = "2"
	invalidArgument    = "3"
	deadlineExceeded   = "4"
	permissionDenied   = "7"
	resourceExhausted  = "8"
	failedPrecondition = "9"
	unimplemented      = "12"
	internal           = "13"
	unavailable        = "14"
	dataLoss           = "15"
	unauthenticated    = "16"
)

// IsCall is also true for gRPC-Web, whose clients read an error from the same headers.
func IsCall(h http.Header) bool { return strings.HasPrefix(h.Get("Content-Type"), "application/grpc") }

// codes are the codes for the statuses of the gateway's errors.
var codes = map[int]string{
	http.StatusBadRequest: invalidArgument, http.StatusUnprocessableEntity: invalidArgument,
	http.StatusUnauthorized: unauthenticated, http.StatusForbidden: permissionDenied,
	http.StatusNotFound: unimplemented, http.StatusMethodNotAllowed: unimplemented,
	http.StatusRequestTimeout: deadlineExceeded, http.StatusConflict: failedPrecondition,
	http.StatusRequestEntityTooLarge: resourceExhausted, http.StatusRequestHeaderFieldsTooLarge: resourceExhausted,
	http.StatusTooManyRequests: resourceExhausted,
}

// OfError returns an error as a response that has only headers, which gRPC calls Trailers-Only.
// UNAVAILABLE is the code that clients retry, so only an error with Retry-After gets it.
func OfError(d *stored.Response, contentType string) *stored.Response {
	out := &stored.Response{Status: http.StatusOK, Header: d.Header}
	code := cmp.Or(codes[d.Status], unknown)
	if seconds, err := strconv.Atoi(d.Header.Get("Retry-After")); err == nil {
		out.Header.Set("Grpc-Retry-Pushback-Ms", strconv.Itoa(1000*seconds))
		if d.Status != http.StatusTooManyRequests {
			code = unavailable
		}
	}
	message := string(d.Body) // the profiles stripe and acp keep their JSON
	var p struct{ Type, Title, Detail string }
	if json.Unmarshal(d.Body, &p) == nil && p.Title != "" {
		message = strings.TrimSpace(p.Title+". "+p.Detail) + " See " + p.Type
	}
	out.Header.Set("Content-Type", contentType)
	out.Header.Set("Grpc-Status", code)
	out.Header.Set("Grpc-Message", upstream.Escape(message, func(c byte) bool { return c < ' ' || c > '~' || c == '%' }))
	return out
}

// aboutSize matches what gRPC's libraries say about a message that is too long. That may be the
// response, after the call has taken effect.
var aboutSize = regexp.MustCompile(`(?i)message.*(large|size)`)

// RunsAgain reports whether a retry of this call runs. The HTTP status of gRPC is always 200, so the
// rules for 401, 403, 429 and 5xx apply to the codes that stand for them. A call that has sent a message has run.
func RunsAgain(res *http.Response, leaseMode bool) bool {
	if res.StatusCode != http.StatusOK || res.ContentLength != 0 || !IsCall(res.Header) {
		return false
	}
	switch code := field(res, "Grpc-Status"); code {
	case unauthenticated, permissionDenied:
		return true
	case resourceExhausted:
		return !aboutSize.MatchString(field(res, "Grpc-Message"))
	default:
		return leaseMode && slices.Contains([]string{unknown, deadlineExceeded, internal, unavailable, dataLoss}, code)
	}
}

func field(res *http.Response, name string) string {
	return cmp.Or(res.Trailer.Get(name), res.Header.Get(name))
}

// aboutReset matches what gRPC's libraries say about a stream that was reset. They make RESOURCE_EXHAUSTED and
// PERMISSION_DENIED of some resets, and a proxy that is built on them passes that on.
var aboutReset = regexp.MustCompile(`(?i)rst.stream|goaway|enhance.your.calm|too.many.pings|bandwidth.*exhausted`)

// Doubt says why a status may not be the service's own word. It returns "" if there is no such reason.
func Doubt(res *http.Response) string {
	switch code := field(res, "Grpc-Status"); code {
	case resourceExhausted, permissionDenied:
		if aboutReset.MatchString(field(res, "Grpc-Message")) {
			return "the gRPC status " + code + " is about a stream that was reset, perhaps after the call had run"
		}
	}
	return ""
}
