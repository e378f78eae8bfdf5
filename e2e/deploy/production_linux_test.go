package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// A clone may lack the history, so this test upgrades from today's programs. TestProductionFromTheLastRelease builds
// the released ones.
func TestProductionAsThePageSays(t *testing.T) {
	t.Parallel()
	goToProduction(t, harness.HapaxProgram(t), todaysServer(t))
}

func todaysServer(t *testing.T) string {
	bin, err := harness.ServerBinary()
	harness.WantEqual(t, nil, err)
	return bin
}

// goToProduction runs all commands of the page in order, while payments arrive. It first installs the given programs.
func goToProduction(t *testing.T, olderHapax, olderServer string) {
	testserver.Need(t, "rclone")
	s := newSite(t)
	first := s.machines[0]
	s.unpack(olderHapax, olderServer)
	s.follow("Install")
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	s.follow("TLS and users")
	s.follow("Memory and disk")
	s.putRoutes(s.steps[0])
	s.follow("Start the server and the gateway")
	stopPaying := s.payments.begin()

	alerts := s.follow("Alerts")
	config := first.local.Replace(harness.FencedBlocks(alerts, "yaml")[0].Text)
	harness.OutputOf(t, nil, testserver.Need(t, "promtool"), "check", "config", harness.CreateFile(t, s.archive+"/prometheus.yaml", config))
	targets := regexp.MustCompile(`127[\d.]+:\d+`).FindAllString(config, -1)
	harness.WaitForPage(t, "http://"+targets[3]+"/metrics", "hapax_gateway_store_up 1")
	wantNoAlert(t, targets[0])
	s.payments.awaitMore()
	s.askSupport(alerts)

	s3 := harness.StartS3(t)
	harness.CreateFile(t, first.root+"/etc/hapax/rclone.conf", s3.Config)
	s.follow("Backups")
	s3.AwaitGeneration(first.units[followUnit].Log, "1")
	s.wantTailIn(s3)
	threeNodes := s.follow("Three nodes")
	s.payments.awaitMore()
	s.follow("Upgrade")
	s.payments.awaitMore()
	backedUp := s.payments.acknowledged()
	first.awaitNextGeneration(s3)
	s.follow("Roll back")
	s.payments.awaitMore()
	stopPaying()
	s.payments.wantReplays(s.payments.acknowledged())
	first.run(s.archive, "./hapax cluster status --wait 10m")
	wantNoAlert(t, targets[:3]...)
	harness.WantText(t, "a customer's payment", first.run(s.archive, "./hapax ops find --caller 'Bearer shop' --limit 1 --json"), `"ttl_ms": 25`) // 30 days
	harness.WantText(t, "the audit file", string(harness.Read(t, first.root+"/var/log/hapax/audit.jsonl")), `"user":"gateway"`)

	first.systemctl("stop", followUnit)
	first.systemctl("stop", "hapax")
	s.askSupport(threeNodes)
	connect, _, _ := strings.Cut(harness.Runbook(t, "sh")[0].Text, "\n")
	harness.WaitFor(t, func() bool { // the others may still be electing a leader
		return strings.Contains(s.machines[1].run(s.archive, "("+connect+"; ./hapax ops find "+paymentKey(0, 0)+" || true)"), "done")
	}, "the URL of stuck.md needs the first node")
	first.systemctl("start", "hapax")
	harness.WantEqual(t, nil, os.RemoveAll(first.root+"/var/lib/hapax-backup"))
	harness.WantText(t, "the last step", s.follow("Restore"), "(restore.md)")
	s.restore("If the data is lost")
	s.payments.wantReplays(backedUp)
	s.payments.pay("after-the-restore")
	harness.WantEqual(t, 0, len(s.steps))
	first.units[followUnit].AwaitLog("this store now continues the backups")
	s3.AwaitGeneration(first.units[followUnit].Log, "")
	first.systemctl("stop", followUnit)
}

// askSupport starts the console with the command of a section, and finds a payment in it. It takes today's program.
func (s *site) askSupport(section string) {
	m, command := s.machines[0], strings.TrimSpace(harness.FencedBlocks(section, "console")[0].Text)
	harness.WantText(s.t, "the console's user", command, "//support@")
	script := strings.Replace(strings.TrimPrefix(command, "$ "), " hapax console", " exec ./hapax console --listen 127.0.0.1:0", 1)
	cmd := exec.Command("bash", "-c", m.local.Replace(script))
	cmd.Dir, cmd.Env = s.archive, harness.CleanEnv()
	console := harness.StartConsoleWith(s.t, cmd)
	console.Await(s.t, "/operations?find="+paymentKey(0, 0), "done · 200", "Read-only")
	harness.WantEqual(s.t, nil, console.Stop())
}

const followUnit = "hapax-follow.service"

// noted reports whether a note of the backup in the data directory has a time after since.
func (m *machine) noted(name, format string, since time.Time) bool {
	var milli int64
	text, _ := os.ReadFile(m.root + "/var/lib/hapax/" + name)
	fmt.Sscanf(string(text), format, &milli)
	return milli > since.UnixMilli()
}

// wantTailIn makes a drill with what the bucket has, after further payments.
func (s *site) wantTailIn(s3 *harness.S3) {
	s.payments.awaitMore()
	now := time.Now()
	s3.Await(func() bool { return s.machines[0].noted("BACKUP-TAIL", "%d", now) }, "the tail")
	harness.WantText(s.t, "the drill", harness.MustRun(s.t, "restore", s3.Bucket, "--dir", s.t.TempDir(), "--drill"), "added the tail")
}

// awaitNextGeneration stands in for an hour of waiting.
func (m *machine) awaitNextGeneration(s3 *harness.S3) {
	file, now := m.root+"/etc/default/hapax-follow", time.Now()
	options := string(harness.Read(m.t, file))
	harness.WriteText(m.t, file, strings.Replace(options, "--keep", "--every 1s --keep", 1))
	m.systemctl("restart", followUnit)
	harness.WaitFor(m.t, func() bool { return m.noted("BACKUP-HISTORY", "hapax-backup-history 1\nnewest %d", now) }, "the node gets no generation")
	harness.WriteText(m.t, file, options)
	m.systemctl("restart", followUnit)
	s3.Await(func() bool {
		return m.noted("BACKUP", "hapax-last-backup 1\ntime %d", now) || m.noted("BACKUP-TAIL", "%d", now)
	}, "the node's generation")
}

// site has the three machines of the page. They share the directory of the unpacked archive.
type site struct {
	t        *testing.T
	machines []*machine
	archive  string
	steps    []string // the sections of the page that are still to do
	payments *paymentLedger
	troubled bool // each block of a runbook fails halfway, and runs twice

	inQuarantine func() // runs in a restore, when the store and the gateways are back
}

func newSite(t *testing.T) *site {
	port, service := testserver.FreePort(t), harness.NewCountingService(t)
	s := &site{t: t, archive: t.TempDir(), payments: &paymentLedger{t: t, url: "http://127.0.0.1:" + port, service: service}}
	s.steps = strings.Split(string(harness.Read(t, "../docs/operating/production.md")), "\n## ")[1:]
	number, _ := strconv.Atoi(port)
	network := fmt.Sprintf("127.%d.%d.", number/256, number%256) // No other test has this port, so none has this network.
	replacements := []string{
		"10.0.0.", network, "6379", "7379", "9121", testserver.FreePort(t), "9122", testserver.FreePort(t),
		"8080", port, "http://127.0.0.1:3000", service.URL,
	}
	for _, host := range []string{"1", "2", "3"} {
		s.machines = append(s.machines, newMachine(t, network+host, replacements...))
	}
	examples := regexp.MustCompile(`examples=\((.*)\)`).FindSubmatch(harness.Read(t, "../tools/release.sh"))[1]
	harness.OutputOf(t, nil, "sh", "-c", fmt.Sprintf(`cd .. && cp %s deploy/systemd/* "$0"`, examples), s.archive)
	routes := s.archive + "/gateway.yaml"
	harness.WriteText(t, routes, s.machines[0].local.Replace(string(harness.Read(t, routes))))
	return s
}

// putRoutes replaces the routes in the archive with those of a section.
func (s *site) putRoutes(section string) {
	file := s.archive + "/gateway.yaml"
	settings, _, _ := strings.Cut(string(harness.Read(s.t, file)), "routes:")
	harness.WriteText(s.t, file, settings+s.machines[0].local.Replace(harness.FencedBlocks(section, "yaml")[0].Text))
}

func (s *site) unpack(hapax, server string) {
	harness.OutputOf(s.t, nil, "ln", "-sf", hapax, s.archive+"/hapax")
	harness.OutputOf(s.t, nil, "ln", "-sf", server, s.archive+"/hapax-server")
}

// follow runs the next section, and returns its text.
func (s *site) follow(title string) (section string) {
	s.t.Helper()
	section, s.steps = s.steps[0], s.steps[1:]
	harness.WantText(s.t, "the next section", section, ". "+title+"\n")
	s.runScripts(section)
	return section
}

// runScripts runs those of a section.
func (s *site) runScripts(section string) {
	s.t.Helper()
	for _, block := range harness.FencedBlocks(section, "sh") {
		for _, m := range s.machinesOf(block) {
			m.run(s.archive, block.Text)
		}
	}
}

// machinesOf returns those that the first line of a block names.
func (s *site) machinesOf(block harness.Block) []*machine {
	s.t.Helper()
	places := map[string][]*machine{
		"# On the first machine":                s.machines[:1],
		"# On each machine":                     s.machines,
		"# On each machine, one at a time":      s.machines,
		"# On each machine, the first one last": slices.Concat(s.machines[1:], s.machines[:1]),
	}
	where, _, _ := strings.Cut(block.Text, "\n")
	if places[where] == nil {
		s.t.Fatalf("%q names no machine", where)
	}
	return places[where]
}

// paymentLedger sends payments through a gateway, and notes those that were acknowledged.
type paymentLedger struct {
	t       *testing.T
	url     string
	service *harness.CountingService
	paid    [4]atomic.Int64 // how many payments each client has finished
}

func paymentKey(client int, number int64) string { return fmt.Sprintf("payment-%d-%d", client, number) }

func (l *paymentLedger) try(key string) bool {
	answer := harness.Exchange(http.MethodPost, l.url, key, http.Header{"Idempotency-Key": {key}, "Authorization": {"Bearer shop"}})
	return answer.Status == http.StatusOK && answer.Body == "did "+key
}

// begin starts the clients. Each retries its payment until that succeeds, so a stuck operation fails awaitMore.
func (l *paymentLedger) begin() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var clients sync.WaitGroup
	for client := range l.paid {
		clients.Go(func() {
			for pace := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-pace {
				if l.try(paymentKey(client, l.paid[client].Load())) {
					l.paid[client].Add(1)
				}
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

func (l *paymentLedger) awaitMore() {
	l.t.Helper()
	for client := range l.paid {
		before := l.paid[client].Load()
		harness.WaitFor(l.t, func() bool { return l.paid[client].Load() > before+1 }, "a client's payment is stuck")
	}
}

func (l *paymentLedger) acknowledged() (keys []string) {
	for client := range l.paid {
		for number := range l.paid[client].Load() {
			keys = append(keys, paymentKey(client, number))
		}
	}
	return keys
}

// pay sends a payment, which may be a retry, and checks that it has run once in all.
func (l *paymentLedger) pay(key string) {
	l.t.Helper()
	harness.WaitFor(l.t, func() bool { return l.try(key) }, key+" gets no response")
	if l.service.RunsOf(key) != 1 {
		l.t.Fatalf("%s ran %d times", key, l.service.RunsOf(key))
	}
}

func (l *paymentLedger) wantReplays(keys []string) {
	l.t.Helper()
	for _, key := range keys {
		l.pay(key)
	}
	l.t.Logf("%d payments ran once", len(keys))
}
