package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// The status codes of gRPC, as they are sent.
const (
	grpcUnknown            = "2"
	grpcInvalidArgument    = "3"
	grpcDeadlineExceeded   = "4"
	grpcPermissionDenied   = "7"
	grpcResourceExhausted  = "8"
	grpcFailedPrecondition = "9"
	grpcUnimplemented      = "12"
	grpcInternal           = "13"
	grpcUnavailable        = "14"
	grpcDataLoss           = "15"
	grpcUnauthenticated    = "16"
)

// isGRPC is also true for gRPC-Web, whose clients read an error from the same headers.
func isGRPC(h http.Header) bool { return strings.HasPrefix(h.Get("Content-Type"), "application/grpc") }

// grpcCodes are the codes for the statuses of the gateway's errors.
var grpcCodes = map[int]string{
	http.StatusBadRequest: grpcInvalidArgument, http.StatusUnprocessableEntity: grpcInvalidArgument,
	http.StatusUnauthorized: grpcUnauthenticated, http.StatusForbidden: grpcPermissionDenied,
	http.StatusNotFound: grpcUnimplemented, http.StatusMethodNotAllowed: grpcUnimplemented,
	http.StatusRequestTimeout: grpcDeadlineExceeded, http.StatusConflict: grpcFailedPrecondition,
	http.StatusRequestEntityTooLarge: grpcResourceExhausted, http.StatusRequestHeaderFieldsTooLarge: grpcResourceExhausted,
	http.StatusTooManyRequests: grpcResourceExhausted,
}

// asGRPC returns an error as a response that has only headers, which gRPC calls Trailers-Only.
// UNAVAILABLE is the code that clients retry, so only an error with Retry-After gets it.
func asGRPC(d *stored.Response, contentType string) *stored.Response {
	out := &stored.Response{Status: http.StatusOK, Header: d.Header}
	code := cmp.Or(grpcCodes[d.Status], grpcUnknown)
	if seconds, err := strconv.Atoi(d.Header.Get("Retry-After")); err == nil {
		out.Header.Set("Grpc-Retry-Pushback-Ms", strconv.Itoa(1000*seconds))
		if d.Status != http.StatusTooManyRequests {
			code = grpcUnavailable
		}
	}
	message := string(d.Body) // the profiles stripe and acp keep their JSON
	var p struct{ Type, Title, Detail string }
	if json.Unmarshal(d.Body, &p) == nil && p.Title != "" {
		message = strings.TrimSpace(p.Title+". "+p.Detail) + " See " + p.Type
	}
	out.Header.Set("Content-Type", contentType)
	out.Header.Set("Grpc-Status", code)
	out.Header.Set("Grpc-Message", escapeBytes(message, func(c byte) bool { return c < ' ' || c > '~' || c == '%' }))
	return out
}

// escapeBytes writes some bytes of text as a percent sign and two hexadecimal digits.
func escapeBytes(text string, escaped func(byte) bool) string {
	var out []byte
	for _, c := range []byte(text) {
		if escaped(c) {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

// aboutSize matches what gRPC's libraries say about a message that is too long. That may be the
// response, after the call has taken effect.
var aboutSize = regexp.MustCompile(`(?i)message.*(large|size)`)

// grpcRunsAgain reports whether a retry of this call runs. The HTTP status of gRPC is always 200, so the
// rules for 401, 403, 429 and 5xx apply to the codes that stand for them. A call that has sent a message has run.
func (rt *route) grpcRunsAgain(res *http.Response) bool {
	if res.StatusCode != http.StatusOK || res.ContentLength != 0 || !isGRPC(res.Header) {
		return false
	}
	switch code := grpcField(res, "Grpc-Status"); code {
	case grpcUnauthenticated, grpcPermissionDenied:
		return true
	case grpcResourceExhausted:
		return !aboutSize.MatchString(grpcField(res, "Grpc-Message"))
	default:
		return rt.Mode == settings.Lease && slices.Contains([]string{grpcUnknown, grpcDeadlineExceeded, grpcInternal, grpcUnavailable, grpcDataLoss}, code)
	}
}

func grpcField(res *http.Response, name string) string {
	return cmp.Or(res.Trailer.Get(name), res.Header.Get(name))
}

// aboutReset matches what gRPC's libraries say about a stream that was reset. They make RESOURCE_EXHAUSTED and
// PERMISSION_DENIED of some resets, and a proxy that is built on them passes that on.
var aboutReset = regexp.MustCompile(`(?i)rst.stream|goaway|enhance.your.calm|too.many.pings|bandwidth.*exhausted`)

// grpcDoubt is route.doubt for a call.
func grpcDoubt(res *http.Response) string {
	switch code := grpcField(res, "Grpc-Status"); code {
	case grpcResourceExhausted, grpcPermissionDenied:
		if aboutReset.MatchString(grpcField(res, "Grpc-Message")) {
			return "the gRPC status " + code + " is about a stream that was reset, perhaps after the call had run"
		}
	}
	return ""
}
