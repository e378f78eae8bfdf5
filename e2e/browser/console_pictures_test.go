package browser

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// pictures saves the page wide and narrow, light and dark. No page may be wider than a phone.
func (b browser) pictures(dir, name string) {
	b.t.Helper()
	for size, pixels := range map[string][2]int64{"wide": {1200, 700}, "narrow": {375, 700}} {
		inBrowser(b, chromedp.EmulateViewport(pixels[0], pixels[1], chromedp.EmulateScale(1.5)))
		if b.eval("document.documentElement.scrollWidth > innerWidth") == "true" {
			b.t.Errorf("%s is too wide for %d pixels", name, pixels[0])
		}
		for _, scheme := range []string{"dark", "light"} {
			media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
			if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
				b.t.Fatal(err)
			}
			file := filepath.Join(dir, fmt.Sprintf("%s-%s-%s.png", name, size, scheme))
			if err := os.WriteFile(file, inBrowser(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// TestConsolePictures is `make pictures`.
func TestConsolePictures(t *testing.T) {
	dir := cmp.Or(*picturesDir, t.TempDir())
	b := newBrowser(t)
	c := harness.StartConsole(t, nil, "--demo")
	b.open(c.Base)
	b.pictures(dir, "locked")
	b.open(c.Link)
	// The README's picture outlives this release.
	b.eval(`(document.adoptedStyleSheets = [new CSSStyleSheet()])[0].replaceSync("#version { display: none }")`)
	time.Sleep(62 * time.Second) // the width of the charts
	b.pictures(dir, "overview")
	b.follow("#health a")
	b.pictures(dir, "operations")
	b.follow("#many")
	b.write("label", "order-1042")
	b.click(`[value="did-not-happen"]`)
	b.pictures(dir, "many")
	b.follow("#decide button")
	b.pictures(dir, "confirm-many")
	b.open(c.Base + "/operations")
	b.followOldest()
	b.click(`[value="happened"]`)
	b.pictures(dir, "operation")
	b.decide("status", "201", "body", `{"id":"pay_9","status":"succeeded"}`)
	b.pictures(dir, "confirm")
	b.follow("#confirm button")
	b.pictures(dir, "resolved")
	b.follow("#look")
	b.pictures(dir, "done")
	b.follow("#reopen button")
	b.pictures(dir, "reopen")
	b.open(c.PageOf("order:7"))
	b.pictures(dir, "not-found")
	picturesOfSupport(b, dir)
	picturesOfTrouble(b, dir)
	picturesOfTheInbox(b, dir)
	picturesOfGroups(b, dir)
}

func picturesOfSupport(b browser, dir string) {
	b.openCustomersDay()
	b.pictures(dir, "customer")
	customer := b.eval("location")
	b.followOldest()
	b.pictures(dir, "error-response")
	b.open(customer)
	b.search("order-4")
	b.pictures(dir, "kept-caller")
}

func picturesOfGroups(b browser, dir string) {
	g := harness.NewGroups(b.t, []int{3, 1, 1}).Spread()
	b.open(harness.StartConsole(b.t, nil, "--store", "redis+cluster://"+g.All[0].Addrs()[0]).Link)
	b.sees("Serves")
	b.pictures(dir, "groups")
	g.All[0].Nodes[2].Kill()
	g.All[1].Kill()
	b.sees("1 node is down.")
	b.sees("are not served.")
	b.pictures(dir, "groups-down")
}

func picturesOfTheInbox(b browser, dir string) {
	c := harness.StartConsole(b.t, nil, "--demo")
	b.open(c.Link)
	b.open(c.Base + "/inbox")
	b.sees("they stay until", "Service Down")
	time.Sleep(5 * time.Second) // for a backlog
	b.open(c.Base + "/inbox?type=charge.refunded")
	b.pictures(dir, "inbox")
	b.open(c.Base + "/inbox?state=dead")
	b.follow("#events td a")
	b.pictures(dir, "event")
	event := b.eval("location")
	b.open(c.Base + "/operations?find=" + b.eval(`encodeURIComponent(document.querySelector("h1").textContent)`))
	b.sees("found, as of")
	b.pictures(dir, "found")
	b.open(event)
	b.follow("#change button")
	b.pictures(dir, "confirm-events")
	b.follow("#confirm button")
	b.pictures(dir, "retried")
}

func picturesOfTrouble(b browser, dir string) {
	cluster := harness.NewCluster(b.t)
	leader := cluster.Leader()
	c := harness.StartConsole(b.t, nil, "--store", "redis+sentinel://"+leader.Addr+","+leader.Next().Addr)
	b.open(c.Link)
	b.sees("no operations yet", leader.Addr+"\nLeads")
	b.pictures(dir, "empty")
	b.open(c.Base + "/operations")
	b.pictures(dir, "empty-operations")

	leader.Ask("DEDUP", "mail:9", "CLAIM", "1", "LABEL", "<b>\u202egpj.exe</b> שלום 123 "+fmt.Sprintf("%0200d", 0))
	leader.Ask("DEDUP", "order:8", "CLAIM", "1", "HOLD", "LABEL", "acct_4 POST /refunds order-8")
	leader.Ask("IDEM", "order:7", "BEGIN", "f", "o", "600000")
	b.open(c.Base + "/operations")
	b.pictures(dir, "hostile")
	leader.Next().Kill()
	b.open(c.Base)
	b.sees("1 node is down.", "is stuck")
	b.pictures(dir, "node-down")

	leader.Ask("ACL", "SETUSER", "guest", "on", ">guest")
	b.open(harness.StartConsole(b.t, nil, "--store", "redis://guest:guest@"+leader.Addr, "--read-only").Link)
	b.sees("lacks a permission")
	b.pictures(dir, "no-rights")

	c = harness.StartConsole(b.t, nil, "--store", leader.Next().Addr)
	b.open(c.Link)
	b.sees("does not answer")
	b.pictures(dir, "down")
	_ = c.Stop()
	b.sees("out of date")
	b.pictures(dir, "console-ended")
}
