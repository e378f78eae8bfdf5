package harness

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// CountingService counts how often each body has arrived. A GET of /download does not end until the test does.
type CountingService struct {
	*httptest.Server
	mu   sync.Mutex
	runs map[string]int
}

func NewCountingService(t *testing.T) *CountingService {
	s := &CountingService{runs: map[string]int{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); r.Method {
		case http.MethodGet:
			w.(http.Flusher).Flush()
			<-t.Context().Done()
		case http.MethodPost:
			s.mu.Lock()
			s.runs[string(body)]++
			s.mu.Unlock()
			time.Sleep(20 * time.Millisecond) // so that each fault meets requests that run
			fmt.Fprintf(w, "did %s", body)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *CountingService) RunsOf(body string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[body]
}
