package store

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func TestLocation(t *testing.T) {
	for url, want := range map[string]Location{
		"redis://ann@[::1]/3":            {HapaxServer, "::1", 6379, "3"},
		"unix:///run/h.sock":             {HapaxServer, "/run/h.sock", 0, "0"},
		"redis+cluster://a:1,b:2":        {HapaxServer, "", 0, "0"},
		"postgres://ann:p@db:6432/shop":  {PostgreSQL, "db", 6432, "shop"},
		"postgres://ann:p@a:1,b:2/other": {PostgreSQL, "", 0, "other"},
	} {
		target, err := Parse(url, "p")
		require.NoError(t, err)
		require.Equal(t, want, target.Location(), url)
	}
}

func TestErrorCode(t *testing.T) {
	require.Equal(t, "53100", ErrorCode(fmt.Errorf("claim: %w", &pgconn.PgError{Code: "53100"})))
	require.Empty(t, ErrorCode(errors.New("EOF")))
}
