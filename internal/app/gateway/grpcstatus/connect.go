package grpcstatus

import (
	"encoding/binary"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// inConnect has the name of a code in the Connect protocol, and the HTTP status with which a unary call gets it.
var inConnect = map[string]struct {
	name   string
	status int
}{
	unknown:            {"unknown", http.StatusInternalServerError},
	invalidArgument:    {"invalid_argument", http.StatusBadRequest},
	deadlineExceeded:   {"deadline_exceeded", http.StatusGatewayTimeout},
	permissionDenied:   {"permission_denied", http.StatusForbidden},
	resourceExhausted:  {"resource_exhausted", http.StatusTooManyRequests},
	failedPrecondition: {"failed_precondition", http.StatusBadRequest},
	unimplemented:      {"unimplemented", http.StatusNotImplemented},
	unavailable:        {"unavailable", http.StatusServiceUnavailable},
	unauthenticated:    {"unauthenticated", http.StatusUnauthorized},
}

type connectError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// OfConnectError is OfError for a call of Connect with this content type.
func OfConnectError(d *stored.Response, contentType string) *stored.Response {
	s := ofOwn(d)
	out, e := &stored.Response{Status: inConnect[s.code].status, Header: d.Header}, connectError{inConnect[s.code].name, s.message}
	if strings.HasPrefix(contentType, "application/connect+") {
		end, _ := json.Marshal(map[string]connectError{"error": e}) // strings cannot fail
		out.Status, out.Body = http.StatusOK, append(binary.BigEndian.AppendUint32([]byte{endStreamFlag}, uint32(len(end))), end...)
	} else {
		out.Body, _ = json.Marshal(e)
		contentType = "application/json"
	}
	out.Header.Set("Content-Type", contentType)
	return out
}

// ofConnect returns the status of a unary call that has failed.
func ofConnect(res *http.Response) Status {
	var e connectError
	if body, _ := upstream.Whole(res); json.Unmarshal(body, &e) == nil {
		for code, c := range inConnect {
			if c.name == e.Code && c.status == res.StatusCode {
				return Status{code: code, message: e.Message}
			}
		}
	}
	return Status{}
}

// tooLargeToSend matches the texts of connect-go and connect-es. It is narrower than aboutSize, because it applies
// without grpc-rules too.
var tooLargeToSend = regexp.MustCompile(`message size \d+ (exceeds sendMaxBytes|is larger than configured writeMaxBytes) \d+`)

// tooLargeToTranscode matches the text of grpc-go, which a transcoder passes on, and that of Vanguard.
var tooLargeToTranscode = regexp.MustCompile(`trying to send message larger than max|` + bufferFull)

// ResponseTooLarge reports whether a 429 is how a Connect service says that it cannot send its response. The handler has
// run by then. With grpcRules, the texts of a transcoder count too.
func ResponseTooLarge(res *http.Response, grpcRules bool) bool {
	if res.StatusCode != http.StatusTooManyRequests {
		return false
	}
	return tooLargeToSend.MatchString(ofConnect(res).message) || grpcRules && tooLargeToTranscode.MatchString(transcodedMessage(res))
}

// transcodedMessage returns the message of an error in JSON. Its code is a name for a client of Connect, but a number
// for a client of REST.
func transcodedMessage(res *http.Response) string {
	var e struct{ Message string }
	body, _ := upstream.Whole(res)
	_ = json.Unmarshal(body, &e) // any other body has no message
	return e.Message
}
