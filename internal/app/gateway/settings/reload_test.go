package settings

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func write(t *testing.T, name, content string) {
	t.Helper()
	require.NoError(t, os.WriteFile(name, []byte(content), 0o600))
}

func reread(t *testing.T, g *Gateway, file string) (*Gateway, error) {
	write(t, g.input.File, file)
	return g.Reread()
}

func routes(all ...string) string {
	return "routes:\n- {upstream: 'http://a', " + strings.Join(all, "}\n- {upstream: 'http://a', ") + "}\n"
}

func TestAReloadKeepsTheNamesOfRecords(t *testing.T) {
	const keyed, hook = "scope: 'header:User'", "path: /h, webhook: github, inbox: false, secret-env: S"
	for _, c := range []struct{ after, refusal, warning string }{
		{after: routes("scope: 'header:user', retention: 2d, new-keys: off", hook+", tolerance: 1m")},
		{after: routes(keyed, keyed+", path: /v2, timeout: 1m", hook)},
		{after: routes(keyed+", mode: strict", hook), refusal: "route /: a reload cannot change mode,"},
		{after: routes("scope: shared, prefix: 'p:'", hook), refusal: "cannot change prefix, scope,"},
		{after: routes(keyed+", profile: acp, key-header: K, compare-headers: V", hook), refusal: "cannot change profile, key-header, compare-headers,"},
		{after: routes(keyed, "scope: shared, methods: PATCH", hook), refusal: "cannot change scope,"},
		{after: routes(keyed, hook+", id: digest, id-scope: route"), refusal: "route /h: a reload cannot change id, id-scope,"},
		{after: routes(keyed, "path: /v2, scope: shared", hook), warning: "/v2 now has another route, which differs in scope."},
		{after: routes(keyed, hook, strings.Replace(hook, "/h", "/h/a", 1)), warning: "/h/a now has another route, which differs in path."},
		{after: routes("pass: true", hook), warning: "POST / is no longer protected"},
	} {
		g, err := read(t, routes(keyed, hook))
		require.NoError(t, err)
		next, err := reread(t, g, c.after)
		if c.refusal != "" {
			require.ErrorContains(t, err, c.refusal)
			continue
		}
		require.NoError(t, err)
		require.Len(t, next.Warnings, min(len(c.warning), 1), c.after)
		require.Contains(t, fmt.Sprint(next.Warnings), c.warning)
	}
}

func TestARenamedParameterIsTheSameRoute(t *testing.T) {
	g, err := read(t, routes("path: '/orders/{id}', scope: shared"))
	require.NoError(t, err)
	_, err = reread(t, g, routes("path: '/orders/{order}', scope: authorization"))
	require.ErrorContains(t, err, "cannot change scope")
}

func TestAReloadNamesWhatNeedsARestart(t *testing.T) {
	g, err := read(t, routes("pass: true"))
	require.NoError(t, err)
	next, err := reread(t, g, "listen: ':1'\nadmin: ':2'\nlog-format: json\nmax-headers: 1KB\nclient-timeout: 1s\nmax-requests: 7\n"+routes("pass: true"))
	require.NoError(t, err)
	require.Regexp(t, "listen keeps.*admin keeps.*log-format keeps.*max-headers keeps.*client-timeout keeps", next.Warnings)
	require.Equal(t, []any{g.Listen, g.ClientTimeout, 7}, []any{next.Listen, next.ClientTimeout, next.MaxRequests})
}

func TestAReloadKeepsTheKeysOfAnIssuer(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	encode := base64.RawURLEncoding.EncodeToString
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, encode(public))
	}))
	defer issuer.Close()
	token := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode([]byte(`{"iss":"us","aud":"pay","sub":"ann","exp":9999999999}`))
	r := &http.Request{Header: http.Header{"Authorization": {"Bearer " + token + "." + encode(ed25519.Sign(private, []byte(token)))}}}
	route := "scope: 'jwt:sub', issuer: us, jwks: '" + issuer.URL + "', audience: "
	g, err := read(t, routes(route+"other"))
	require.NoError(t, err)
	_, err = g.Routes[0].Caller(r)
	require.ErrorContains(t, err, "wrong")
	issuer.Close()
	g, err = reread(t, g, routes(route+"pay"))
	require.NoError(t, err)
	name, err := g.Routes[0].Caller(r)
	require.NoError(t, err)
	require.Equal(t, "ann", name)
}

func TestSecretFilesAreFollowed(t *testing.T) {
	t.Chdir(t.TempDir())
	swap := func(version, a, b string) { // as the kubelet does
		require.NoError(t, os.Mkdir(version, 0o700))
		write(t, filepath.Join(version, "a"), a)
		write(t, filepath.Join(version, "b"), b)
		require.NoError(t, os.Symlink(version, "..new"))
		require.NoError(t, os.Rename("..new", "..data"))
	}
	swap("1", "first-a", "first-b")
	require.NoError(t, os.Symlink("..data/a", "a"))
	require.NoError(t, os.Symlink("..data/b", "b"))
	g, err := read(t, routes("webhook: github, secret-file: [a, b]"))
	require.NoError(t, err)
	write(t, g.input.File, "somebody is editing this")
	var w SecretWatch
	look := func(times int, secrets string) (err error) {
		t.Helper()
		for range times {
			var next *Gateway
			if next, err = w.Look(g); next != nil {
				g = next
			}
		}
		require.Equal(t, secrets, fmt.Sprintf("%s", g.Routes[0].Webhook.Secrets))
		return err
	}
	swap("2", "first-b", "short")
	require.NoError(t, look(1, "[first-a first-b]"))
	require.NoError(t, look(1, "[first-b short]"))

	for _, part := range []string{"", "thi"} {
		write(t, "a", part)
		require.NoError(t, look(5, "[first-b short]"))
	}
	write(t, "a", "third-a")
	require.NoError(t, look(2, "[third-a short]"))

	write(t, "a", "")
	write(t, "b", "fourth-b")
	require.ErrorContains(t, look(6, "[third-a fourth-b]"), "g.yaml:2: secret-file names a secret that is empty")
	require.NoError(t, os.Remove("a"))
	require.ErrorContains(t, look(2, "[third-a fourth-b]"), "secret-file cannot be read")
	write(t, "a", "third-a")
	require.NoError(t, look(1, "[third-a fourth-b]"))
}

func TestASecretFromAPipeSurvivesAReload(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	fmt.Fprint(w, "hidden")
	w.Close()
	g, err := read(t, routes(fmt.Sprint("webhook: github, secret-file: /dev/fd/", r.Fd())))
	require.NoError(t, err)
	require.False(t, g.HasSecretFiles())
	g, err = g.Reread()
	require.NoError(t, err)
	require.Equal(t, "hidden", string(g.Routes[0].Webhook.Secrets[0]))
}

func TestAStopIsDelayedOnlyWhereThatHelps(t *testing.T) {
	for _, c := range []struct {
		in          Input
		name, value string
		want        time.Duration
	}{
		{Input{}, "admin", ":1", 5 * time.Second},
		{Input{HasAdmin: true}, "listen", ":1", 5 * time.Second},
		{Input{}, "listen", ":1", 0},
		{Input{OwnStore: true}, "admin", ":1", 0},
		{Input{HasAdmin: true}, "stop-delay", "0s", 0},
		{Input{OwnStore: true}, "stop-delay", "2s", 2 * time.Second},
	} {
		c.in.Flags = map[string][]string{"upstream": {"http://a"}, "pass": {"true"}, c.name: {c.value}}
		g, err := Read(c.in)
		require.NoError(t, err)
		require.Equal(t, c.want, g.StopDelay, "%+v", c)
	}
}
