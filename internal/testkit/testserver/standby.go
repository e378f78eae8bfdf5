package testserver

import (
	"os"
	"path/filepath"
	"testing"
)

// StartStandby returns a running standby of p. It is synchronous once p has synchronous_standby_names = '*'.
func (p *Postgres) StartStandby(t testing.TB) *Postgres {
	t.Helper()
	s := NewPostgres(t)
	t.Cleanup(s.Remove)
	s.own(t, s.Dir)
	backup := s.command("pg_basebackup", "-D", s.data(), "-h", p.Dir, "-U", "hapax", "--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest")
	if out, err := backup.CombinedOutput(); err != nil {
		t.Fatalf("pg_basebackup: %v\n%s", err, out)
	}
	s.Settings = []string{"wal_retrieve_retry_interval=50ms"}
	s.Start(t)
	return s
}

// Promote restarts a standby as a primary, with all that it has received.
func (p *Postgres) Promote(t testing.TB) {
	t.Helper()
	p.Crash()
	if err := os.Remove(filepath.Join(p.data(), "standby.signal")); err != nil {
		t.Fatal(err)
	}
	p.Start(t)
}
