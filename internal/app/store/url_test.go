package store

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Target{
		"a:7000":                          {scheme: "redis", addrs: []string{"a:7000"}, password: "env"},
		"redis://ann@[::1]/3":             {scheme: "redis", addrs: []string{"[::1]:6379"}, db: 3, user: "ann", password: "env"},
		"redis://:p%2F:@#+@a/":            {scheme: "redis", addrs: []string{"a:6379"}, password: "p/:@#+"},
		"unix:///run/a@b.sock?db=2":       {scheme: "unix", kind: socket, addrs: []string{"/run/a@b.sock"}, db: 2, password: "env"},
		"unix://ann:p@/run/h.sock":        {scheme: "unix", kind: socket, addrs: []string{"/run/h.sock"}, user: "ann", password: "p"},
		"redis+sentinel://a,b:2/1":        {scheme: "redis+sentinel", kind: sentinel, addrs: []string{"a:6379", "b:2"}, db: 1, master: "mymaster", password: "env"},
		"redis+sentinel://a?master=other": {scheme: "redis+sentinel", kind: sentinel, addrs: []string{"a:6379"}, master: "other", password: "env"},
		"redis+cluster://a:1,b:2":         {scheme: "redis+cluster", kind: cluster, addrs: []string{"a:1", "b:2"}, password: "env"},
	} {
		got, err := Parse(text, "env")
		require.NoError(t, err, text)
		require.Equal(t, want, *got, text)
	}
}

func TestErrorsNameTheCauseAndNeverThePassword(t *testing.T) {
	for text, want := range map[string]string{
		"http://:s3cret@a":                         "must begin with",
		"ann:s3cret@a://b":                         "must begin with",
		"host=a password=s3cret":                   "HOST:PORT",
		"postgres://ann:s3cret":                    "invalid port",
		"postgres://ann:1/s3cret@a":                "%2F",
		"postgres://ann:s3cret%@a":                 "%25",
		"postgres://ann@a/db&password=s3cret":      "?password=",
		"postgres://a/db;Password=s3cret":          "?password=",
		"postgres://ann%3As3cret@a/db":             "colon",
		"postgres://a?password=s3cret&sslmode=x":   "sslmode",
		"postgres://ann:s3cret@a?table=A":          "option table",
		"postgres://ann:s3cret@a?pool_max_conns=0": "pool_max_conns",
		"redis://:s3cret":                          "HOST:PORT",
		"redis://ann:s3cret":                       "HOST:PORT",
		"redis://s3cret@a":                         "user without a password",
		"redis://:s3cret/x@a":                      "%2F",
		"redis://:s3cret%@a":                       "%25",
		"redis://:s3cret@a:0":                      "1 to 65535",
		"redis://:s3cret@":                         "HOST:PORT",
		"redis://a/s3cret":                         "must be a number",
		"redis://a?password=s3cret":                "unknown option",
		"redis://a?s3cret%":                        "malformed",
		"redis://:s3cret@a,b":                      "redis+sentinel://",
		"redis://a?ca=s3cret":                      "needs TLS",
		"redis://a?master=m":                       "needs redis+sentinel",
		"redis+cluster://a/1":                      "only database 0",
		"rediss://:s3cret@a?ca=none":               "option ca: open none",
		"rediss://a?ca=target.go":                  "no certificate",
		"rediss://a?cert=c":                        "both options",
		"rediss://a?cert=none&key=none":            "open none",
		"unix://:s3cret@h.sock":                    "absolute path",
	} {
		_, err := Parse(text, "")
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "s3cret")
	}
	target, err := Parse("rediss://ann:s3cret@a/2", "")
	require.NoError(t, err)
	require.Equal(t, "rediss://a:6379/2", target.String())
}

func TestARefusedUserLearnsWhereThePermissionsAreListed(t *testing.T) {
	err := errors.New("NOPERM User ann has no permissions to run the 'smembers' command")
	require.ErrorContains(t, InDir("data", "").Explain(err), "docs/commands/acl.md")
}

func TestDefaultPrefersTheGatewaysSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	require.Equal(t, "redis://127.0.0.1:6379", Default("").String())
	require.NoError(t, os.Mkdir("data", 0o700))
	require.NoError(t, os.WriteFile("data/hapax.sock", nil, 0o600))
	require.Equal(t, "data/hapax.sock", Default("").String())
}
