package gateway

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func gzipAt(timeSec int64, message string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.ModTime = time.Unix(timeSec, 0)
	io.WriteString(w, message)
	w.Close()
	return b.String()
}

// callGzipped sends a unary call of Connect to /pay, and waits while its key is in use.
func (g *running) callGzipped(key, body string, headers ...string) answer {
	return g.whenEnded(func() answer {
		return g.do("POST /pay", body, append(headers, "Idempotency-Key: "+key, "Content-Encoding: gzip", "Authorization: ann")...)
	})
}

const reusedInConnect = "#key-reused"

func TestTheTimeInGzipIsNotCompared(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%x", body)
	})
	g := start(t, s, oneRoute("scope: shared, grpc-rules: true"))
	first := fmt.Sprintf("%x", gzipAt(1, "book"))
	for _, timeSec := range []int64{1, 2, 0} {
		g.callGzipped("k", gzipAt(timeSec, "book")).is(t, 200, first)
		g.callGzipped("k", gzipAt(timeSec, "pen")).is(t, 400, reusedInConnect)
	}
	require.EqualValues(t, 1, s.runs.Load())
}

// afterConflict is a store that calls a function between a claim's conflict and whatever follows it.
type afterConflict struct {
	operation.Store
	then func(key string)
}

func (s afterConflict) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	got, err := s.Store.Claim(ctx, q, a)
	if got.Kind == operation.Conflict {
		s.then(q.Key)
	}
	return got, err
}

// startBesideV012 returns two gateways with one store. Without grpc-rules, the older one has the fingerprints of v0.12.
// The newer one calls between once, after its first conflict. The headers Say and Location steer the service.
func startBesideV012(t *testing.T, settings string, between func(key string)) (s *service, older, newer *running) {
	s = newService(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/reconcile":
			w.Header().Set(outcomeHeader, "nothing-done")
		case r.Header.Get("Location") != "":
			http.Redirect(w, r, r.Header.Get("Location"), http.StatusTemporaryRedirect)
		default:
			w.Header()[outcomeHeader] = r.Header["Say"]
			fmt.Fprint(w, "run ", s.runs.Load())
		}
	})
	store := newStore(t)
	return s, startOn(t, store, s.URL, oneRoute(settings)), startWatched(t, store, s, oneRoute(settings+", grpc-rules: true"), between)
}

func startWatched(t *testing.T, store *testserver.Server, s *service, file string, between func(key string)) *running {
	g := newGateway(t, &redis.Options{Addr: store.Addr, ReadTimeout: patience, DialTimeout: patience}, s.URL, file)
	var once sync.Once
	if service := &g.firstRoute().service; between != nil {
		service.Store = afterConflict{service.Store, func(key string) { once.Do(func() { between(key) }) }}
	}
	g.runPatiently()
	return g
}

func TestAGzippedRetryFindsTheRecordOfV012(t *testing.T) {
	t.Parallel()
	book := gzipAt(1, "book")
	for _, mode := range []string{"hold", "lease", "strict"} {
		s, older, newer := startBesideV012(t, "scope: authorization, status-path: /status, mode: "+mode, nil)
		older.callGzipped("old", book).is(t, 200, "run 1")
		newer.callGzipped("old", book).is(t, 200, "run 1")
		newer.callGzipped("old", gzipAt(2, "book")).is(t, 400, reusedInConnect)
		newer.callGzipped("old", gzipAt(1, "pen")).is(t, 400, reusedInConnect)
		newer.do("GET /status/old", "", "Authorization: ann").is(t, 200, "completed")

		newer.callGzipped("new", book).is(t, 200, "run 2")
		older.callGzipped("new", book).is(t, 422, "key-reused")
		newer.do("GET /status/new", "", "Authorization: ann").is(t, 200, "completed")
		require.EqualValues(t, 2, s.runs.Load(), mode)
	}
}

func TestAGzippedRetryContinuesAnOperationOfV012(t *testing.T) {
	t.Parallel()
	book := gzipAt(1, "book")
	s, older, newer := startBesideV012(t, "scope: shared", nil)
	older.callGzipped("released", book, "Say: nothing-done").is(t, 200, "run 1")
	for _, g := range []*running{newer, newer, older} {
		g.callGzipped("released", book).is(t, 200, "run 2")
	}
	older.callGzipped("unknown", book, "Say: unknown").is(t, 200, "run 3")
	newer.callGzipped("unknown", book).is(t, 400, "#outcome-unknown")

	// The target ends with the call's own path. So after a conflict, the retry would look like the request that follows.
	older.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	newer.client.CheckRedirect = older.client.CheckRedirect
	older.callGzipped("moved", book, "Location: /v2/pay").is(t, 307, "")
	newer.callGzipped("moved", book).is(t, 307, "")
	for timeSec := range int64(3) {
		newer.do("POST /v2/pay", gzipAt(timeSec+1, "book"), "Idempotency-Key: moved", "Content-Encoding: gzip").is(t, 200, "run 5")
	}
	require.EqualValues(t, 5, s.runs.Load())
}

func TestAGzippedRetryAsksTheReconcilerAboutAnOperationOfV012(t *testing.T) {
	t.Parallel()
	book := gzipAt(1, "book")
	s, older, newer := startBesideV012(t, "scope: shared, reconcile: /reconcile, reconcile-after: 10ms", nil)
	older.callGzipped("k", book, "Say: unknown").is(t, 200, "run 1")
	var ran answer
	until(t, func() bool {
		ran = newer.callGzipped("k", book)
		return ran.status == http.StatusOK
	})
	require.Equal(t, "/pay", s.last.Load().URL.Path)
	older.callGzipped("k", book).is(t, 200, ran.body)
	newer.callGzipped("k", book).is(t, 200, ran.body)
}

func TestARecordChangesBetweenTheTwoFingerprints(t *testing.T) {
	t.Parallel()
	book := gzipAt(1, "book")
	for name, c := range map[string]struct {
		expires bool
		rival   string // what the older gateway gets meanwhile
		status  int
		want    string
	}{
		"it is released":                   {false, "", 200, "run 2"},
		"a rival takes the released key":   {false, book, 200, "run 2"},
		"it expires":                       {true, "", 200, "run 2"},
		"a rival takes the expired key":    {true, book, 200, "run 2"},
		"a rival with today's fingerprint": {true, gzipAt(0, "book"), 400, reusedInConnect},
	} {
		t.Run(name, func(t *testing.T) {
			conflict, resume := make(chan string), make(chan struct{})
			s, older, newer := startBesideV012(t, "scope: shared", func(key string) { conflict <- key; <-resume })
			older.callGzipped("k", book, "Say: nothing-done").is(t, 200, "run 1")
			retry := newer.inBackground(func() answer { return newer.callGzipped("k", book) })
			if key := <-conflict; c.expires {
				require.Equal(t, 1, testserver.Delete(t, older.store.Redis(), key))
			}
			if c.rival != "" {
				older.callGzipped("k", c.rival).is(t, 200, "run 2")
			}
			close(resume)
			(<-retry).is(t, c.status, c.want)
			newer.callGzipped("k", book).is(t, 200, "run 2")
			require.EqualValues(t, 2, s.runs.Load())
		})
	}
}
