package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	digestWithoutRetention = "scope: 'cookie:sid', key-from: digest, methods: POST"
	byDigest               = digestWithoutRetention + ", retention: 1m"
)

func TestWhatFitsADigestAndItsScopes(t *testing.T) {
	const keyed = "key-from: digest, methods: POST, retention: 1h, scope: "
	for route, want := range map[string]string{
		byDigest: "",
		byDigest + ", profile: ietf, optional: false, mode: lease, stream: true, stream-format: http, compare-headers: Idempotency-Key": "",
		keyed + "authorization":            "",
		keyed + "'cookie:.App:Login[0]'":   "",
		keyed + "'auth:/who?v=1'":          "",
		"scope: 'auth:/', auth-header: Id": "",

		digestWithoutRetention:                      "retention is missing",
		digestWithoutRetention + ", retention: 61m": "retention must be at most 1h",
		keyed + "shared":                            "scope cannot be shared",
		byDigest + ", optional: true":               "optional does not fit key-from: digest",
		byDigest + ", null-is-missing: true":        "null-is-missing does not fit key-from: digest",
		byDigest + ", status-path: /ops":            "status-path does not fit key-from: digest",
		byDigest + ", profile: stripe":              "profile does not fit key-from: digest",
		byDigest + ", profile: acp":                 "profile does not fit key-from: digest",
		byDigest + ", mode: strict, timeout: 1s":    "mode cannot be strict",
		byDigest + ", reconcile: /r":                "reconcile does not fit key-from: digest",
		byDigest + ", unknown-retention: 10s":       "at least as long as retention",
		byDigest + ", compare-except: digest":       "compare-except must be body:FIELD",

		byDigest + ", compare-except: 'header:if-match'":                     "which key-from: digest always compares",
		"scope: authorization, retention: 1m, key-from: 'header:Key|digest'": "cannot have digest beside another source",

		"scope: 'cookie:sid'":                      "cookie:NAME is only for key-from: digest",
		keyed + "'cookie:'":                        "the name of one cookie",
		keyed + "'cookie:a,b'":                     "the name of one cookie",
		keyed + "'cookie:sid=hidden'":              "the name of one cookie",
		"scope: 'auth://a/who'":                    "a path of the upstream",
		"scope: 'auth:/%zz'":                       "a path of the upstream",
		"scope: 'jwt:sub', issuer: a, audience: a": "as with HS256, use the scope auth:/PATH",
	} {
		g, err := read(t, routes(route))
		if want == "" {
			require.NoError(t, err, route)
			require.Empty(t, g.Warnings, route)
			continue
		}
		require.ErrorContains(t, err, want, route)
		require.NotContains(t, err.Error(), "\n", "one mistake has one error")
		require.NotContains(t, err.Error(), "hidden")
	}
}

func TestTheDefaultsOfADigest(t *testing.T) {
	g, err := read(t, routes(byDigest+", timeout: 7s", byDigest+", path: /a, wait: 0s, unknown-retention: 2d"))
	require.NoError(t, err)
	own, usual := g.Routes[0], g.Routes[1]
	require.Equal(t, []time.Duration{7 * time.Second, time.Hour}, []time.Duration{usual.Wait, usual.UnknownRetention})
	require.Equal(t, []time.Duration{0, 2 * day}, []time.Duration{own.Wait, own.UnknownRetention})
}

func TestTwoUpstreamsThatNameCallersShareNoStatusPath(t *testing.T) {
	const route = "\n- {scope: 'auth:/whoami', status-path: /ops, "
	const file = "routes:" + route + "upstream: 'http://a'}" + route + "upstream: 'http://b', path: /b}"
	_, err := read(t, file)
	require.ErrorContains(t, err, "overlaps")
	_, err = read(t, strings.Replace(file, "http://b", "http://a", 1))
	require.NoError(t, err)
}

func TestOnlyAWebhookWithACallerCanHaveHadADigest(t *testing.T) {
	for route, changes := range map[string]int{byDigest: 0, "scope: authorization, key-from: digest, methods: POST, retention: 1m": 1} {
		before, err := read(t, routes(route))
		require.NoError(t, err)
		for _, id := range []string{"digest", "'body:id'"} {
			after, err := read(t, routes(route, "path: /h, webhook: stripe, secret-env: S, id: "+id))
			require.NoError(t, err)
			require.Len(t, after.Layout().FatesOf(before.Layout())[0].Changes, changes, "%s, %s", route, id)
		}
	}
}
