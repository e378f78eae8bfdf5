package httpidem

import (
	"net/http"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// Unresolved is an attempt whose outcome is unknown. Its ID and Fence are those of [Operation].
type Unresolved = hapax.Unresolved

// Verdict is the answer of Config.Reconcile. The zero value means that it does not know.
type Verdict struct {
	kind     operation.Kind
	response *stored.Response
}

// Happened says that the attempt took effect. Every retry gets this response, without cookies and
// the headers of the connection.
func Happened(status int, header http.Header, body []byte) Verdict {
	kept := httpop.StoredHeader(canonical(header), []string{"*"})
	delete(kept, httpop.StampHeader) // it gets none, because the retry that has asked may differ from the request that has run
	return Verdict{operation.Done, &stored.Response{Status: status, Header: kept, Body: body}}
}

// DidNotHappen says that the attempt had no effect, and can no longer have one. The retry runs the handler.
func DidNotHappen() Verdict { return Verdict{kind: operation.NotDone} }

// forRunner takes the answer of Config.Reconcile.
func (v Verdict) forRunner(s *httpop.Service, err error) operation.Verdict {
	out := operation.Verdict{Kind: v.kind}
	if err == nil && v.response != nil {
		out.Result = s.Result(v.response)
		_, err = stored.Decode(out.Result)
	}
	if err != nil {
		return operation.Verdict{Detail: err.Error()}
	}
	return out
}
