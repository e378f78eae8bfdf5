package open

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
)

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
		"rediss://a?ca=open.go":                    "no certificate",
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

func TestLocation(t *testing.T) {
	for url, want := range map[string]store.Location{
		"redis://ann@[::1]/3":            {System: store.HapaxServer, Host: "::1", Port: 6379, Database: "3"},
		"unix:///run/h.sock":             {System: store.HapaxServer, Host: "/run/h.sock", Port: 0, Database: "0"},
		"redis+cluster://a:1,b:2":        {System: store.HapaxServer, Host: "", Port: 0, Database: "0"},
		"postgres://ann:p@db:6432/shop":  {System: store.PostgreSQL, Host: "db", Port: 6432, Database: "shop"},
		"postgres://ann:p@a:1,b:2/other": {System: store.PostgreSQL, Host: "", Port: 0, Database: "other"},
	} {
		target, err := Parse(url, "p")
		require.NoError(t, err)
		require.Equal(t, want, target.Location(), url)
	}
}

func TestErrorCode(t *testing.T) {
	require.Equal(t, "53100", store.ErrorCode(fmt.Errorf("claim: %w", &pgconn.PgError{Code: "53100"})))
	require.Empty(t, store.ErrorCode(errors.New("EOF")))
}
