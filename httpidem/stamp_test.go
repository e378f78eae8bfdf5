package httpidem_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/testkit/routertest"
)

const accountHeader = "X-Account-Id"

func noRoute(*http.Request) string { return "" }

func TestAResponseIsOnlyForItsAccount(t *testing.T) {
	for _, backend := range []httpidem.Backend{httpidem.Memory(), httpidem.MemoryLease(), httpidem.MemoryHold()} {
		c := httpidem.Config{SharedScope: true, ReplayHeaders: []string{"*"}}
		s := newShop(t, backend, c, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Hapax-Stamp", "1 x-org=0") })
		s.status("POST", "/", accountHeader, "ann")
		retry := s.send("POST", "/", strings.NewReader("{}"), accountHeader, "ann", "X-Geoip-Org", "another network")
		require.Equal(t, []string{"true", ""}, []string{retry.Header().Get(httpidem.ReplayedHeader), retry.Header().Get("Hapax-Stamp")})
		require.Equal(t, []int{422, 422, 1}, []int{s.status("POST", "/", accountHeader, "bob"), s.status("POST", "/"), s.runs})
		require.Regexp(t, "x-account-id.*Config.CompareExcept", s.log.String())
		require.NotContains(t, s.log.String(), "bob")
		for _, entry := range []string{accountHeader, "header:x-account-id"} {
			c.CompareExcept = []string{entry}
			cured := newShop(t, backend, c, succeed)
			require.Equal(t, []int{200, 0}, []int{cured.status("POST", "/", accountHeader, "bob"), cured.runs})
		}
	}
}

func TestCompareExceptTakesOnlyHeadersOfTheStamp(t *testing.T) {
	for _, entry := range []string{"", "Accept", "@host", "X Account"} {
		_, err := httpidem.New(httpidem.MemoryHold(), httpidem.Config{SharedScope: true, CompareExcept: []string{entry}})
		require.ErrorContains(t, err, "Config.CompareExcept", entry)
	}
}

func TestOneScopeAtTwoHosts(t *testing.T) {
	table := routertest.ReadTable(t).Hosts
	for want, pairs := range map[int][][2]string{200: table.Replayed, 422: table.Refused} {
		require.NotEmpty(t, pairs)
		for _, hosts := range pairs {
			backend, withRoute := httpidem.MemoryHold(), scoped("1", nil)
			withRoute.Route = noRoute
			plain, cured := newShop(t, backend, scoped("1", nil), succeed), newShop(t, backend, withRoute, succeed)
			plain.status("POST", "http://"+hosts[0]+"/")
			require.Equal(t, want, plain.status("POST", "http://"+hosts[1]+"/"), hosts)
			require.Equal(t, want == 422, strings.Contains(plain.log.String(), "Config.Route"), hosts)
			require.Equal(t, 200, cured.status("POST", "http://"+hosts[1]+"/"), "the cure changes no fingerprint")
			require.Equal(t, 1, plain.runs+cured.runs)
		}
	}
}

// With a stamp, the retry of another account would take the response from its owner.
func TestTheResponseOfAReconcilerHasNoStamp(t *testing.T) {
	c := httpidem.Config{SharedScope: true, ReconcileAfter: time.Nanosecond, Reconcile: func(context.Context, httpidem.Unresolved) (httpidem.Verdict, error) {
		return httpidem.Happened(201, http.Header{"Hapax-Stamp": {"1 x-org=0"}}, nil), nil
	}}
	s := newShop(t, httpidem.MemoryHold(), c, func(_ http.ResponseWriter, r *http.Request) { httpidem.OutcomeUnknown(r.Context()) })
	s.status("POST", "/", accountHeader, "ann")
	status := http.StatusConflict
	for status == http.StatusConflict { // until the outcome is old enough
		status = s.status("POST", "/", accountHeader, "bob")
	}
	require.Equal(t, []int{201, 201}, []int{status, s.status("POST", "/", accountHeader, "ann")})
}
