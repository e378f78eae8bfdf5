package attempt

import (
	"io"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/grpcstatus"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// record is an upstream.Recorder. It lets the client follow a response that may be streamed.
func (a *Attempt) record(res *http.Response, body io.Reader) (again io.Reader, sizeBytes int) {
	if !mayStream(res) {
		return body, -1
	}
	removeHopByHop(res.Header)
	return a.Client.Follow(res, body)
}

// mayStream reports whether the head shows that the response will be stored, and that the gateway can hold its end
// back until then. A call of gRPC has its status at the end, and that status can release the key.
func mayStream(res *http.Response) bool {
	status, word := res.StatusCode, Said(res.Header)
	isStored := status/100 == 2 && (word == "" || word == operation.Finished) && !grpcstatus.IsCall(res.Header)
	endsByItself := status == http.StatusNoContent || status == http.StatusResetContent || res.Header["Content-Length"] != nil
	return isStored && !endsByItself
}
