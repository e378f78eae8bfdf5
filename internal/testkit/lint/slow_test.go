package lint

import (
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const slowList, quickList = "tools/slow-tests.txt", "tools/quick-e2e.txt"

// checkSlowTests finds the lines that name no test, and those that take another package's test of the same name
// out of `make test`.
func checkSlowTests(t *tree) []finding {
	return append(checkTestList(t, slowList, func(string) bool { return true }), checkTestList(t, quickList, func(pkg string) bool { return pkg == "e2e" })...)
}

func checkTestList(t *tree, list string, applies func(pkg string) bool) []finding {
	text, err := fs.ReadFile(t.fsys, list)
	if err != nil {
		return []finding{find(list, "%v", err)}
	}
	var out []finding
	tests := testFunctions(t)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "Test") {
			continue
		}
		name, _, _ := strings.Cut(strings.TrimSpace(line), "/")
		pattern, packages := regexp.MustCompile("^"+name+"$"), map[string]bool{}
		for test := range tests {
			if pkg, function, _ := strings.Cut(strings.TrimPrefix(test, "."), "."); applies(pkg) && pattern.MatchString(function) {
				packages[pkg] = true
			}
		}
		if len(packages) != 1 {
			out = append(out, find(list, "%s must name the tests of one package, not of %q", name, slices.Sorted(maps.Keys(packages))))
		}
	}
	return out
}

func TestSlowTestsBroken(t *testing.T) {
	provesBroken(t, checkSlowTests, []broken{{
		name: "a stale line and an ambiguous one",
		files: map[string]string{
			slowList:                 "# TestComment\nTestKill/xfs\nTestGone\nTestRand(om)?\n",
			quickList:                "TestRandom\nTestRenamed\n",
			"e2e/a_test.go":          "package e2e\nfunc TestKill() {}\nfunc TestRandom() {}",
			"internal/wal/a_test.go": "package wal\nfunc TestRandom() {}",
		},
		want: []string{slowList + ": TestGone must", slowList + ": TestRand(om)? must", quickList + ": TestRenamed must"},
	}})
}
