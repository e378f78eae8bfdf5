package conformance

import (
	"bytes"
	"database/sql"
	"errors"
	"log"
	"path/filepath"
	"strings"
	"testing"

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
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(dedup.NewSQL(db, dedup.SQLite, dedup.Options{Table: "hapax_dedup"}).CreateTable(t.Context()), db.Close()); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(logged.String(), "SQLite can lose") != warns {
			t.Errorf("with %q, the log has %q", settings, logged.String())
		}
	}
}
