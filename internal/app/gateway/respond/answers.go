package respond

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"

	"github.com/hapaxkv/hapax/internal/app/gateway/attempt"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

// This file has the answers that are no errors, and that the service has not just written.

// Replay sends a stored response. The profile says how a replay is marked.
func (w *Responder) Replay(s *stored.Response, profile httpop.Profile) {
	if w.is(stateLate) { // another attempt has finished while this one connected
		return
	}
	w.setReplayHeader(s.Header, profile)
	w.WriteHeader(s.Status)
	_ = w.send(s.Body, 0)
}

func (w *Responder) setReplayHeader(stored http.Header, profile httpop.Profile) {
	h := w.Header()
	maps.Copy(h, stored)
	profile.MarkReplay(h)
	profile.Echo(h, w.Request.Header)
	w.shareWithOrigin(h)
	attempt.UnfoldTrailers(h)
}

// Acknowledge tells a sender that the inbox has stored its new event.
func (w *Responder) Acknowledge(body string) {
	maps.Copy(w.Header(), acknowledgement(body).Header)
	w.WriteHeader(http.StatusOK)
	_, _ = io.WriteString(w, body)
}

// AcknowledgeAgain is Acknowledge for a duplicate, and is marked as a replay.
func (w *Responder) AcknowledgeAgain(body string, profile httpop.Profile) {
	w.Replay(acknowledgement(body), profile)
}

// acknowledgement is the gateway's own answer to an event.
func acknowledgement(body string) *stored.Response {
	s := &stored.Response{Status: http.StatusOK, Body: []byte(body)}
	if json.Valid(s.Body) {
		s.Header = http.Header{"Content-Type": {"application/json"}}
	} else if body != "" {
		s.Header = http.Header{"Content-Type": {"text/plain; charset=utf-8"}}
	}
	return s
}

// SendJSON sends a value that no cache may keep.
func (w *Responder) SendJSON(value any) {
	w.writeJSONHeader()
	_ = json.NewEncoder(w).Encode(value) // the client may have left
}

func (w *Responder) writeJSONHeader() {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	w.shareWithOrigin(h)
	w.WriteHeader(http.StatusOK)
}

// ListMethods answers an OPTIONS that may not be forwarded.
func (w *Responder) ListMethods() {
	w.Header().Set("Allow", usualMethods)
	w.WriteHeader(http.StatusOK)
}
