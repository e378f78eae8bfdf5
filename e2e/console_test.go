package e2e

import (
	"bufio"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/app/ops"
)

// runningConsole is a process of hapax console.
type runningConsole struct {
	link, base string
	cmd        *exec.Cmd
}

func startConsole(t *testing.T, env []string, args ...string) runningConsole {
	t.Helper()
	bin, err := toolsBinary()
	if err != nil {
		t.Fatal(err)
	}
	cmd, log := exec.Command(bin, append([]string{"console", "--listen", "127.0.0.1:0"}, args...)...), &logBuffer{}
	cmd.Env, cmd.Stderr = cleanEnv(env...), log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := runningConsole{cmd: cmd}
	t.Cleanup(func() { _ = c.stop() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("the console prints no link: %v\n%s", err, log)
	}
	c.link = strings.TrimSpace(line)
	c.base, _, _ = strings.Cut(c.link, "/?")
	return c
}

func (c runningConsole) stop() error {
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	return c.cmd.Wait()
}

func (c runningConsole) pageOf(key string) string {
	return c.base + "/operations/show?key=" + url.QueryEscape(ops.QuoteKey(key))
}

// followOldest opens the first operation of the list. It waits for the end of the search, because until then the
// page replaces the rows, and older ones may come.
func (b browser) followOldest() {
	b.t.Helper()
	b.until("!document.body.dataset.poll")
	b.follow("#found a")
}

// decide fills in the form of an operation that has happened, and goes on to the confirmation.
func (b browser) decide(fields ...string) {
	b.t.Helper()
	b.click(`[value="happened"]`)
	for i := 0; i < len(fields); i += 2 {
		b.write(fields[i], fields[i+1])
	}
	b.follow("#decide button")
}

// The stories share one browser, because it takes longer to start than they take to run.
func TestConsoleInBrowser(t *testing.T) {
	t.Parallel()
	window := sharedBrowser(t)
	for name, story := range map[string]func(*testing.T, browser){
		"from the link to a resolved payment": consoleResolves, "hostile text": consoleKeepsText,
		"inbox":                          consoleInbox,
		"groups":                         consoleShowsGroups,
		"read-only demo":                 consoleReadOnly,
		"change of the leader, cluster":  func(t *testing.T, b browser) { consoleFollowsLeader(t, b, "redis+cluster://", "yes") },
		"change of the leader, sentinel": func(t *testing.T, b browser) { consoleFollowsLeader(t, b, "redis+sentinel://", "no") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(t, window(t))
		})
	}
}

func consoleResolves(t *testing.T, b browser) {
	s := startPaced(t, t.TempDir())
	addOnCall(t, s)
	page, err := os.ReadFile("../docs/operating/console.md")
	if err != nil {
		t.Fatal(err)
	}
	dial(t, s).want("+OK", "ACL SETUSER oncall "+strings.TrimSpace(fencedBlocks(string(page), "text")[0].text))
	shop := newShop(t, s.addr, httpidem.Hold)
	shop.die("order-1")
	operatorAt(t, s.addr).open()
	c := startConsole(t, nil, "--store", "redis://oncall:a-long-password@"+s.addr)
	b.open(c.base)
	b.sees("This console needs its link.")
	b.open(c.link)
	b.sees("1 operation is stuck", "free; log, snapshot and results take")
	b.follow("#health a")
	b.sees("acct_17 POST /payments order-1", "Unknown")
	b.followOldest()
	b.decide("status", "99", "body", `{"id":9}`)
	b.sees("Nothing was changed.", "is 99, not 200 to 599")
	b.eval(`document.querySelector("[name=status]").value = ""`)
	b.decide("status", "201")
	b.sees("This is final.", "201 Created", `"id": 9`, `the user oncall`)
	shop.wantAnswer("order-1", "409")
	inBrowser(b, chromedp.SendKeys(chromedp.CSS("#confirm button"), "\r"))
	b.sees("Resolved: the operation is done.")
	shop.wantAnswer("order-1", `201 {"id":9}`)
	b.follow(".primary")
	b.sees("No operation is open.")
	b.write("caller", "acct_17")
	b.write("idempotency-key", "order-1")
	b.follow("#by-request button")
	b.sees("Done", "201 Created", "Fence")
	b.follow("#reopen button")
	b.sees("HAPPENS TWICE", "Will be removed", "201 Created")
	b.follow("#confirm button")
	b.sees("Reopened")
	shop.wantAnswer("order-1", "200 ran")

	shop.die("order-2")
	shop.die("order-3")
	operatorAt(t, s.addr).open()
	b.follow(".primary")
	b.follow("#many")
	b.write("route", "POST /payments")
	b.decide("status", "202")
	b.sees("Resolve 2 operations?", "202 Accepted", "order-2", "order-3")
	b.follow("#confirm button")
	b.sees("Resolved 2 of 2 operations.")
	shop.wantAnswer("order-3", "202")
}

func consoleKeepsText(t *testing.T, b browser) {
	const markup = `"'></textarea></pre><img id=x src=x><script>window.ran=1</script>`
	const key, label = "k\xff\n &#?" + markup, "\u202egpj.exe" + markup
	s := startPaced(t, t.TempDir())
	dial(t, s).do("DEDUP", key, "CLAIM", "1", "HOLD", "LABEL", label)
	dial(t, s).do("SET", key+"\xffreconciler", fmt.Sprintf(`{"fence":%s,"said":"unsure","detail":%q}`, operatorAt(t, s.addr).open()[0].Fence, label))
	c := startConsole(t, nil, "--store", s.addr)
	isText := func(texts ...string) {
		t.Helper()
		b.sees(texts...)
		if got := b.eval(`[window.ran, document.querySelector("main img, main script"), document.body.textContent.includes("\u202e")]`); got != ",,false" {
			t.Fatalf("users' text is not text on %s: %s", b.eval("location"), got)
		}
	}
	b.open(strings.Replace(c.link, "/?", "/operations?", 1))
	isText(`\u202egpj.exe` + markup)
	b.followOldest()
	isText(strconv.Quote(key), "The reconciler last said")
	b.decide("result", markup)
	isText("Retries will get")
	b.follow("#confirm button")
	b.follow("#look")
	isText("Done", fmt.Sprint(len(markup), " bytes\n\n", markup))
}

func consoleReadOnly(t *testing.T, b browser) {
	dir := t.TempDir()
	c := startConsole(t, []string{"TMPDIR=" + dir}, "--demo", "--read-only")
	b.open(c.link)
	b.sees("Read-only", "stuck")
	b.until(`parseFloat(document.querySelector(".legend dd").textContent) > 0`) // new operations, without a reload
	b.follow("#health a")
	b.followOldest()
	b.sees("order-1042", "This console is read-only.")
	if forms := b.eval("document.forms.length"); forms != "0" {
		t.Errorf("the page has %s forms", forms)
	}
	b.open(c.base + "/inbox")
	b.until(`parseInt(document.querySelector('#routes [href*="state=delivered"]')?.textContent) > 0`)
	b.open(c.base + "/inbox?state=delivered")
	b.until(`document.querySelector("#events td a") && !document.querySelector("form[method=post]")`)
	b.follow("#events td a")
	b.sees("Stripe-Signature", "This console is read-only.")
	if err := c.stop(); err != nil {
		t.Errorf("the demo ends with %v", err)
	}
	leavesNothing(t, dir)
}

func consoleFollowsLeader(t *testing.T, b browser, scheme, enabled string) {
	cluster := newCluster(t, "--cluster-enabled", enabled)
	cluster.ask("IDEM", "order:1", "BEGIN", "f", "o", "600000")
	c := startConsole(t, nil, "--store", scheme+strings.Join(cluster.addrs(), ","))
	shows := func(n *clusterNode, state string) string {
		return fmt.Sprintf(`[...document.querySelectorAll(".nodes li")].some(li => li.textContent == %q)`, n.addr+" "+state)
	}
	// On a busy machine, the leader may change while the page catches up.
	seesLeader := func() (leader *clusterNode) {
		t.Helper()
		waitFor(t, func() bool {
			leader = cluster.leader()
			return b.eval(shows(leader, "Leads")) == "true"
		}, "the page does not show the leader")
		return leader
	}
	b.open(c.link)
	old := seesLeader()
	old.kill()
	seesLeader()
	b.until(shows(old, "Down"))
	b.sees("1 node is down.")
	b.open(c.base + "/operations")
	b.followOldest()
	b.click("[name=owner-is-dead]")
	b.decide("result", "paid")
	b.follow("#confirm button")
	b.sees("Resolved")
	if got := cluster.ask("IDEM", "order:1", "BEGIN", "f", "o2", "600000"); !strings.Contains(got, "paid") {
		t.Errorf("a repeat gets %s", got)
	}
}

func consoleShowsGroups(t *testing.T, b browser) {
	g := newGroups(t, []int{1})
	for _, key := range []string{"{a}", "{b}"} { // one in each half of the slots
		g.ask(key, "IDEM", key, "BEGIN", "f", "o", "600000")
	}
	c := startConsole(t, nil, "--store", "redis+cluster://"+g.all[0].addrs()[0])
	b.open(c.link)
	b.sees("All is well.")
	if b.eval(`document.querySelector("#groups").offsetHeight`) != "0" {
		t.Error("one group gets a table")
	}
	second := g.add(1)
	b.sees("It has no slots.")
	g.spread()
	b.until(`[...document.querySelectorAll("#groups tbody tr")].filter(row => /50% 8,192 slots\s+1\s.*Serves/s.test(row.textContent)).length == 2`)
	b.sees("2 records")
	second.kill()
	b.sees("Group at " + second.nodes[0].addr + ": No leader answers, so its 8,192 slots are not served.")
}
