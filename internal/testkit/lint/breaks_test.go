package lint

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// breaksFile is where a package keeps its deliberate breaks. docs/internals/testing.md describes the format.
const breaksFile = "testdata/breaks.txt"

// mutation is a deliberate break: it breaks one promise in one place. Then the named test must fail.
type mutation struct {
	place     string // where the break is written down
	invariant string // such as I5
	what      string
	file      string
	old, new  string
	test      string // package.Test, as in the documents
	hangs     bool   // the test fails by running until its timeout
}

const goString = "(\"(?:[^\"\\\\\n]|\\\\.)*\"|`[^`\n]*`)"

var breakLines = regexp.MustCompile(`^([IE][0-9]+): (\S.*)\n\t(\S+): ` + goString + ` -> ` + goString + `\n\t(\S+) (fails|hangs)(?:\n|$)`)

// collectBreaks returns the breaks of all packages, in the order of their paths.
func collectBreaks(t *tree) (all []mutation, malformed []finding) {
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		if path.Base(name) != path.Dir(breaksFile) {
			continue
		}
		dir := path.Dir(name)
		text, err := fs.ReadFile(t.fsys, path.Join(dir, breaksFile))
		if err != nil {
			continue // this package has other test data only
		}
		list, found := parseBreaks(dir, string(text))
		all, malformed = append(all, list...), append(malformed, found...)
	}
	return all, malformed
}

func parseBreaks(dir, text string) (list []mutation, malformed []finding) {
	for rest := strings.TrimLeft(text, "\n"); rest != ""; rest = strings.TrimLeft(rest, "\n") {
		place := fmt.Sprintf("%s:%d", path.Join(dir, breaksFile), 1+strings.Count(text[:len(text)-len(rest)], "\n"))
		m := breakLines.FindStringSubmatch(rest)
		if m == nil {
			return list, []finding{find(place, "these three lines are not a break. See docs/internals/testing.md")}
		}
		before, errBefore := strconv.Unquote(m[4])
		after, errAfter := strconv.Unquote(m[5])
		if errBefore != nil || errAfter != nil {
			return list, []finding{find(place, "the code is not quoted as a string of Go")}
		}
		list = append(list, mutation{place, m[1], m[2], path.Join(dir, m[3]), before, after, m[6], m[7] == "hangs"})
		rest = rest[len(m[0]):]
	}
	return list, nil
}

// checkBreaks compares the breaks with the code and the documents. The text to replace must occur exactly once, and
// each test must exist and stand in its invariant's row of invariants.md. Each invariant must have a break.
func checkBreaks(t *tree) []finding {
	list, out := collectBreaks(t)
	tests := testFunctions(t)
	proved := map[string]bool{}
	for _, m := range list {
		code, _ := fs.ReadFile(t.fsys, m.file) // a missing file has the text 0 times
		if n := strings.Count(string(code), m.old); n != 1 {
			out = append(out, find(m.place, "the code to break is %d times in %s", n, m.file))
		}
		if m.old == m.new {
			out = append(out, find(m.place, "nothing is broken"))
		}
		if !tests[m.test] {
			out = append(out, find(m.place, "there is no test %s", m.test))
		}
		if strings.Contains(tableRow(t.docs[invariantTable], m.invariant), "`"+m.test+"`") {
			proved[m.invariant] = true
		} else {
			out = append(out, find(m.place, "the row of %s does not name %s. Break the code once for such a test, and commit nothing", m.invariant, m.test))
		}
	}
	for n := 1; n <= invariantCount; n++ {
		if !proved[nameOf(n)] {
			out = append(out, find(invariantTable, "%s: no break shows that a test in its row sees one", nameOf(n)))
		}
	}
	return out
}

func TestBreaksBroken(t *testing.T) {
	const list = "internal/wal/" + breaksFile
	code, table, breaks := "package wal\n", "", ""
	for n := 1; n <= invariantCount; n++ {
		code += fmt.Sprintf("const c%d = 0\n", n)
		table += fmt.Sprintf("| %s | `internal/wal/a.go` | `wal.TestAll` |\n", nameOf(n))
		breaks += fmt.Sprintf("%s: broken\n\ta.go: \"const c%d = 0\\n\" -> ``\n\twal.TestAll fails\n", nameOf(n), n)
	}
	with := func(old, new string) map[string]string {
		return map[string]string{
			"internal/wal/a.go":      code,
			"internal/wal/a_test.go": "package wal\nfunc TestAll() {}",
			invariantTable:           table,
			list:                     strings.Replace(breaks, old, new, 1),
		}
	}
	provesBroken(t, checkBreaks, []broken{
		{"in order", with("fails\n", "hangs\n\n"), nil},
		{"moved code", with("c2 = 0", "c = 0"), []string{list + ":4: the code to break is 0 times"}},
		{"code twice", with(`const c2 = 0\n`, "const"), []string{list + ":4: the code to break is 26 times"}},
		{"no break", with("``", `"const c1 = 0\n"`), []string{list + ":1: nothing is broken"}},
		{"no test", with("TestAll", "TestNone"), []string{list + ":1: there is no test wal.TestNone", list + ":1: the row of I1 does not name", invariantTable + ": I1: no break"}},
		{"invariant without a break", with("I1: ", "I2: "), []string{invariantTable + ": I1: no break shows"}},
		{"break without an invariant", with("E10: ", ""), []string{list + ":76: these three lines", invariantTable + ": E10: no break"}},
		{"malformed", with("E10: broken\n\t", "E10: broken\n"), []string{list + ":76: these three lines", invariantTable + ": E10: no break"}},
	})
}

func tableRow(doc, invariant string) string {
	for line := range strings.SplitSeq(doc, "\n") {
		if strings.HasPrefix(line, "| "+invariant+" |") {
			return line
		}
	}
	return ""
}

// whyNotPassed returns "" if the output of go test -v says that the test has passed. One that is skipped has not.
func whyNotPassed(name, out string, err error) string {
	_, test, _ := strings.Cut(name, ".")
	if err == nil && strings.Contains(out, "\n--- PASS: "+test+" (") {
		return ""
	}
	return fmt.Sprintf("%v\n%s", err, out)
}

func TestOnlyAPassCounts(t *testing.T) {
	for out, passed := range map[string]bool{
		"=== RUN   TestA\n--- PASS: TestA (0.00s)\nPASS\n": true,
		"=== RUN   TestA\n--- SKIP: TestA (0.00s)\nPASS\n": false,
		"=== RUN   TestA\n--- FAIL: TestA (0.00s)\nFAIL\n": false,
		"testing: warning: no tests to run\nPASS\n":        false,
	} {
		if got := whyNotPassed("wal.TestA", out, nil) == ""; got != passed {
			t.Errorf("%q counts as a pass: %t", out, got)
		}
	}
}

// partOf returns part i of n, for a text such as "2/10". Neighbours in the list break the same package and need the same
// tests, so they stay together: each part compiles and runs fewer of them.
func partOf[T any](all []T, text string) ([]T, error) {
	var i, n int
	if _, err := fmt.Sscanf(text+"\n", "%d/%d\n", &i, &n); err != nil || i < 1 || i > n {
		return nil, fmt.Errorf("%q is not a part such as 2/10", text)
	}
	return all[len(all)*(i-1)/n : len(all)*i/n], nil
}

func TestThePartsHaveEachBreakOnce(t *testing.T) {
	all := []int{1, 2, 3, 4, 5, 6, 7}
	for n := 1; n <= 9; n++ {
		var joined []int
		for i := 1; i <= n; i++ {
			part, err := partOf(all, fmt.Sprintf("%d/%d", i, n))
			require.NoError(t, err)
			joined = append(joined, part...)
		}
		require.Equal(t, all, joined)
	}
	for _, wrong := range []string{"", "1", "0/3", "4/3", "1/0", "1/2/3"} {
		_, err := partOf(all, wrong)
		require.Error(t, err, wrong)
	}
}
