package subcommand

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// savedWithout returns a snapshot that has one intact key, and a placeholder for each of these keys.
func savedWithout(t *testing.T, keys ...string) string {
	dir := t.TempDir()
	s := onDisk(t, dir)
	defer s.Stop()
	c := s.dial()
	require.Equal(t, "+OK", c.do("SET", "intact", "1"))
	for _, key := range keys {
		require.Equal(t, "+OK", c.do("SET", key, string(results.Placeholder(results.Idem))))
	}
	require.Equal(t, "+OK", c.do("SAVE"))
	return snapshots(t, dir)[0]
}

// missingResults returns the keys that check lists, each after its database. The check must pass.
func missingResults(t *testing.T, path string) (keys []string) {
	var report struct {
		Missing []struct {
			DB        int
			Key       string
			KeyBase64 string `json:"key_base64"`
		} `json:"missing_results"`
		Unreadable []any `json:"unreadable_records"`
	}
	require.NoError(t, json.Unmarshal([]byte(succeeds(t, "check", "--json", path)), &report))
	require.Empty(t, report.Unreadable)
	for _, m := range report.Missing {
		keys = append(keys, fmt.Sprint(m.DB, " ", m.Key, m.KeyBase64))
	}
	return keys
}

func TestRestoreAndCheckNameEveryMissingResult(t *testing.T) {
	t.Parallel()
	var keys, listed []string
	for i := range 150 { // other lists of check end after 100
		keys, listed = append(keys, fmt.Sprintf("k%03d", i)), append(listed, fmt.Sprintf("0 k%03d", i))
	}
	listed = append(listed, "0 /w==")
	file, dir := savedWithout(t, append(keys, "\xff")...), filepath.Join(t.TempDir(), "new")
	require.Regexp(t, `\nWARNING: missing results: 151\. .*\nnote: webhooks that were waiting`, succeeds(t, "restore", file, "--dir", dir))
	require.Equal(t, listed, missingResults(t, file))
	require.Equal(t, listed, missingResults(t, dir))

	// An operator overwrites the listed keys, so the list must follow the log.
	s := onDisk(t, dir)
	defer s.Stop()
	c := s.dial()
	require.Equal(t, "+OK", c.do("SET", "k000", "copied from a backup"))
	require.Equal(t, "1", c.do("DEL", "k001"))
	require.Equal(t, "1", c.do("MOVE", "k002", "3"))
	require.Equal(t, append(listed[3:], "3 k002"), missingResults(t, dir))
}

func TestNoResultIsMissingFromAWholeSnapshot(t *testing.T) {
	t.Parallel()
	file := savedWithout(t)
	require.NotContains(t, succeeds(t, "restore", file, "--dir", t.TempDir()), "WARNING")
	require.NotContains(t, succeeds(t, "check", "--json", file), "missing_results")
}

func TestBackupSaysHowToGoOnAfterARescue(t *testing.T) {
	t.Parallel()
	dir, backups, restored := filepath.Join(t.TempDir(), "data"), t.TempDir(), t.TempDir()
	require.NoError(t, os.Mkdir(dir, 0o750))
	s := onDisk(t, dir)
	c := s.dial()
	require.Equal(t, "+OK", c.do("SET", "early", "1"))
	succeeds(t, "backup", dir, backups)
	require.Equal(t, "+OK", c.do("SET", "late", "1"))
	require.NoError(t, os.Rename(dir, dir+"-old"))
	require.NoError(t, os.Mkdir(dir, 0o750))
	s.Stop()
	succeeds(t, "restore", dir+"/rescue.hsnap", "--dir", restored)
	defer onDisk(t, restored).Stop()

	code, _, refusal := run(t, "backup", restored, backups)
	require.Equal(t, exitFailure, code)
	require.Contains(t, refusal, "After restoring rescue.hsnap, run once with --adopt. ")
	succeeds(t, "backup", restored, backups, "--adopt")
	require.Contains(t, succeeds(t, "backup", restored, backups), "generation 3")
}

// The marker is also there while the process still has the only copy. A restore would take the directory that its rescue needs.
func TestRestoreSaysWhenToRemoveTheMarkerOfAFailedRescue(t *testing.T) {
	t.Parallel()
	dir, backups := filepath.Join(t.TempDir(), "data"), t.TempDir()
	require.NoError(t, os.Mkdir(dir, 0o750))
	s := onDisk(t, dir)
	c := s.dial()
	c.pay("early", "f", "receipt")
	succeeds(t, "backup", dir, backups)
	require.NoError(t, os.Rename(dir, dir+"-old"))
	marker, unfinished := dir+"/RESCUE-FAILED", dir+"/rescue.hsnap.tmp"
	require.NoError(t, os.MkdirAll(unfinished+"/in the way", 0o750))
	require.Contains(t, c.do("SHUTDOWN", "SAVE"), "Errors trying to SHUTDOWN")

	wantRefusal := func(files string) {
		t.Helper()
		for _, from := range []string{backups, savedWithout(t)} {
			code, _, refusal := run(t, "restore", from, "--dir", dir)
			require.Equal(t, exitFailure, code)
			require.Contains(t, refusal, "still runs, it may have the only copy of the data")
			require.Contains(t, refusal, "has exited and nothing can restart it, remove "+files+", and ")
		}
	}
	wantRefusal(marker + " and " + unfinished)
	require.NoError(t, os.RemoveAll(unfinished))
	wantRefusal(marker)
	s.Kill()
	require.Contains(t, refusesToStart(t, "--dir", dir, "--port", "0"), "remove "+marker+", and ")

	require.NoError(t, os.Remove(marker))
	succeeds(t, "restore", backups, "--dir", dir)
	s = onDisk(t, dir)
	defer s.Stop()
	require.Equal(t, "duplicate receipt", s.dial().retry("early"))
}
