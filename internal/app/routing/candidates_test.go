package routing

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// findAmongAll is Find as v0.14 had it.
func (t Table) findAmongAll(host, escapedPath, method string) (*Rule, error) {
	exact := t.Match(host, escapedPath, method)
	loose, ok := Loose(escapedPath)
	if err := t.ambiguity(host, escapedPath, method, exact, loose, ok); err != nil && t[0].Path != "/" {
		return nil, err
	}
	return orNoRoute(exact)
}

func TestFindNeedsOnlyTheCandidates(t *testing.T) {
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	oneOf := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	pathOf := func(segments ...string) (p string) {
		for range 1 + random.IntN(3) {
			p += "/" + oneOf(segments...)
		}
		return p
	}
	outcomes := map[string]int{}
	for range testsize.Of(500, 50_000) {
		var table Table
		for range 1 + random.IntN(12) {
			r := NewRule(oneOf("", "", "a", "b"), oneOf("/", "/pay", pathOf("pay", "Pay", "orders", "x"), pathOf("pay", "orders", "{id}")), nil)
			r.Keyed, r.Upstream = random.IntN(2) == 0, oneOf("one", "one", "other")
			table = append(table, r)
		}
		slices.SortStableFunc(table, func(a, b *Rule) int { return a.Pattern.Compare(b.Pattern) })
		for range 40 {
			host, method := oneOf("a", "b", "c"), oneOf(http.MethodGet, http.MethodPost)
			path := pathOf("pay", "pay", "orders", "orders", "x", "7", "", "Pay", "p%61y", "pay.json", "pay;v=1", "%20pay", "7%2Fpay", `7\orders`, "pay%3F", "..")
			want, wantErr := table.findAmongAll(host, path, method)
			got, err := table.Find(host, path, method)
			require.True(t, want == got && wantErr == err, "%s %s%s: %v and %v, but it must be %v and %v", method, host, path, got, err, want, wantErr)
			outcomes[fmt.Sprintf("%T %t", err, err == ErrNoRoute)]++
		}
	}
	require.Len(t, outcomes, 4, "a route, none, and both kinds of ambiguity")
}

func TestAmongManyRoutesFewAreCandidates(t *testing.T) {
	var table Table
	for i := range 500 {
		table = append(table, NewRule("", fmt.Sprintf("/v1/{tenant}/things%d", i), nil), NewRule(fmt.Sprint("tenant", i), "/v1/payments", nil))
	}
	require.Len(t, table.candidates("tenant7", "/v1/payments"), 2, "its own, and the first of the other tenants")
	require.Less(t, len(table.candidates("", "/v1/acme/things123")), 25)
}
