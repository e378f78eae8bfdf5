//go:build integration || release

package lint

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// lastRelease stands for the last commit that the changelog names. It names a release only after its tag, so a tag's
// workflow compares with the release before.
const lastRelease = "last-release"

func git(root string, args ...string) (string, error) {
	out, err := exec.Command("git", append([]string{"-C", root}, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// changedBreaks returns the breaks whose three lines, broken file or test's file differ from those of a git revision.
// A change elsewhere can also blind a test, so the weekly workflow proves all breaks.
func changedBreaks(root string, t *tree, since string) ([]mutation, error) {
	if since == lastRelease {
		releases := releaseCommit.FindAllString(t.docs[changelog], -1)
		if releases == nil {
			return nil, errors.New(changelog + " names no release")
		}
		since = strings.Split(releases[len(releases)-1], "`")[1]
	}
	changed, err := changedFiles(root, since)
	if err != nil {
		return nil, err
	}
	changedTests := testFunctions(&tree{sources: slices.DeleteFunc(slices.Clone(t.sources), func(s *source) bool { return !changed[s.path] })})
	known := map[mutation]bool{}
	all, _ := collectBreaks(t) // TestTree reports malformed ones
	for dir := range t.files {
		if list := path.Join(dir, breaksFile); t.files[path.Dir(list)] {
			text, err := git(root, "show", since+":./"+list)
			if err != nil {
				continue // all its breaks are new
			}
			old, _ := parseBreaks(dir, text)
			for _, m := range old {
				known[m.withoutPlace()] = true
			}
		}
	}
	return slices.DeleteFunc(all, func(m mutation) bool { return known[m.withoutPlace()] && !changed[m.file] && !changedTests[m.test] }), nil
}

// withoutPlace lets a break compare equal after it has moved within its list.
func (m mutation) withoutPlace() mutation {
	m.place = ""
	return m
}

// changedFiles includes the changes that are not committed yet.
func changedFiles(root, since string) (map[string]bool, error) {
	changed := map[string]bool{}
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--relative", "--end-of-options", since, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := git(root, args...)
		if err != nil {
			return nil, fmt.Errorf("cannot compare with %q. It must be %s or a revision of git, and the clone needs its history: %w: %s", since, lastRelease, err, out)
		}
		for file := range strings.SplitSeq(out, "\x00") {
			changed[file] = true
		}
	}
	return changed, nil
}

func TestOnlyChangedBreaksAreProved(t *testing.T) {
	testserver.Need(t, "git")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	root := t.TempDir()
	write := func(file, text string) {
		require.NoError(t, os.MkdirAll(filepath.Join(root, path.Dir(file)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(text), 0o600))
	}
	run := func(args ...string) string {
		out, err := git(root, append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
		require.NoError(t, err, out)
		return out
	}
	commit := func() string {
		run("add", ".")
		run("commit", "-m", "work")
		return run("rev-parse", "HEAD")
	}
	entry := func(name string) string {
		return fmt.Sprintf("%s\n\t%[1]s.go: `1` -> `2`\n\tsim.Test%[1]s fails\n", name)
	}
	add := func(name, more string) {
		write("internal/wal/"+name+".go", "package wal\n"+more)
		write("internal/sim/"+name+"_test.go", "package sim\nfunc Test"+name+"() {}\n")
	}
	since := func(revision string) (names []string) {
		tree, err := load(os.DirFS(root))
		require.NoError(t, err)
		list, err := changedBreaks(root, tree, revision)
		require.NoError(t, err)
		for _, m := range list {
			names = append(names, m.what)
		}
		return names
	}
	const list = "internal/wal/" + breaksFile
	run("init")
	for _, name := range []string{"Same", "Code", "Test", "Entry", "Added", "Untracked"} {
		add(name, "")
	}
	older := commit()
	write(list, entry("Same")+entry("Code")+entry("Test")+entry("Entry")+entry("Untracked"))
	write(changelog, fmt.Sprintf("v0.9 is `%s`, and v0.10 is `%s`.", older, commit()))
	require.Empty(t, since(lastRelease))
	require.Len(t, since(older), 5, "the list is new")

	add("Code", "// changed\n")
	write(list, entry("Added")+entry("Same")+entry("Code")+entry("Test")+strings.Replace(entry("Entry"), "2", "3", 1)+entry("Untracked"))
	commit()
	write("internal/sim/Test_test.go", "package sim\nfunc TestTest() { t.Skip() }\n")
	require.NoError(t, os.Rename(filepath.Join(root, "internal/sim/Untracked_test.go"), filepath.Join(root, "internal/sim/moved_test.go")))
	require.Equal(t, []string{"Added", "Code", "Test", "Entry", "Untracked"}, since(lastRelease))
	require.Equal(t, []string{"Test", "Untracked"}, since("HEAD"))

	_, err := changedBreaks(root, &tree{}, "v0.1")
	require.ErrorContains(t, err, `cannot compare with "v0.1"`)
}
