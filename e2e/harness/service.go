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
	ids  map[string]string
}

func NewCountingService(t *testing.T) *CountingService {
	s := &CountingService{runs: map[string]int{}, ids: map[string]string{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); r.Method {
		case http.MethodGet:
			w.(http.Flusher).Flush()
			<-t.Context().Done()
		case http.MethodPost:
			s.mu.Lock()
			s.runs[string(body)]++
			s.ids[string(body)] = r.Header.Get("Hapax-Operation-Id")
			s.mu.Unlock()
			time.Sleep(20 * time.Millisecond) // so that each fault meets requests that run
			fmt.Fprintf(w, "did %s", body)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// IDOf returns the Hapax-Operation-Id with which a body has arrived, as a ledger would have it.
func (s *CountingService) IDOf(body string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids[body]
}

// Served returns how many different bodies have arrived.
func (s *CountingService) Served() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.runs))
}

func (s *CountingService) RunsOf(body string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[body]
}
