package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsender"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const sendersPage, sendersFile = "../docs/senders.md", "../examples/senders.yaml"

// pathCounter is a service that counts the requests to each path.
type pathCounter struct {
	url  string
	mu   sync.Mutex
	runs map[string]int
}

func startPathCounter(t *testing.T) *pathCounter {
	c := &pathCounter{runs: map[string]int{}}
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.runs[r.URL.Path]++
	}))
	t.Cleanup(s.Close)
	c.url = s.URL
	return c
}

func (c *pathCounter) has(want map[string]int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Equal(c.runs, want)
}

func TestEachSenderOnEachStore(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{
		"embedded": nil, "server": {"--store", harness.StartPaced(t, t.TempDir()).Addr}, "postgres": {"--store", testserver.StartPostgres(t).URL()},
	} {
		for _, inbox := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " inbox ", inbox), func(t *testing.T) { receiveFromEachSender(t, inbox, flags) })
		}
	}
}

func receiveFromEachSender(t *testing.T, inbox bool, flags []string) {
	service := startPathCounter(t)
	config := testsender.Routes(t, sendersFile, func(path string) []string {
		stores := inbox && path != "/discord-interactions"
		return []string{"upstream: " + service.url, fmt.Sprint("service: shop-", inbox), fmt.Sprint("inbox: ", stores), fmt.Sprint("prefix: ", inbox), "lease: 1h", "tolerance: 1h"}
	})
	g := harness.StartGateway(t, append(flags, "--config", config)...)
	want, began := map[string]int{}, time.Now()
	for i, round := range [][]testsender.Request{testsender.Events("a", 1, began), testsender.Events("a", 2, began), testsender.Events("b", 1, began)} {
		for _, r := range round {
			var answer harness.WebAnswer
			harness.WaitFor(t, func() bool { // as a sender does
				answer = harness.Exchange(http.MethodPost, g.URL()+r.Path, r.Body, r.Header)
				return answer.Status != http.StatusServiceUnavailable && answer.Status != http.StatusConflict
			}, "the gateway stays unavailable")
			if answer.Status != http.StatusOK {
				t.Fatalf("%s: %+v", r.Path, answer)
			}
			if path, _, _ := strings.Cut(r.Path, "?"); i != 1 { // the second round has the retries
				want[path]++
			}
		}
	}
	harness.WaitFor(t, func() bool { return service.has(want) }, "each event has not run once")
}

func TestInboxSendWithATokenOrAKey(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(sendersPage)
	if err != nil {
		t.Fatal(err)
	}
	dir, service := t.TempDir(), startPathCounter(t)
	for line := range strings.Lines(string(page)) {
		if args, ok := strings.CutPrefix(line, "openssl "); ok {
			cmd := exec.Command(testserver.Need(t, "openssl"), strings.Fields(args)...)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
		}
	}
	private, public := filepath.Join(dir, "test.key"), filepath.Join(dir, "test.pem")
	config := testsender.Routes(t, sendersFile, func(path string) []string {
		if path == "/paypal" { // the command needs no service for this inbox
			return []string{"upstream: " + service.url, "public-key-file: " + public, "inbox: true"}
		}
		return []string{"upstream: " + service.url}
	})
	url, tool := harness.StartGateway(t, "--config", config).URL(), harness.Operator{T: t, Tool: "inbox"}
	tool.Want(0, "200 OK", "send", url+"/paypal", "--config", config, "--private-key", private)
	tool.Want(0, "200 OK", "send", url+"/paypal", "--webhook", "paypal", "--audience", testsender.WebhookID, "--private-key", private)
	tool.Want(0, "200 OK", "send", url+"/postmark-inbound", "--config", config)
	tool.Want(1, "401 Unauthorized", "send", url+"/sns", "--config", config, "--private-key", private)
	tool.Want(2, "Give --private-key", "send", url+"/paypal", "--config", config)
	tool.Want(2, "has no private key in PEM", "send", url+"/paypal", "--config", config, "--private-key", public)
	tool.Want(2, "Remove --private-key", "send", url+"/gitlab", "--config", config, "--private-key", private)
	tool.Want(2, "its own test notification", "send", url+"/app-store", "--config", config)
	harness.WaitFor(t, func() bool { return service.has(map[string]int{"/paypal": 2, "/postmark-inbound": 1}) }, "the test events have not run")
}
