package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// oscar is django-oscar on PostgreSQL, with its bank.
type oscar struct {
	*harness.WebProgram
	db       *pgxpool.Pool
	charges  atomic.Int64
	slowBank chan func() // delays the answer to the next charge
}

func startOscar(t *testing.T) *oscar {
	venv, pg, port := t.TempDir(), testserver.StartPostgres(t), testserver.FreePort(t)
	harness.OutputOf(t, nil, testserver.Need(t, "python3"), "-m", "venv", venv)
	harness.OutputOf(t, nil, venv+"/bin/pip", "install", "--quiet", "--no-compile", "--no-deps", "-r", "browser/testdata/oscar-requirements.txt")
	db, err := pgxpool.New(t.Context(), pg.URL())
	harness.WantEqual(t, nil, err)
	t.Cleanup(db.Close)
	o := &oscar{db: db, slowBank: make(chan func(), 1)}
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		o.charges.Add(1)
		select {
		case delay := <-o.slowBank:
			delay()
		default:
		}
	}))
	t.Cleanup(bank.Close)
	source, _ := filepath.Abs("browser/testdata/oscar_shop.py")
	o.WebProgram = harness.StartWebProgram(t, t.TempDir(), port, venv+"/bin/python", source, port, pg.Dir, bank.URL)
	return o
}

// customer is a new customer of Oscar, and her window.
type customer struct {
	browser
	*balancer
	shop *oscar
	name string
}

// register puts a gateway in front of Oscar, unless the settings of the checkout's route are empty.
func (o *oscar) register(b browser, name, settings string) *customer {
	front := o.WebProgram
	if to := "upstream: '" + o.URL() + "', "; settings != "" {
		front = harness.StartGateway(b.t, "--config", harness.WriteRoutes(b.t, to+"pass: true", to+"path: /checkout/preview, timeout: 10m, "+settings))
	}
	c := &customer{browser: b, balancer: startBalancer(b.t, name+".shop.localhost", front.Addr), shop: o, name: name}
	c.open(c.url + "/accounts/register/")
	c.write("email", name+"@example.com")
	c.write("password1", "a password")
	c.write("password2", "a password")
	c.follow("[name=registration_submit]")
	return c
}

func (c *customer) count(query string, args ...any) (n int) {
	if err := c.shop.db.QueryRow(c.t.Context(), "select count(*) from "+query, args...).Scan(&n); err != nil && c.t.Context().Err() == nil {
		c.t.Error(err)
	}
	return n
}

func (c *customer) orders() int {
	return c.count("order_order o join auth_user u on u.id = o.user_id where u.email = $1", c.name+"@example.com")
}

const (
	atlas, novel = "atlas_1", "novel_2"
	placeOrder   = "#place-order"
)

func (c *customer) preview(product string) {
	c.open(c.url + "/catalogue/" + product + "/")
	c.follow("#add_to_basket_form button")
	c.open(c.url + "/checkout/")
	c.open(c.url + "/checkout/preview/")
}

// slowDownTheBank lets the next payment last until the order has been sent again. With isDirect, that second request must
// also have reached the basket, which the first has locked. The channel is closed when the bank has the first charge.
func (c *customer) slowDownTheBank(isDirect bool) <-chan struct{} {
	charged, posts := make(chan struct{}), c.posts.Load()
	c.shop.slowBank <- func() {
		close(charged)
		for c.t.Context().Err() == nil && (c.posts.Load() < posts+2 || isDirect && c.count("pg_locks where not granted") == 0) {
			time.Sleep(25 * time.Millisecond)
		}
	}
	return charged
}

// reloadAfter504 returns the number of charges.
func (c *customer) reloadAfter504(isDirect bool) int {
	c.preview(atlas)
	before := c.shop.charges.Load()
	c.timeOutNextPost(c.slowDownTheBank(isDirect))
	c.follow(placeOrder)
	c.sees("504 Gateway Timeout")
	inBrowser(c.browser, chromedp.Reload())
	return int(c.shop.charges.Load() - before)
}

// useTwoTabs returns the number of charges. Each tab has its own CSRF token.
func (c *customer) useTwoTabs(isDirect bool) int {
	c.preview(atlas)
	tab := c.window(c.t)
	tab.open(c.url + "/checkout/preview/")
	before := c.shop.charges.Load()
	c.slowDownTheBank(isDirect)
	tab.eval(fmt.Sprintf("setTimeout(() => document.querySelector(%q).click())", placeOrder))
	harness.WaitFor(c.t, func() bool { return c.shop.charges.Load() > before }, "the first tab does not pay")
	c.follow(placeOrder)
	return int(c.shop.charges.Load() - before)
}

const receipt = "Your order has been placed"

func TestOscar(t *testing.T) {
	const (
		byDigest = "key-from: digest, methods: POST, retention: 1h, scope: 'cookie:sessionid', compare-except: ['form:csrfmiddlewaretoken']"
		byToken  = "key-from: 'form:csrfmiddlewaretoken', wait: 10m, scope: "
	)
	shop, window := startOscar(t), sharedBrowser(t)
	t.Run("alone", func(t *testing.T) {
		harness.WantEqual(t, 2, shop.register(window(t), "ann", "").reloadAfter504(true))
		harness.WantEqual(t, 2, shop.register(window(t), "bea", "").useTwoTabs(true))
	})
	t.Run("with a digest", func(t *testing.T) {
		c := shop.register(window(t), "cat", byDigest)
		harness.WantEqual(t, 1, c.reloadAfter504(false))
		c.sees(receipt)

		c = shop.register(window(t), "dee", byDigest)
		harness.WantEqual(t, 1, c.useTwoTabs(false))
		c.sees(receipt)

		// The price: the form does not name the product, so the next order is the same request.
		c.preview(novel)
		c.sees("Novel")
		c.follow(placeOrder)
		c.sees(receipt, "Atlas")
		harness.WantEqual(t, 1, c.orders())
	})
	for name, scope := range map[string]string{"eve": "shared", "fay": "'auth:/whoami'"} {
		t.Run("with the CSRF token as the key of "+name, func(t *testing.T) {
			c := shop.register(window(t), name, byToken+scope)
			harness.WantEqual(t, 1, c.reloadAfter504(false))
			c.sees(receipt)
			c.preview(novel)
			c.follow(placeOrder)
			c.sees(receipt, "Novel")
			harness.WantEqual(t, 2, c.orders())
			harness.WantEqual(t, 2, c.useTwoTabs(true))
		})
	}
}
