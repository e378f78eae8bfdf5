//go:build integration

package lint

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const benchResults = "bench/results.json"

var errNoHistory = errors.New("this copy lacks the history")

// checkMeasuredCommits finds the published figures that nobody can measure again, because the history lacks their code.
// "unknown" and a name that ends with "-dirty" are no commits, so git refuses them too.
func checkMeasuredCommits(root string, results []byte) (out []finding, err error) {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil { // git would take a repository around an unpacked archive
		return nil, errNoHistory
	}
	if shallow, err := git(root, "rev-parse", "--is-shallow-repository"); err != nil {
		return nil, fmt.Errorf("%w: %s", err, shallow)
	} else if shallow == "true" {
		return nil, errNoHistory
	}
	type part struct{ Name, Commit string }
	var report struct {
		Commit string
		Groups []part
	}
	if err := json.Unmarshal(results, &report); err != nil {
		return nil, err
	}
	for _, p := range append([]part{{"the report", report.Commit}}, report.Groups...) {
		if _, err := git(root, "merge-base", "--is-ancestor", p.Commit, "HEAD"); err != nil {
			out = append(out, find(benchResults, "%s: %q is no ancestor of HEAD. Measure again, at a commit of main without changes", p.Name, p.Commit))
		}
	}
	return out, nil
}

func git(root string, args ...string) (string, error) {
	out, err := exec.Command("git", append([]string{"-C", root}, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func TestTheHistoryHasEachMeasuredCommit(t *testing.T) {
	testserver.Need(t, "git")
	const root = "../../.."
	found, err := checkMeasuredCommits(root, []byte(readText(t, root, benchResults)))
	if errors.Is(err, errNoHistory) && os.Getenv("CI") == "" { // CI skips nothing
		t.Skip(err)
	}
	require.NoError(t, err)
	for _, f := range found {
		t.Error(f)
	}
}

func TestMeasuredCommitsBroken(t *testing.T) {
	testserver.Need(t, "git")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	root := t.TempDir()
	run := func(args ...string) string {
		out, err := git(root, append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
		require.NoError(t, err, out)
		return out
	}
	commit := func(args ...string) string {
		run(append([]string{"commit", "--allow-empty", "-m"}, args...)...)
		return run("describe", "--always", "--abbrev=12") // as the benchmark names it
	}
	results := func(report, group string) []byte {
		return fmt.Appendf(nil, `{"Commit": %q, "Groups": [{"Name": "one", "Commit": "HEAD"}, {"Name": "two", "Commit": %q}]}`, report, group)
	}
	run("init")
	first := commit("first")
	run("tag", "-a", "-m", "a release", "v1.0.0")
	replaced, head := commit("second"), commit("amended", "--amend")

	for _, good := range []string{first, "v1.0.0", head} {
		found, err := checkMeasuredCommits(root, results(good, good))
		require.NoError(t, err)
		require.Empty(t, found)
	}
	for _, bad := range []string{replaced, "0123456789ab", first + "-dirty", head + "-dirty", "unknown", ""} {
		for name, text := range map[string][]byte{"the report": results(bad, head), "two": results(head, bad)} {
			found, err := checkMeasuredCommits(root, text)
			require.NoError(t, err)
			require.Len(t, found, 1, bad)
			require.Contains(t, found[0], fmt.Sprintf("%s: %q is no ancestor", name, bad))
		}
	}

	run("clone", "--depth=1", "file://"+root, "shallow")
	require.NoError(t, os.Mkdir(filepath.Join(root, "archive"), 0o700))
	for _, dir := range []string{"shallow", "archive"} {
		_, err := checkMeasuredCommits(filepath.Join(root, dir), results(first, first))
		require.ErrorIs(t, err, errNoHistory, dir)
	}
}
