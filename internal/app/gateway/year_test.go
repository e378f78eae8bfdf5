//go:build integration

package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/delivery"
	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing/registry"
)

// year is a service that is operated as the manual says.
type year struct {
	*fleet
	top     string            // the settings at the top of the file
	routes  map[string]string // by a name for the test
	senders map[string]string // the secret with which each URL gets webhooks
	serving []*running
	sent    []string         // all bodies
	retries []func(*running) // each sends a request of the last traffic again
}

func (y *year) file() string {
	var routes []string
	for _, route := range slices.Sorted(maps.Values(y.routes)) {
		routes = append(routes, route+", service: shop")
	}
	return y.top + fileOf(append(routes, "path: /shop, pass: true")...)
}

// traffic retries the last requests at g, and then sends a new payment and a new event of each sender.
func (y *year) traffic(g *running) {
	for _, retry := range y.retries {
		retry(g)
	}
	y.retries = nil
	y.send(g, func(g *running, body string) {
		g.do("POST /pay", body, "Idempotency-Key: "+body, "Authorization: Bearer key").is(y.T, http.StatusOK, "")
	})
	for url := range y.senders {
		y.send(g, func(g *running, body string) {
			if secret, sends := y.senders[url]; sends {
				g.event(url, body, secret)
			}
		})
	}
}

func (y *year) send(g *running, request func(g *running, body string)) {
	body := fmt.Sprint("request-", len(y.sent))
	request(g, body)
	y.sent, y.retries = append(y.sent, body), append(y.retries, func(g *running) { request(g, body) })
}

// deploy replaces the gateways one by one. Old and new ones run side by side for long enough to see each other.
func (y *year) deploy() {
	for i, old := range y.serving {
		y.serving[i] = y.startFile(y.file())
		y.traffic(y.serving[i])
		y.traffic(old)
		time.Sleep(delivery.WatchInterval)
		old.stop()
	}
}

func (y *year) reload() {
	for _, g := range y.serving {
		g.reload(y.upstream, y.file())
		y.traffic(g)
		time.Sleep(delivery.WatchInterval)
	}
}

// month plays one change. The quiet days after it pass without gateways, whose polling would take too long. Senders
// still send their duplicates after these days.
func (y *year) month(name string, change func()) {
	y.serving = []*running{y.startFile(y.file()), y.startFile(y.file())}
	y.traffic(y.serving[0])
	change()
	y.traffic(y.serving[1])
	y.ranOnce(y.sent...)
	for _, g := range y.serving {
		g.stop()
	}
	require.Empty(y, y.alarms(), name)
	y.retries = y.retries[1:] // the payment's retention is one day
	time.Sleep(29 * 24 * time.Hour)
}

// canary runs a gateway with a further route for a while, and rolls it back.
func (y *year) canary(route string, use func(*running)) {
	y.routes["canary"] = route
	g := y.startFile(y.file())
	use(g)
	time.Sleep(delivery.WatchInterval)
	g.stop()
	delete(y.routes, "canary")
	time.Sleep(delivery.WatchInterval)
}

// rotate replaces the secret while events wait.
func (y *year) rotate(old, next string, apply func()) {
	y.setPaused(true, "/hooks")
	y.routes["github"] = y.inbox("/hooks", next, old)
	apply()
	y.senders["/hooks/github"], y.routes["github"] = next, y.inbox("/hooks", next)
	apply()
	y.setPaused(false, "/hooks")
}

func (y *year) addTenant(name string) {
	y.routes[name] = y.inbox("/tenants/"+name, name)
	y.reload()
	y.senders["/tenants/"+name] = name
}

func (y *year) removeTenant(name string) {
	delete(y.senders, "/tenants/"+name)
	y.ranOnce(y.sent...)
	delete(y.routes, name)
	y.deploy()
}

// changePrefix makes a change that hides records, at a time when the sender is quiet.
func (y *year) changePrefix(tenant string) {
	delete(y.senders, "/tenants/"+tenant)
	y.ranOnce(y.sent...)
	y.routes[tenant] += ", prefix: 'tenant:'"
	next := newGateway(y.T, new(y.options), y.upstream.URL, y.file())
	refused := registry.Compare(y.serving[0].config, next.config) // the operator has this from a reload in staging
	require.Error(y, refused)
	y.top = regexp.MustCompile("confirm-change: .*").FindString(refused.Error()) + "\n"
	y.deploy()
	y.senders["/tenants/"+tenant] = tenant
	time.Sleep(time.Minute)
	y.top = ""
	y.reload()
}

func TestAnOrdinaryYear(t *testing.T) {
	withFleet(t, func(f *fleet) {
		y := &year{
			fleet: f, senders: map[string]string{"/hooks/github": "first"},
			routes: map[string]string{"payments": "path: /pay, scope: authorization", "github": f.inbox("/hooks", "first")},
		}
		y.month("a deploy protects a further path", func() {
			y.routes["orders"] = "path: /shop/orders, scope: authorization"
			y.deploy()
		})
		y.month("a rotation by deploys", func() { y.rotate("first", "second", y.deploy) })
		y.month("green", func() {
			y.upstream = y.green
			y.deploy()
		})
		y.month("canaries", func() {
			y.canary("path: /shop/refunds, scope: authorization", y.traffic)
			y.canary(y.inbox("/trial", "trial"), func(g *running) {
				g.event("/trial", "trial", "trial")
				y.sent = append(y.sent, "trial")
			})
		})
		y.month("a rotation by reloads", func() { y.rotate("second", "third", y.reload) })
		y.month("another service has a backlog", func() {
			billing := y.start(y.inbox("/hooks, service: billing, prefix: 'billing:'", "billing"))
			y.setPaused(true, "billing:/hooks")
			billing.event("/hooks", "invoice", "billing")
			y.deploy()
			y.setPaused(false, "billing:/hooks")
			y.sent = append(y.sent, "invoice")
			y.ranOnce(y.sent...)
			billing.stop()
		})
		y.month("a tenant comes", func() { y.addTenant("acme") })
		y.month("it goes, and another one comes", func() {
			y.removeTenant("acme")
			y.addTenant("globex")
			time.Sleep(inbox.UnattendedAfter)
		})
		y.month("a confirmed change", func() { y.changePrefix("globex") })
		y.month("the last tenant goes", func() { y.removeTenant("globex") })
		y.month("a narrower path, and its rollback", func() {
			for _, path := range []string{"/hooks/github", "/hooks"} {
				y.routes["github"] = y.inbox(path, "third")
				y.deploy()
			}
		})
		y.month("a second sender, and blue again", func() {
			y.upstream, y.routes["stripe"] = y.blue, "path: /hooks/stripe, webhook: stripe, inbox: true, "+y.secrets("whsec_1")
			y.reload()
		})
	})
}
