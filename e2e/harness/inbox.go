package harness

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

const HostileText = "\x1b[2J\u202e\"'></pre><img id=x src=x><script>window.ran=1</script>"

// InboxScene is a gateway with inboxes, and a service that refuses bodies with the word "bug" until it is fixed.
type InboxScene struct {
	Operator
	Store, Gateway, Config string

	mu       sync.Mutex
	fixed    bool
	accepted []string // operation ids
}

func NewInboxScene(t *testing.T, routes ...string) *InboxScene {
	return NewInboxSceneOn(t, StartPaced(t, t.TempDir()).Addr, routes...)
}

func NewInboxSceneOn(t *testing.T, store string, routes ...string) *InboxScene {
	s := &InboxScene{Store: store}
	service := httptest.NewServer(s)
	t.Cleanup(service.Close)
	for i := range routes {
		routes[i] += fmt.Sprintf(", upstream: %q, inbox: true, retry-delay: 10ms, retry-for: 10ms, secret-env: SECRET", service.URL)
	}
	s.Config = WriteRoutes(t, routes...)
	s.Gateway = StartGateway(t, "--config", s.Config, "--store", s.Store).URL()
	s.Operator = OperatorAt(t, s.Store, "SECRET="+WebhookSecret)
	s.Tool = "inbox"
	return s
}

func (s *InboxScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fixed && strings.Contains(string(body), "bug") {
		http.Error(w, HostileText, http.StatusBadRequest)
	} else {
		s.accepted = append(s.accepted, r.Header.Get("Hapax-Operation-Id"))
	}
}

func (s *InboxScene) Fix() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fixed = true
}

func (s *InboxScene) Send(path string, args ...string) {
	s.T.Helper()
	s.Want(0, "200 OK", append([]string{"send", s.Gateway + path, "--config", s.Config}, args...)...)
}

// SendHostile sends an event that becomes a dead letter.
func (s *InboxScene) SendHostile() {
	s.T.Helper()
	body, _ := json.Marshal(map[string]string{"id": HostileText, "type": HostileText, "bug": "TEXT"})
	s.Send("/stripe?q=%3Cb%3E", "-H", "X-Note: <img src=x>\u202e", "--body", strings.Replace(string(body), "TEXT", "<script>window.ran=1</script>\u202e\u009b", 1))
}

// Reaches waits until all routes together have so many events in each state.
func (s *InboxScene) Reaches(waiting, dead, delivered int) {
	s.T.Helper()
	WaitFor(s.T, func() bool {
		var routes []struct{ Waiting, Dead, Delivered int }
		var sum [3]int
		s.JSON(&routes, "status")
		for _, r := range routes {
			sum = [3]int{sum[0] + r.Waiting, sum[1] + r.Dead, sum[2] + r.Delivered}
		}
		return sum == [3]int{waiting, dead, delivered}
	}, fmt.Sprintf("there are not %d waiting, %d dead and %d delivered events", waiting, dead, delivered))
}

func (s *InboxScene) WantAccepted(n int) {
	s.T.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.accepted) != n || len(slices.Compact(slices.Sorted(slices.Values(s.accepted)))) != n {
		s.T.Errorf("want %d different operations, got %q", n, s.accepted)
	}
}
