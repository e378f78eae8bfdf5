package store

import (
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
		target, err := Parse(url, want[0])
		require.NoError(t, err, url)
		require.Equal(t, []string{want[1], "ann", "postgres://a:5432/db"}, []string{target.postgres.config.Password, target.User(), target.String()})
	}
}
