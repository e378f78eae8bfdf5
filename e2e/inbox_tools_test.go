package e2e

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

	"github.com/hapaxkv/hapax/internal/app/gateway/webhook"
)

const hostileText = "\x1b[2J\u202e\"'></pre><img id=x src=x><script>window.ran=1</script>"

// inboxScene is a gateway with inboxes, and a service that refuses bodies with the word "bug" until it is fixed.
type inboxScene struct {
	operator
	store, gateway, config string

	mu       sync.Mutex
	fixed    bool
	accepted []string // operation ids
}

func newInboxScene(t *testing.T, routes ...string) *inboxScene {
	return newInboxSceneOn(t, startPaced(t, t.TempDir()).addr, routes...)
}

func newInboxSceneOn(t *testing.T, store string, routes ...string) *inboxScene {
	s := &inboxScene{store: store}
	service := httptest.NewServer(s)
	t.Cleanup(service.Close)
	for i := range routes {
		routes[i] += fmt.Sprintf(", upstream: %q, inbox: true, retry-delay: 10ms, retry-for: 10ms, secret-env: SECRET", service.URL)
	}
	s.config = writeRoutes(t, routes...)
	s.gateway = startGateway(t, "--config", s.config, "--store", s.store).url()
	s.operator = operatorAt(t, s.store, "SECRET="+webhookSecret)
	s.tool = "inbox"
	return s
}

func (s *inboxScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fixed && strings.Contains(string(body), "bug") {
		http.Error(w, hostileText, http.StatusBadRequest)
	} else {
		s.accepted = append(s.accepted, r.Header.Get("Hapax-Operation-Id"))
	}
}

func (s *inboxScene) fix() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fixed = true
}

func (s *inboxScene) send(path string, args ...string) {
	s.t.Helper()
	s.want(0, "200 OK", append([]string{"send", s.gateway + path, "--config", s.config}, args...)...)
}

// sendHostile sends an event that becomes a dead letter.
func (s *inboxScene) sendHostile() {
	s.t.Helper()
	body, _ := json.Marshal(map[string]string{"id": hostileText, "type": hostileText, "bug": "TEXT"})
	s.send("/stripe?q=%3Cb%3E", "-H", "X-Note: <img src=x>\u202e", "--body", strings.Replace(string(body), "TEXT", "<script>window.ran=1</script>\u202e\u009b", 1))
}

// reaches waits until all routes together have so many events in each state.
func (s *inboxScene) reaches(waiting, dead, delivered int) {
	s.t.Helper()
	waitFor(s.t, func() bool {
		var routes []struct{ Waiting, Dead, Delivered int }
		var sum [3]int
		s.json(&routes, "status")
		for _, r := range routes {
			sum = [3]int{sum[0] + r.Waiting, sum[1] + r.Dead, sum[2] + r.Delivered}
		}
		return sum == [3]int{waiting, dead, delivered}
	}, fmt.Sprintf("there are not %d waiting, %d dead and %d delivered events", waiting, dead, delivered))
}

func (s *inboxScene) wantAccepted(n int) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.accepted) != n || len(slices.Compact(slices.Sorted(slices.Values(s.accepted)))) != n {
		s.t.Errorf("want %d different operations, got %q", n, s.accepted)
	}
}

func TestInboxCommands(t *testing.T) {
	t.Parallel()
	inboxCommands(t, startPaced(t, t.TempDir()).addr)
}

func inboxCommands(t *testing.T, store string) {
	s := newInboxSceneOn(t, store, "path: /stripe, webhook: stripe", "path: /github, webhook: github, order-by: 'body:$.id'")
	s.sendHostile()
	s.send("/stripe", "--id", "evt_1", "--type", "invoice.paid")
	s.send("/github", "--id", "d-1", "--body", "bug\x01\xff")
	s.reaches(0, 2, 1)
	s.want(0, `"\x1b[2J\u202e\"'>`, "list", "--state", "dead", "--route", "/stripe")
	s.want(0, `  | \x1b[2J\u202e`, "show", hostileText)
	s.want(0, `"body_base64": "YnVnAf8="`, "show", "d-1", "--json")
	if body, err := s.command("show", "d-1", "--body").Output(); err != nil || string(body) != "bug\x01\xff" {
		t.Errorf("--body prints %q, %v", body, err)
	}
	s.want(0, "No events found", "list", "--type", "invoice.paid", "--older", "1h")
	shortID := strings.Fields(strings.Split(s.want(0, "evt_1", "list", "--type", "invoice.paid", "--since", "1h"), "\n")[1])[0]
	s.want(0, "Attempt 1 at", "show", shortID)

	s.want(0, `No event has the type "invoice". Events have `, "list", "--type", "invoice")
	s.want(0, "d-1", "list", "--url", "/github", "--status", "4xx", "--since", "3d", "--route", "/github/{tenant}")
	s.want(2, "a class such as 5xx", "list", "--status", "bad")
	firstPage := strings.Fields(s.want(0, "For the next page", "list", "--limit", "2"))
	if rest := s.want(0, "d-1", "list", "--after", firstPage[slices.Index(firstPage, "--after")+1]); strings.Contains(rest, "evt_1") {
		t.Errorf("the second page repeats the first: %s", rest)
	}
	s.want(1, "401", "send", s.gateway+"/stripe", "--webhook", "github", "--secret-env", "SECRET")
	waitFor(t, func() bool {
		return strings.Contains(s.want(0, "dead letters", "status"), "Refused webhooks: 1 so far")
	}, "the refusal has left no trace")
	s.want(0, `400 Bad Request: "\x1b[2J\u202e`, "status")
	waitFor(t, func() bool {
		return strings.Contains(s.want(0, "", "status"), `"order-by: body:$.id" has found no value in 1 event`)
	}, "the setting is not named")
	s.want(0, "header:Stripe-Signature is missing", "status", "--json")

	s.want(2, "select the events", "retry", "--yes")
	s.want(2, "must not be empty", "drop", "--type", "", "--yes")
	s.want(2, "waiting, delivered or dead", "list", "--state", "failed")
	s.want(2, "say --yes", "retry", "--state", "dead")
	s.want(2, "name one, or say --all", "pause")
	s.want(3, "These routes have one: /github, /stripe", "list", "--route", "/other")
	s.want(3, "no such event: evt_9", "drop", "evt_1", "evt_9", "--yes")
	s.want(4, "not delivered", "erase", "d-1", "--yes")
	s.want(0, "NEVER DELIVERED", "drop", "--state", "dead", "--dry-run")
	s.want(0, "Dropped 1 of 1 event.", "drop", "--route", "/github", "--yes")

	s.fix()
	s.want(0, "Paused /stripe", "pause", "/stripe")
	s.want(0, `The route "/stripe" is paused`, "retry", "--state", "dead", "--dry-run")
	s.want(0, "Left alone, because of the state: 1 event. To select such events, add --state delivered.", "retry", "--route", "/stripe", "--yes")
	s.want(0, "paused", "status")
	s.want(0, `"waits_for": "resume"`, "list", "--json")
	s.reaches(1, 0, 1)
	s.want(0, "Resumed /stripe", "resume", "--all")
	s.reaches(0, 0, 2)
	s.want(0, "HAPPENS TWICE", "retry", "evt_1", "--yes")
	s.reaches(0, 0, 2)
	s.want(0, "Erased 1 of 1 event.", "erase", "evt_1", "--yes")
	s.want(0, "The request is erased.", "show", shortID)
	s.send("/stripe", "--id", "evt_1")
	s.reaches(0, 0, 2)
	s.wantAccepted(3)
}

func TestInboxSendPlaysEachSender(t *testing.T) {
	t.Parallel()
	routes := []string{"path: /custom, webhook: custom, id: 'body:data.id', event-type: 'header:Kind', signature-header: S, signature-prefix: 'h=', " +
		"timestamp: 'signature:ts=', signed: '{timestamp}{url}{body}'"}
	for sender := range webhook.Senders {
		if sender != "adyen" { // its secret is in hex
			routes = append(routes, fmt.Sprintf("path: /%s, webhook: %[1]s", sender))
		}
	}
	s := newInboxScene(t, slices.Clone(routes)...)
	for _, route := range routes {
		s.send(strings.TrimSuffix(strings.Fields(route)[1], ","), "--id", "e1", "--type", "paid")
	}
	s.reaches(0, 0, len(routes))
	s.want(0, fmt.Sprint("Erased ", len(routes), " of"), "erase", "--type", "paid", "--sender-id", "e1", "--yes")
	s.want(1, "401 Unauthorized", "send", s.gateway+"/stripe", "--webhook", "github", "--secret-env", "SECRET")
	s.want(2, "no webhook route", "send", s.gateway+"/other", "--config", s.config)
	s.want(2, "body:id is missing", "send", s.gateway+"/stripe", "--config", s.config, "--body", "text")
}

// consoleInbox is a story of TestConsoleInBrowser.
func consoleInbox(t *testing.T, b browser) {
	s := newInboxScene(t, "path: /stripe, webhook: stripe")
	s.sendHostile()
	s.reaches(0, 1, 0)
	isText := func(texts ...string) {
		t.Helper()
		b.sees(texts...)
		if got := b.eval(`[window.ran, document.querySelector("main img, main script"), /[\u202e\x1b\x9b]/.test(document.body.textContent)]`); got != ",,false" {
			t.Fatalf("a stranger's text is not text on %s: %s", b.eval("location"), got)
		}
	}
	c := startConsole(t, nil, "--store", s.store)
	b.open(c.link)
	b.sees("1 webhook is a dead letter.")
	b.follow("#health a")
	isText("Dead letters", `\x1b[2J\u202e"'></pre><img`)
	b.follow("#events td a")
	isText("400 Bad Request", "X-Note: <img src=x>", `"bug": "<script>window.ran=1</script>\u202e\u009b"`)
	b.follow(`#change [value="retry"]`)
	isText("Retry 1 event?")
	b.open(c.base + "/inbox")
	b.follow(".route button")
	b.sees("Paused")
	s.fix()
	b.follow("#retry-dead")
	b.follow("#confirm button")
	b.sees("Retried 1 of 1 event.")
	b.follow(".primary")
	b.sees("Waiting\n1")
	b.follow(".route button")
	b.sees("Delivered\n1") // without a reload
	b.write("id", "evt_other")
	b.follow("#find button")
	b.sees("No event fits this search.")
	b.open(c.base + "/inbox?state=delivered")
	b.follow(`#events [value="retry"]`)
	b.sees("HAPPENS TWICE")
	b.follow("#confirm button")
	s.reaches(0, 0, 1)
	s.wantAccepted(2)
	b.follow("#look")
	b.follow(`#change [value="erase"]`)
	b.follow("#confirm button")
	b.follow("#look")
	b.sees("The request is erased.", "Replay's id")
}
