package gateway

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// doomedShop has 2 MB of responses and a waiting webhook of 300 KB, in a store that will lose its directory.
type doomedShop struct {
	t        *testing.T
	service  *harness.CountingService
	embedded bool
	dir      string
	gateway  *harness.WebProgram
	server   *harness.Server // the gateway's process, if the store is embedded
	store    []string        // the flags that name it
}

const doomedPayments = 20

var doomedEvent = `{"id":"evt_1","type":"paid","text":"` + strings.Repeat("w", 300_000) + `"}`

func eachDoomedShop(t *testing.T, test func(t *testing.T, s *doomedShop)) {
	t.Parallel()
	testserver.NeedRoot(t)
	for name, embedded := range map[string]bool{"a gateway": true, "a server": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &doomedShop{t: t, service: harness.NewCountingService(t), embedded: embedded, dir: testserver.SocketDir(t) + "/data"}
			harness.WantEqual(t, nil, os.Mkdir(s.dir, 0o700))
			s.start()
			s.payAll(http.StatusOK)
			harness.WaitFor(t, func() bool { return strings.Contains(s.inbox("status"), "/hook") }, "the inbox is unknown")
			s.inbox("pause", "/hook")
			s.sendEvent()
			test(t, s)
		})
	}
}

// start keeps the results of a server on disk. Those of an embedded store stay in memory.
func (s *doomedShop) start() {
	s.store = []string{"--dir", s.dir}
	if !s.embedded {
		s.server = harness.Start(s.t, s.dir, "--results-on-disk-after", "0", "--idem-protect", "yes")
		s.store = []string{"--store", "redis://" + s.server.Addr}
	}
	routes := harness.WriteRoutes(s.t, fmt.Sprintf("path: /pay, upstream: %q, scope: shared", s.service.URL),
		fmt.Sprintf("path: /hook, upstream: %q, webhook: stripe, secret-env: SECRET, inbox: true, retry-delay: 1h", s.service.URL))
	s.gateway = harness.StartGateway(s.t, append(s.store, "--config", routes, "--stop-delay", "0s")...)
	if s.embedded {
		s.server = s.gateway.Server
	}
}

// payAll sends each payment, which must have been charged once in all.
func (s *doomedShop) payAll(status int) {
	s.t.Helper()
	for i := range doomedPayments {
		body := fmt.Sprint(i, strings.Repeat("p", 100_000))
		answer := harness.Exchange(http.MethodPost, s.gateway.URL()+"/pay", body, http.Header{"Idempotency-Key": {fmt.Sprint("order-", i)}})
		harness.WantEqual(s.t, 1, s.service.RunsOf(body))
		harness.WantEqual(s.t, status, answer.Status)
	}
}

func (s *doomedShop) inbox(args ...string) string {
	s.t.Helper()
	code, output := harness.RunHapax(s.t, nil, append(append([]string{"inbox"}, args...), s.store...)...)
	if code != 0 {
		s.t.Fatalf("hapax inbox %v: %s", args, output)
	}
	return output
}

func (s *doomedShop) sendEvent() { s.send(doomedEvent) }

func (s *doomedShop) send(event string) {
	harness.OutputOf(s.t, nil, "env", "SECRET="+harness.WebhookSecret, harness.HapaxProgram(s.t), "inbox", "send", s.gateway.URL()+"/hook",
		"--webhook", "stripe", "--secret-env", "SECRET", "--body-file", harness.CreateFile(s.t, s.t.TempDir()+"/event", event))
}

// loseAndStop puts a small disk in the place of the directory. The old files are not on it, so its free space is exact.
func (s *doomedShop) loseAndStop(freeBytes int64) {
	disk, _ := harness.SmallDisk(s.t)
	var stat syscall.Statfs_t
	harness.WantEqual(s.t, nil, syscall.Statfs(disk, &stat))
	harness.WantEqual(s.t, nil, os.WriteFile(disk+"/other", make([]byte, int64(stat.Bavail)*stat.Bsize-freeBytes), 0o600))
	harness.WantEqual(s.t, nil, os.Rename(s.dir, s.dir+"-old"))
	harness.WantEqual(s.t, nil, os.Symlink(disk, s.dir))
	s.server.AwaitLog("A rescue needs about")
	harness.WantEqual(s.t, 0, s.server.Stop(syscall.SIGTERM))
	if !s.embedded {
		s.gateway.Kill()
	}
}

// restore brings the shop back. Retries get no response, and are not charged again.
func (s *doomedShop) restore(missingResults int) {
	output := harness.MustRun(s.t, "restore", s.dir+"/rescue.hsnap", "--dir", s.dir+"-new", "--resume")
	harness.WantText(s.t, "restore", output, fmt.Sprintf("missing results: %d.", missingResults))
	s.dir += "-new"
	s.start()
	s.payAll(http.StatusServiceUnavailable)
	harness.WantPost(s.t, s.gateway.URL()+"/pay", "new", http.StatusOK)
	s.inbox("resume", "/hook")
}

func (s *doomedShop) awaitDelivery() {
	harness.WaitFor(s.t, func() bool { return strings.Contains(s.inbox("list", "--state", "delivered"), "evt_1") }, "the webhook is lost")
	harness.WantEqual(s.t, 1, s.service.RunsOf(doomedEvent))
}

func TestARescueWithoutSpaceForTheResponses(t *testing.T) {
	eachDoomedShop(t, func(_ *testing.T, s *doomedShop) {
		s.loseAndStop(1 << 20)
		s.restore(doomedPayments)
		s.awaitDelivery()
	})
}

// The commands are those of rescue.md.
func TestARescueWithoutSpaceForTheInbox(t *testing.T) {
	eachDoomedShop(t, func(t *testing.T, s *doomedShop) {
		s.loseAndStop(128 << 10)
		s.restore(doomedPayments + 1)
		harness.WaitFor(t, func() bool { return strings.Contains(s.inbox("list", "--json"), "BADRECORD") }, "the lost webhook is not listed")
		s.inbox("drop", "evt_1", "--yes")
		s.sendEvent()
		s.awaitDelivery()
	})
}

// The backup has all responses and the first webhook, but not the payment and the webhook after it.
func TestARescueWithoutSpaceTakesItsResultsFromABackup(t *testing.T) {
	eachDoomedShop(t, func(t *testing.T, s *doomedShop) {
		backups := t.TempDir()
		harness.MustRun(t, "backup", s.dir, backups)
		payLate := func() int {
			return harness.Exchange(http.MethodPost, s.gateway.URL()+"/pay", "late", http.Header{"Idempotency-Key": {"late"}}).Status
		}
		harness.WantEqual(t, http.StatusOK, payLate())
		lateEvent := `{"id":"evt_2","type":"paid"}`
		s.send(lateEvent)
		s.loseAndStop(128 << 10)

		output := harness.MustRun(t, "restore", s.dir+"/rescue.hsnap", "--dir", s.dir+"-new", "--resume", "--results-from", backups)
		harness.WantText(t, "restore", output, fmt.Sprintf("took %d results", doomedPayments+1))
		harness.WantText(t, "restore", output, "missing results: 2.")
		s.dir += "-new"
		s.start()
		s.payAll(http.StatusOK)
		harness.WantEqual(t, http.StatusServiceUnavailable, payLate())
		harness.WantEqual(t, 1, s.service.RunsOf("late"))
		s.inbox("resume", "/hook")
		s.awaitDelivery()

		harness.WaitFor(t, func() bool { return strings.Contains(s.inbox("list", "--json"), "BADRECORD") }, "the lost webhook is not listed")
		s.inbox("drop", "evt_2", "--yes")
		s.send(lateEvent)
		harness.WaitFor(t, func() bool { return s.service.RunsOf(lateEvent) == 1 }, "the resent webhook is lost")
	})
}

func TestARescueWithoutAnySpace(t *testing.T) {
	eachDoomedShop(t, func(t *testing.T, s *doomedShop) {
		s.loseAndStop(0)
		harness.WantText(t, "the log", s.server.Log.String(), "Nothing is saved")
		var next *harness.Server
		if s.embedded {
			s.gateway.Launch()
			next = s.gateway.Server
		} else {
			next = harness.Launch(t, s.dir)
		}
		harness.WantEqual(t, 1, next.Wait())
		harness.WantText(t, "the next start", next.Log.String(), "Restore a backup")
	})
}
