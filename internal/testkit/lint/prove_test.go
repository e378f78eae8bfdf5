//go:build prove

package lint

import (
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	onlyFlag = flag.String("only", "", "make only the breaks whose description or file contains this text")
	partFlag = flag.String("part", "1/1", "make only this part of the breaks")
)

// TestEveryBreakIsSeen makes each break in a copy of the tree and runs the test that must
// fail. That test must first pass without a break, or its failure would prove nothing. `make prove` runs it.
func TestEveryBreakIsSeen(t *testing.T) {
	tree, err := load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	dirs := map[string]string{}
	for _, s := range tree.sources {
		dirs[shortName(s.dir)] = s.dir
	}
	dir := copyTree(t)
	runTest := func(name string, flags ...string) (string, error) {
		pkg, test, _ := strings.Cut(name, ".")
		// In the package's own directory, because some are modules of their own.
		return goIn(filepath.Join(dir, dirs[pkg]), append([]string{"test", ".", "-tags=integration", "-trimpath", "-vet=off", "-count=1", "-run", "^" + test + "$"}, flags...)...)
	}
	mutations, _ := collectBreaks(tree) // TestTree reports malformed ones
	mutations = slices.DeleteFunc(mutations, func(m mutation) bool { return !strings.Contains(m.what+" "+m.file, *onlyFlag) })
	mutations, err = partOf(mutations, *partFlag)
	if err != nil {
		t.Fatal(err)
	}
	if len(mutations) == 0 {
		t.Fatalf("part %s has no break with %q", *partFlag, *onlyFlag)
	}
	intact := map[string]string{} // by test: what is wrong without a break, or ""
	for _, m := range mutations {
		t.Run(m.invariant+" "+m.what, func(t *testing.T) {
			if _, known := intact[m.test]; !known {
				out, err := runTest(m.test, "-timeout=5m", "-v")
				intact[m.test] = whyNotPassed(m.test, out, err)
			}
			if why := intact[m.test]; why != "" {
				t.Fatalf("%s does not pass without the break:\n%s", m.test, why)
			}
			path := filepath.Join(dir, filepath.FromSlash(m.file))
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := os.WriteFile(path, text, 0o600); err != nil {
					t.Error(err)
				}
			}()
			mutated := strings.Replace(string(text), m.old, m.new, 1)
			if strings.Contains(m.new, "time.Now") {
				clause := regexp.MustCompile(`(?m)^package .*$`)
				mutated = clause.ReplaceAllString(mutated, "$0\n\nimport \"time\"")
			}
			if err := os.WriteFile(path, []byte(mutated), 0o600); err != nil {
				t.Fatal(err)
			}
			timeout := "-timeout=5m"
			if m.hangs {
				timeout = "-timeout=30s"
			}
			out, err := runTest(m.test, timeout, "-failfast")
			switch {
			case err == nil:
				t.Errorf("%s passes:\n%s", m.test, out)
			case strings.Contains(out, "no tests to run"), strings.Contains(out, "[build failed]"), strings.Contains(out, "[setup failed]"):
				t.Errorf("%s didn't run:\n%s", m.test, out)
			case strings.Contains(out, "panic: test timed out") != m.hangs:
				t.Errorf("%s hangs or doesn't, against the list:\n%s", m.test, out)
			default:
				t.Log(firstComplaint(out))
			}
		})
	}
}

// firstComplaint returns the line in which a failed test says what is wrong.
func firstComplaint(out string) string {
	place := regexp.MustCompile(`(?m)^ +([a-z0-9_]+\.go:[0-9]+: .*)|^(panic: .*)$`)
	return strings.TrimSpace(place.FindString(out))
}

// copyTree copies the whole tree, because some tests read documents and other modules.
func copyTree(t *testing.T) string {
	t.Helper()
	dir, root := t.TempDir(), os.DirFS("../../..")
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains([]string{".git", "bin", "data"}, name) || d.Name() == "node_modules"):
			return fs.SkipDir
		case d.IsDir():
			return os.MkdirAll(filepath.Join(dir, name), 0o700)
		case !d.Type().IsRegular():
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, name), text, 0o700)
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func goIn(dir string, args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}
