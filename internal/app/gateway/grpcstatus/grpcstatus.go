// Package grpcstatus translates between the status codes of gRPC and the gateway's rules for those of HTTP. gRPC-Web and
// Connect have the same codes, in other places.
package grpcstatus

import (
	"cmp"
	"encoding/json"
	"net/http"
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
func OfError(d *stored.Response, contentType string) *stored.Response {
	out, s := &stored.Response{Status: http.StatusOK, Header: d.Header}, ofOwn(d)
	if seconds, err := strconv.Atoi(d.Header.Get("Retry-After")); err == nil {
		out.Header.Set("Grpc-Retry-Pushback-Ms", strconv.Itoa(1000*seconds))
	}
	out.Header.Set("Content-Type", contentType)
	out.Header.Set("Grpc-Status", s.code)
	out.Header.Set("Grpc-Message", upstream.Escape(s.message, func(c byte) bool { return c < ' ' || c > '~' || c == '%' }))
	return out
}

// ofOwn returns the status for an error of the gateway.
// UNAVAILABLE is the code that clients retry, so only an error with Retry-After gets it.
func ofOwn(d *stored.Response) Status {
	s := Status{code: cmp.Or(codes[d.Status], unknown), message: string(d.Body)} // the profiles stripe and acp keep their JSON
	if d.Header.Get("Retry-After") != "" && d.Status != http.StatusTooManyRequests {
		s.code = unavailable
	}
	var p struct{ Type, Title, Detail string }
	if json.Unmarshal(d.Body, &p) == nil && p.Title != "" {
		s.message = strings.TrimSpace(p.Title+". "+p.Detail) + " See " + p.Type
	}
	return s
}
