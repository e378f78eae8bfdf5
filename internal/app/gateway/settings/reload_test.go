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

func TestChangesThatHideRecords(t *testing.T) {
	const keyed, hook = "path: '/o/{id}', scope: 'header:User'", "path: /h, webhook: github, inbox: false, secret-env: S"
	for after, want := range map[string]string{
		routes("path: '/o/{order}', scope: 'header:user', retention: 2d, new-keys: off", hook+", tolerance: 1m"): "",
		routes(keyed, "path: /v2, scope: shared", strings.Replace(hook, "/h", "'/h/{tenant}'", 1)):               "",
		routes("scope: 'header:User'"):                 "",
		routes("scope: 'header:User', optional: true"): "requests to /h change between a route with scope and one with webhook",
		routes(keyed):                                               "",
		routes(keyed+", mode: strict", hook):                        "requests to /o/{} have mode 'strict' in place of 'hold'",
		routes(keyed+", prefix: 'p:', key-header: K", hook):         "requests to /o/{} have key-header 'K' in place of 'Idempotency-Key', and prefix 'p:' in place of 'httpidem:'",
		routes(keyed, "path: /o/7, scope: shared", hook):            "requests to /o/7 have scope 'shared' in place of 'User'",
		routes(keyed, hook+", id: digest"):                          "requests to /h have id 'digest' in place of ''",
		routes(keyed, hook, strings.Replace(hook, "/h", "/h/a", 1)): "requests to /h/a have path '/h/a' in place of '/h'",
		routes(keyed, strings.Replace(hook, "/h", "/github", 1)):    "requests to /h have path '/github' in place of '/h'",
		routes("pass: true", hook):                                  "requests to /o/{} pass without protection",
		routes(keyed+", methods: POST", hook):                       "requests to /o/{} pass without protection",
		routes(keyed, "path: '/o/{id}/refund', pass: true", hook):   "requests to /o/{}/refund pass without protection",
	} {
		before, err := read(t, routes(keyed, hook))
		require.NoError(t, err)
		next, err := reread(t, before, after)
		require.NoError(t, err)
		var texts []string
		for _, fate := range next.Layout().FatesOf(before.Layout()) {
			for _, c := range fate.Changes {
				texts = append(texts, c.Text)
			}
		}
		require.Equal(t, want, strings.Join(texts, "; "), after)
	}
}

func TestAReloadNamesWhatNeedsARestart(t *testing.T) {
	g, err := read(t, routes("pass: true"))
	require.NoError(t, err)
	next, err := reread(t, g, "listen: ':1'\nadmin: ':2'\nlog-format: json\nmax-headers: 1KB\nclient-timeout: 1s\nmax-requests: 7\n"+
		"profile-port: 6060\nfree-files-slowly: false\n"+routes("pass: true"))
	require.NoError(t, err)
	require.Regexp(t, "listen keeps.*admin keeps.*profile-port keeps.*free-files-slowly keeps.*log-format keeps.*max-headers keeps.*client-timeout keeps", next.Warnings)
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
