//go:build integration

package outage

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// operation is a key, and the path of its mode.
type operation struct{ key, mode string }

// event is the webhook that an inbox delivers.
var event = operation{"event", "inbox"}

// What a call ends with. Anything else is a status and a text.
const (
	done        = "done"
	inProgress  = "in progress"
	unknown     = "outcome unknown"
	unavailable = "store unavailable"
)

// process is a gateway, or a worker that uses a library and answers like a gateway: it runs the operation that is
// posted to /lease or /hold. Its work is to post the key to WORK_URL.
type process struct{ *harness.WebProgram }

func (p process) run(op operation) string {
	switch status, body := harness.Post(p.URL()+"/"+op.mode, op.key); {
	case status == http.StatusOK:
		return done
	case status == http.StatusServiceUnavailable:
		return unavailable
	case status == http.StatusConflict && strings.Contains(body, "in-progress"):
		return inProgress
	case status == http.StatusConflict && strings.Contains(body, "outcome-unknown"):
		return unknown
	default:
		return fmt.Sprint(status, " ", body)
	}
}

type client struct {
	name                 string
	start                func(*scene, route) process
	hasInbox, onPostgres bool
}

var clients = []client{
	{name: "gateway", start: startGateway, hasInbox: true},
	{name: "gateway-postgres", start: startGateway, hasInbox: true, onPostgres: true},
	{name: "go", start: func(s *scene, r route) process { return startWorker(s, r, self(s.t), asGoWorker) }},
	{name: "python", start: func(s *scene, r route) process {
		return startWorker(s, r, "PYTHONPATH=../clients/python/src", os.Getenv(pythonVariable), "outage/testdata/worker.py")
	}},
	{name: "ioredis", start: func(s *scene, r route) process {
		return startWorker(s, r, "node", "outage/testdata/worker.mjs", "ioredis")
	}},
	{name: "node-redis", start: func(s *scene, r route) process {
		return startWorker(s, r, "node", "outage/testdata/worker.mjs", "redis")
	}},
	{name: "java", start: func(s *scene, r route) process {
		return startWorker(s, r, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", os.Getenv(classPathVariable), "Worker")
	}},
}

func startGateway(s *scene, r route) process {
	shared := fmt.Sprintf("upstream: %q, service: shop, ", s.work.url)
	routes := harness.WriteRoutes(s.t,
		shared+"path: /lease, scope: shared, mode: lease, prefix: lease",
		shared+"path: /hold, scope: shared, reconcile: /reconcile",
		shared+"path: /inbox, webhook: github, secret-env: SECRET, inbox: true")
	return process{harness.StartGateway(s.t, "--config", routes, "--store", s.url(r))}
}

// startWorker passes the port as the last argument.
func startWorker(s *scene, r route, command ...string) process {
	port := testserver.FreePort(s.t)
	command = append([]string{"env", "STORE_URL=" + s.url(r), "WORK_URL=" + s.work.url}, append(command, port)...)
	return process{harness.StartWebProgram(s.t, ".", port, command...)}
}

func goWorker(port string) {
	options, err := redis.ParseURL(os.Getenv("STORE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	options.ContextTimeoutEnabled = true
	client := hapax.New(redis.NewClient(options))
	post := func(path, key string) error {
		response, err := http.Post(os.Getenv("WORK_URL")+path, "text/plain", strings.NewReader(key))
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	modes := map[string]hapax.RunOptions{
		"/lease": {Mode: hapax.ModeLease},
		"/hold": {Reconcile: func(_ context.Context, attempt hapax.Unresolved) (hapax.Verdict, error) {
			return hapax.DidNotHappen(), post("/reconcile", attempt.ID)
		}},
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+port, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		work := func(context.Context, *hapax.Operation) (any, error) { return "paid", post("/", key) }
		switch _, err := client.Run(context.Background(), key, work, modes[r.URL.Path]); {
		case errors.Is(err, hapax.ErrInProgress):
			http.Error(w, "in-progress", http.StatusConflict)
		case errors.Is(err, hapax.ErrStoreUnavailable):
			w.WriteHeader(http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})))
}
