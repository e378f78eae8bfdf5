package conformance

import (
	"bytes"
	"database/sql"
	"log"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/dedup"
)

func TestCreateTableWarnsIfSQLiteCanLoseCommits(t *testing.T) {
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	for settings, warns := range map[string]bool{
		"": true,
		"?_pragma=journal_mode(WAL)&_pragma=synchronous(NORMAL)": true,
		"?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)":   false,
	} {
		logged.Reset()
		db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+settings)
		require.NoError(t, err)
		store := dedup.NewSQL(db, dedup.SQLite, dedup.Options{})
		require.NoError(t, store.CreateTable(t.Context()))
		require.Equal(t, warns, strings.Contains(logged.String(), "SQLite can lose"), settings)
		require.NoError(t, db.Close())
	}
}
