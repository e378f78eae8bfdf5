package browser

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const formsPage = "forms.md"

// checkout is a shop behind a gateway, as docs/forms.md has them, with a bank and a shopper's window.
type checkout struct {
	browser
	url           string // of a proxy in front of the gateway, which counts submissions
	shop, gateway *harness.WebProgram

	submissions, charges atomic.Int64
	// The bank takes the card "slow" at once, but answers only after answer is called.
	charged, answered context.Context
	answer            func()
}

// startCheckout gives each shop its own host, because cookies ignore ports. The changes apply to the page's routes.
func startCheckout(b browser, framework, host string, changes ...string) *checkout {
	t, c := b.t, &checkout{browser: b}
	port := testserver.FreePort(t)
	c.shop = harness.StartWebProgram(t, t.TempDir(), port, harness.VenvPython(t), harness.SaveFile(t, "shop.py", shopSource(t, framework)), port, c.startBank())
	sample, _ := filepath.Abs("../examples/forms/error.html")
	routes := harness.GuideBlock(t, formsPage, "yaml", 0, append(changes, "http://127.0.0.1:3000", c.shop.URL(), "/etc/hapax/error.html", sample)...)
	c.gateway = harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", routes))

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.gateway.Addr})
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {} // the browser drops the first click
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/until-charged" {
			<-c.charged.Done()
			return
		}
		if r.Method == http.MethodPost {
			c.submissions.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	c.url = strings.Replace(front.URL, "127.0.0.1", host, 1)
	c.open(c.url + "/add")
	return c
}

func shopSource(t *testing.T, framework string) string {
	program, views := flaskShop, harness.GuideBlock(t, formsPage, "python", 0)
	if framework == "django" {
		common, _, _ := strings.Cut(views, "@app")
		program, views = djangoShop, common+harness.GuideBlock(t, formsPage, "python", 1)
	}
	return strings.NewReplacer("KEY_FIELD", harness.GuideBlock(t, formsPage, "html", 0), "VIEWS", views).Replace(anyShop + program)
}

func (c *checkout) startBank() (url string) {
	charged, noteCharge := context.WithCancel(c.t.Context())
	c.charged = charged
	c.answered, c.answer = context.WithCancel(c.t.Context())
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		card := r.FormValue("card")
		if card == "empty" {
			w.WriteHeader(http.StatusPaymentRequired)
			return
		}
		number := c.charges.Add(1)
		if card == "slow" {
			noteCharge()
			<-c.answered.Done()
		}
		fmt.Fprint(w, number)
	}))
	c.t.Cleanup(bank.Close)
	return bank.URL
}

func (b browser) pay(card, want string) {
	b.t.Helper()
	b.eval(fmt.Sprintf("document.forms[0].card.value = %q", card))
	b.follow("button")
	b.sees(want)
}

func (c *checkout) wantCharges(n int64) {
	c.t.Helper()
	harness.WantEqual(c.t, n, c.charges.Load())
	harness.WantEqual(c.t, false, strings.Contains(c.shop.Log.String(), "got a preflight"))
	harness.WantEqual(c.t, false, strings.Contains(c.gateway.Log.String(), "missed-retries.md"))
}

// Chromium sends the Sec-Fetch headers to localhost, but not to other hosts without TLS.
func TestForms(t *testing.T) {
	t.Parallel()
	window := sharedBrowser(t)
	for _, framework := range []string{"django", "flask"} {
		for _, domain := range []string{"localhost", "test"} {
			host := framework + "." + domain
			t.Run(host, func(t *testing.T) {
				c := startCheckout(window(t), framework, host)
				c.clickTwice()
				c.goBack()
				c.correctMistakes()
			})
			t.Run("errors."+host, func(t *testing.T) {
				startCheckout(window(t), framework, "errors."+host, "retention: 30d", "retention: 30d\n    wait: 30s\n    timeout: 1s\n    max-wait: 10m").reloadErrors()
			})
		}
	}
}

func (c *checkout) clickTwice() {
	c.eval(`document.forms[0].card.value = "slow", setTimeout(() => {
		const button = document.querySelector("button");
		fetch("/until-charged").then(() => button.click());
		button.click();
	})`)
	harness.WaitFor(c.t, func() bool { return c.submissions.Load() == 2 }, "the second click does not arrive")
	c.answer()
	c.sees("Receipt 1")
	harness.WantEqual(c.t, "false", c.eval(`document.cookie.includes("account")`))
	c.open(c.url + "/cart")
	c.sees("The cart is empty")
	c.wantCharges(1)
}

func (c *checkout) goBack() {
	c.open(c.url + "/add")
	tab := c.window(c.t)
	tab.open(c.url + "/checkout") // with another CSRF token
	c.pay("good", "Receipt 2")
	harness.WantEqual(c.t, "true", c.eval(`document.cookie.includes("account")`))
	c.eval("setTimeout(() => history.back())")
	c.sees("Pay")
	c.eval("window.left = false") // the page may come from the back/forward cache
	c.pay("other", "Receipt 2")

	c.open(c.url + "/add")
	tab.pay("good", "Receipt 2")
	tab.open(c.url + "/cart")
	tab.sees("The cart is full") // an old receipt leaves the next cart alone
	c.wantCharges(2)
}

func (c *checkout) correctMistakes() {
	c.eval(`document.querySelector("[name^=csrf]").value = "x".repeat(64)`)
	c.pay("good", "CSRF")
	c.open(c.url + "/checkout")
	c.eval(`document.forms[0].key.value = "of-another-cart"`)
	c.pay("good", "The cart is full")
	c.open(c.url + "/checkout")
	c.pay("empty", "Declined")
	c.pay("good", "Receipt 3")
	c.wantCharges(3)
}

func (c *checkout) reloadErrors() {
	c.pay("slow", "name this code: still-running")
	harness.WantEqual(c.t, "504 /checkout 0", c.eval(`[performance.getEntriesByType("navigation")[0].responseStatus, location.pathname, document.links.length].join(" ")`))
	c.answer()
	c.gateway.AwaitLog("outcome=ran")
	inBrowser(c.browser, chromedp.Reload())
	c.sees("Receipt 1")
	c.wantCharges(1)

	c.open(c.url + "/add")
	c.eval(`fetch("/checkout", {method: "POST"}).then(r => r.text()).then(text => document.body.innerText = text)`)
	c.sees(`#missing-key"`) // a script gets JSON
	c.wantCharges(1)
}
