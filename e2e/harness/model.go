package harness

import (
	"context"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// A Model answers with these events, in the form of OpenAI's chat completions.
const (
	FirstEvent = `data: {"choices":[{"index":0,"delta":{"content":"Hello"}}]}` + "\n\n"
	LastEvents = `data: {"choices":[{"index":0,"delta":{"content":" world"}}]}` + "\n\ndata: [DONE]\n\n"
)

// Model is a service that streams. It sends FirstEvent at once, and LastEvents after Finish. Between them, it sends as
// many random bytes as the parameter padding says.
type Model struct {
	*httptest.Server
	t *testing.T

	mu          sync.Mutex
	generations map[string]*generation // by idempotency key
}

type generation struct {
	runs     int
	finished context.Context
	finish   func()
}

// StartModel serves without TLS if config is nil.
func StartModel(t *testing.T, config *tls.Config) *Model {
	m := &Model{t: t, generations: map[string]*generation{}}
	m.Server = httptest.NewUnstartedServer(m)
	m.TLS = config
	if config == nil {
		m.Start()
	} else {
		m.StartTLS()
	}
	t.Cleanup(m.Close)
	return m
}

// count adds to the runs of a key, and returns its generation.
func (m *Model) count(key string, runs int) generation {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.generations[key] == nil {
		finished, finish := context.WithCancel(m.t.Context())
		m.generations[key] = &generation{finished: finished, finish: finish}
	}
	m.generations[key].runs += runs
	return *m.generations[key]
}

// Finish lets all runs of a key end, also later ones.
func (m *Model) Finish(key string) { m.count(key, 0).finish() }

func (m *Model) Runs(key string) int { return m.count(key, 0).runs }

func (m *Model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("Access-Control-Allow-Headers", "Idempotency-Key")
	if r.Method != http.MethodPost {
		io.WriteString(w, "a model")
		return
	}
	io.Copy(io.Discard, r.Body)
	key := r.Header.Get("Idempotency-Key")
	g := m.count(key, 1)
	w.Header().Set("Content-Type", "text/event-stream")
	io.WriteString(w, FirstEvent)
	var seed [32]byte
	copy(seed[:], key)
	paddingBytes, _ := strconv.ParseInt(r.URL.Query().Get("padding"), 10, 64)
	io.CopyN(w, rand.NewChaCha8(seed), paddingBytes)
	w.(http.Flusher).Flush()
	select {
	case <-g.finished.Done():
		io.WriteString(w, LastEvents)
	case <-r.Context().Done():
	}
}

// Stream is a response of a Model, or an error of the gateway.
type Stream struct {
	*http.Response
	t *testing.T
}

// OpenStream sends the same request as Post. After a 200, it has read FirstEvent.
func OpenStream(t *testing.T, client *http.Client, url, key string) Stream {
	t.Helper()
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(key))
	r.Header.Set("Idempotency-Key", key)
	res, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if res.StatusCode == http.StatusOK {
		first, _ := io.ReadAll(io.LimitReader(res.Body, int64(len(FirstEvent))))
		WantEqual(t, FirstEvent, string(first))
	}
	return Stream{res, t}
}

// WantEnd reads the rest, which must be LastEvents with a normal end.
func (s Stream) WantEnd() {
	s.t.Helper()
	if rest, err := io.ReadAll(s.Body); err != nil || string(rest) != LastEvents {
		s.t.Fatalf("the stream has ended with %.300q, %v", rest, err)
	}
}

// WantBreak reads the rest, which must break off.
func (s Stream) WantBreak() {
	s.t.Helper()
	if rest, err := io.ReadAll(s.Body); err == nil || os.IsTimeout(err) {
		s.t.Fatalf("the stream has not broken off, after %.300q: %v", rest, err)
	}
}
