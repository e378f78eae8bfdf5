package grpcstatus

import (
	"cmp"
	"encoding/binary"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
)

// Status is how a call has ended. It is the zero value for a response that has no status.
type Status struct {
	code, message string
	alone         bool // it has come with 200, and without a message. A call that has sent one has run
}

// Of returns the status of a response from upstream.Once. With inBody, it also looks where gRPC-Web and Connect have it.
func Of(res *http.Response, inBody bool) Status {
	alone := res.ContentLength == 0
	switch {
	case inBody && res.StatusCode != http.StatusOK:
		return ofConnect(res)
	case res.StatusCode != http.StatusOK || !IsCall(res.Header):
		return Status{}
	case inBody && strings.HasPrefix(res.Header.Get("Content-Type"), "application/grpc-web"):
		trailer := onlyTrailer(res)
		if len(trailer["Grpc-Status"]) == 1 {
			return Status{trailer.Get("Grpc-Status"), percentDecoded(trailer.Get("Grpc-Message")), true}
		}
		alone = alone || trailer != nil && trailer["Grpc-Status"] == nil // some servers have the status in the headers
	}
	field := func(name string) string { return cmp.Or(res.Trailer.Get(name), res.Header.Get(name)) }
	return Status{field("Grpc-Status"), percentDecoded(field("Grpc-Message")), alone}
}

// IsError is false for OK, and for the zero value.
func (s Status) IsError() bool { return s.code != "" && s.code != "0" }

// A frame of gRPC-Web or Connect has one byte of flags, four of length, and the content.
const (
	frameHeadBytes = 5
	trailerFlag    = 0x80 // gRPC-Web
	endStreamFlag  = 0x02 // Connect
)

// onlyTrailer returns nil unless the body is exactly one uncompressed trailer frame.
func onlyTrailer(res *http.Response) http.Header {
	body, _ := upstream.Whole(res)
	if len(body) < frameHeadBytes || body[0] != trailerFlag || int(binary.BigEndian.Uint32(body[1:])) != len(body)-frameHeadBytes {
		return nil
	}
	trailer := http.Header{}
	for line := range strings.Lines(string(body[frameHeadBytes:])) {
		name, value, _ := strings.Cut(line, ":")
		trailer.Add(name, strings.TrimSpace(value))
	}
	return trailer
}

func percentDecoded(message string) string {
	decoded, _ := url.PathUnescape(message)
	return cmp.Or(decoded, message)
}

// bufferFull is the text of the transcoder Vanguard. It is the same for a request and for a response.
const bufferFull = `max buffer size \(\d+\) exceeded`

// aboutSize matches what gRPC's libraries say about a message that is too long. That may be the
// response, after the call has taken effect.
var aboutSize = regexp.MustCompile(`(?is)message.*(large|size)|` + bufferFull)

// Failed reports whether the call has a status other than OK.
func (s Status) Failed() bool { return s.code != "" && s.code != "0" }

// RunsAgain reports whether a retry of this call runs. The HTTP status of gRPC is always 200, so the
// rules for 401, 403, 429 and 5xx apply to the codes that stand for them.
func (s Status) RunsAgain(leaseMode bool) bool {
	switch {
	case !s.alone:
		return false
	case s.code == unauthenticated, s.code == permissionDenied:
		return true
	case s.code == resourceExhausted:
		return !aboutSize.MatchString(s.message)
	}
	return leaseMode && slices.Contains([]string{unknown, deadlineExceeded, internal, unavailable, dataLoss}, s.code)
}

// aboutReset matches what gRPC's libraries say about a stream that was reset. They make RESOURCE_EXHAUSTED and
// PERMISSION_DENIED of some resets, and a proxy that is built on them passes that on.
var aboutReset = regexp.MustCompile(`(?is)(^|[^a-z])rst.stream|goaway|enhance.your.calm|too.many.pings|bandwidth.*exhausted`)

// Doubt says why a status may not be the service's own word. It returns "" if there is no such reason.
func (s Status) Doubt() string {
	if (s.code == resourceExhausted || s.code == permissionDenied) && aboutReset.MatchString(s.message) {
		return "the gRPC status " + s.code + " is about a stream that was reset, perhaps after the call had run"
	}
	return ""
}
