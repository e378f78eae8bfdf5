//go:build integration

package outage

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// quick begins the keys whose work ends at once.
const quick = "quick-"

// work is the service that all processes call. A request's body is the key. The first run of each key lasts until finish.
type work struct {
	url    string
	finish func()

	mu    sync.Mutex
	begun map[string]int
	asked int
}

func newWork(t *testing.T) *work {
	finished := make(chan struct{})
	w := &work{begun: map[string]int{}, finish: sync.OnceFunc(func() { close(finished) })}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /reconcile", func(rw http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.asked++
		rw.Header().Set("Hapax-Operation-Id", r.Header.Get("Hapax-Operation-Id"))
		rw.Header().Set("Hapax-Outcome", "nothing-done")
	})
	routes.HandleFunc("POST /", func(_ http.ResponseWriter, r *http.Request) {
		key, _ := io.ReadAll(r.Body)
		if w.begin(string(key)) == 1 && !strings.HasPrefix(string(key), quick) {
			<-finished
		}
	})
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	t.Cleanup(w.finish)
	w.url = server.URL
	return w
}

func (w *work) begin(key string) (runs int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun[key]++
	return w.begun[key]
}

func (w *work) runs(key string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.begun[key]
}

// questions returns how often a reconciler was asked.
func (w *work) questions() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.asked
}
