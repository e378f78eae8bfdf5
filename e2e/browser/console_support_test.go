package browser

import (
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/httpidem"
)

// openCustomersDay opens the console of support, with the payments of two customers and one that a restore has created.
func (b browser) openCustomersDay() {
	s := harness.StartPaced(b.t, b.t.TempDir(), harness.WithShippedUsers(b.t)...)
	harness.Dial(b.t, s).Want("+OK", "ACL SETUSER default +dedup") // for the shop
	shop := harness.NewShop(b.t, s.Addr, httpidem.Hold)
	shop.Config.Lease = 0
	pay := func(key string, status int) {
		shop.Serve(key, func(w http.ResponseWriter, _ *redis.Client) { w.WriteHeader(status) })
	}
	pay("order-1", http.StatusCreated)
	pay("order-2", http.StatusPaymentRequired)
	pay("order-3", http.StatusBadGateway)
	shop.Config.Scope = func(*http.Request) (string, error) { return "acct_18", nil }
	pay("order-4", http.StatusCreated)
	harness.OperatorAt(b.t, "redis://operator:secret@"+s.Addr).Want(0, "", "resolve", strings.Repeat("7", 64), "--happened", "--create", "--status", "201", "--yes")

	c := harness.StartConsole(b.t, nil, "--read-only", "--store", "redis://support:secret@"+s.Addr)
	b.open(c.Link)
	b.open(c.Base + "/operations")
	b.write("caller", "acct_17")
	b.write("since", "yesterday")
	b.write("until", "2100-01-01")
	b.follow("#search button")
	b.sees("3 found")
}

func consoleAnswersACustomer(t *testing.T, b browser) {
	b.openCustomersDay()
	b.sees("Done · 201", "Done · 402", "Done · 502", "may have taken effect", "Stored responses without a label: 1.", `"yesterday" was read in UTC`)
	colour := func(status string) string {
		return b.eval(`getComputedStyle([...document.querySelectorAll(".state")].find((e) => e.textContent.includes("` + status + `"))).color`)
	}
	if paid := colour("201"); paid == colour("402") || paid == colour("502") {
		t.Errorf("an error has the colour of a payment, %s", paid)
	}
	b.search("order-4")
	b.sees("Nothing was found for the caller of your last search.")
	b.follow("#without-caller")
	b.sees("1 found", "acct_18", "until 2100-01-02T00:00:00Z")
	b.followOldest()
	b.sees("Done · 201", "Caller\nacct_18")
}
