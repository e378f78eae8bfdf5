package gateway

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// startIssuer returns the URL of its keys, and a function that signs a token with these further claims.
func startIssuer(t *testing.T) (jwks string, sign func(claims string) string) {
	public, private, _ := ed25519.GenerateKey(nil)
	encode := base64.RawURLEncoding.EncodeToString
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, encode(public))
	}))
	t.Cleanup(issuer.Close)
	return issuer.URL, func(claims string) string {
		signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode([]byte(`{"iss":"login","aud":"pay","exp":99999999999,`+claims+`}`))
		return signed + "." + encode(ed25519.Sign(private, []byte(signed)))
	}
}

func TestAUserWithinAnOrganisation(t *testing.T) {
	t.Parallel()
	var payouts atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "payout ", payouts.Add(1))
		}
	}))
	defer service.Close()
	jwks, sign := startIssuer(t)
	g := harness.StartGateway(t, "--upstream", service.URL, "--scope", "jwt:sub,org_id", "--jwks", jwks, "--issuer", "login", "--audience", "pay", "--new-keys", "1/30d")
	pay := func(claims, key, want string) {
		t.Helper()
		header := http.Header{"Idempotency-Key": {key}, "Authorization": {"Bearer " + sign(claims)}}
		harness.WantText(t, claims, harness.Exchange(http.MethodPost, g.URL()+"/payouts", "cents=4900", header).Body, want)
	}
	const annAtAcme, annAtBeta, bobAtAcme = `"sub":"auth0|ann","org_id":"Acme, Inc"`, `"sub":"auth0|ann","org_id":7`, `"sub":"bob","org_id":"Acme, Inc"`
	for _, more := range []string{"", `,"jti":"renewed"`} {
		pay(annAtAcme+more, "january", "payout 1")
		pay(annAtBeta+more, "january", "payout 2")
		pay(bobAtAcme+more, "january", "payout 3")
	}
	pay(annAtAcme, "february", "#too-many-keys")
	pay(`"sub":"bob"`, "january", "#invalid-credentials")

	o := harness.Operator{T: t}
	ops := func(want string, args ...string) string {
		return o.Want(0, want, append(args, "--dir", g.Dir+"/data")...)
	}
	printed := regexp.MustCompile(`sub=auth0\S+Acme\S+`).FindString(ops("sub=auth0|ann,org_id=7 ", "find", "january"))
	harness.WantEqual(t, "sub=auth0|ann,org_id=Acme%2C%20Inc", printed)
	harness.WantEqual(t, 1, strings.Count(ops("january", "find", "--caller", printed), "january"))
	harness.WantEqual(t, 2, strings.Count(ops("", "find", "--claim", "sub=auth0|ann"), "january"))
	harness.WantEqual(t, 2, strings.Count(ops("sub=bob,", "find", "january", "--claim", "org_id=Acme%2C%20Inc"), "january"))
	o.Want(3, "use --claim", "find", "--caller", "sub=bob", "--dir", g.Dir+"/data")
	o.Want(3, "", "erase", "--caller", "sub=bob", "--yes", "--dir", g.Dir+"/data")
	ops("payout 1", "show", "--caller", printed, "--idempotency-key", "january")
	ops("", "erase", "--caller", printed, "--yes")
	pay(annAtAcme, "january", "#not-replayable")
	pay(annAtBeta, "january", "payout 2")
	pay(bobAtAcme, "january", "payout 3")
}

// An auth service that names the same caller keeps the records.
func TestAnAuthServiceKeepsTheRecordsOfSeveralClaims(t *testing.T) {
	t.Parallel()
	var payouts atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Hapax-Caller", r.Header.Get("Says"))
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "payout ", payouts.Add(1))
		}
	}))
	defer service.Close()
	jwks, sign := startIssuer(t)
	g := harness.StartGateway(t, "--upstream", service.URL, "--scope", "jwt:sub,org_id", "--jwks", jwks, "--issuer", "login", "--audience", "pay")
	pay := func(caller string) string {
		header := http.Header{"Idempotency-Key": {"k"}, "Authorization": {"Bearer " + sign(`"org_id":7,"sub":"Lee, Ann|100%"`)}, "Says": {caller}}
		return harness.Exchange(http.MethodPost, g.URL()+"/payouts", "cents=4900", header).Body
	}
	harness.WantEqual(t, "payout 1", pay(""))
	g.Stop(syscall.SIGTERM)

	g.Command = append(g.Command[:slices.Index(g.Command, "--scope")], "--scope", "auth:"+service.URL)
	g.Start()
	harness.WantEqual(t, "payout 1", pay("sub=Lee%2C%20Ann|100%25,org_id=7"))
	for i, other := range []string{"Lee, Ann|100%", "sub=Lee, Ann|100%,org_id=7", "sub=Lee%2C%20Ann%7C100%25,org_id=7", "org_id=7,sub=Lee%2C%20Ann|100%25"} {
		harness.WantEqual(t, fmt.Sprint("payout ", i+2), pay(other))
	}
}
