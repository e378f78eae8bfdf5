//go:build integration

package program

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/releases"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The directories of each release were left by a kill. Their backups have every key.
func TestBackupsOfTheStoresOfAllReleases(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"server", "results", "cluster"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			releases.Each(t, kind, func(t *testing.T, f releases.Frozen) { backUpFrozen(t, kind, f) })
		})
	}
}

func backUpFrozen(t *testing.T, kind string, f releases.Frozen) {
	dir := filepath.Join(f.Dir, "data")
	if kind == "cluster" {
		dir = longestLog(t, f.Dir)
	}
	dest, fresh := t.TempDir(), t.TempDir()
	succeeds(t, "backup", dir, dest)
	succeeds(t, "check", dest)
	succeeds(t, "restore", dest, "--dir", fresh, "--resume")
	succeeds(t, "check", fresh)
	r, rdb := serveFrozen(t, f, testserver.FreePort(t), "--dir", fresh, "--dedup-grace-period", briefGraceMilli)
	r.await("Ready to accept connections")
	awaitEndOfGrace(t, rdb)
	got := releases.Answers{}
	got.AskKeys(t.Context(), rdb)
	require.NotEmpty(t, got)
	for question := range f.Answers {
		if _, aboutAKey := got[question]; !aboutAKey {
			delete(f.Answers, question)
		}
	}
	require.Greater(t, len(f.Answers), len(got)/2)
	f.Compare(t, got)
}

// longestLog returns the directory of the node that has come furthest.
func longestLog(t *testing.T, dir string) (longest string) {
	most := 0
	for _, port := range releases.Nodes {
		var report struct {
			Log struct {
				LastLSN int `json:"last_lsn"`
			}
		}
		require.NoError(t, json.Unmarshal([]byte(succeeds(t, "check", filepath.Join(dir, port), "--json")), &report))
		if report.Log.LastLSN > most {
			longest, most = filepath.Join(dir, port), report.Log.LastLSN
		}
	}
	return longest
}
