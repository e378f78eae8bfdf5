package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPostgresPasswords(t *testing.T) {
	t.Setenv("PGPASSWORD", "libpq")
	for url, want := range map[string][2]string{
		"postgres://ann@a/db":             {"", "libpq"},
		"postgresql://ann@a:5432/db":      {"env", "env"},
		"postgres://ann:p@s:s@a/db":       {"env", "p@s:s"},
		"postgres://ann@a/db?password=pw": {"env", "pw"},
	} {
		target, err := parseURL(url, want[0])
		require.NoError(t, err, url)
		require.Equal(t, []string{want[1], "ann", "postgres://a:5432/db"}, []string{target.config.Password, target.User(), target.String()})
	}
}

func parseURL(url, password string) (*Target, error) {
	_, rest, _ := strings.Cut(url, "://")
	return Parse(rest, password)
}
