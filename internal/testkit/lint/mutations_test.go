package lint

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// mutation is a deliberate break: it breaks one promise in one place. Then the named test
// must fail.
type mutation struct {
	invariant int
	what      string
	file      string
	old, new  string
	test      string // package.Test, as in the documents
	hangs     bool   // the test fails by running until its timeout
}

// checkMutations compares the list with the code and the documents. The text to replace
// must occur exactly once, and each test must exist.
// For each invariant, at least one break must be found by a test from its row in
// invariants.md.
func checkMutations(t *tree, text func(file string) string, list []mutation) []finding {
	var out []finding
	tests := testFunctions(t)
	proved := map[int]bool{}
	for _, m := range list {
		place := fmt.Sprintf("%s, %s", nameOf(m.invariant), m.what)
		if n := strings.Count(text(m.file), m.old); n != 1 {
			out = append(out, find(place, "the code to break is %d times in %s", n, m.file))
		}
		if m.old == m.new {
			out = append(out, find(place, "nothing is broken"))
		}
		if !tests[m.test] {
			out = append(out, find(place, "there is no test %s", m.test))
		}
		if strings.Contains(tableRow(t.docs[invariantTable], m.invariant), "`"+m.test+"`") {
			proved[m.invariant] = true
		}
	}
	for n := 1; n <= invariantCount; n++ {
		if !proved[n] {
			out = append(out, find(invariantTable, "%s: no break shows that a test in its row sees one", nameOf(n)))
		}
	}
	return out
}

func TestMutationsApply(t *testing.T) {
	root := os.DirFS("../../..")
	tree, err := load(root)
	if err != nil {
		t.Fatal(err)
	}
	text := func(file string) string {
		text, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Error(err)
		}
		return string(text)
	}
	for _, f := range checkMutations(tree, text, mutations) {
		t.Error(f)
	}
}

// TestMutationsBroken checks that checkMutations finds mistakes.
func TestMutationsBroken(t *testing.T) {
	list := make([]mutation, 0, invariantCount)
	var table strings.Builder
	for n := 1; n <= invariantCount; n++ {
		list = append(list, mutation{n, "broken", "internal/wal/a.go", fmt.Sprintf("const c%d = 0", n), "", "wal.TestAll", false})
		fmt.Fprintf(&table, "| %s | `internal/wal/a.go` | `wal.TestAll` |\n", nameOf(n))
	}
	changed := func(n int, change func(m *mutation)) []mutation {
		other := append([]mutation(nil), list...)
		change(&other[n-1])
		return other
	}
	var code strings.Builder
	for _, m := range list {
		code.WriteString(m.old + "\n")
	}
	for _, s := range []struct {
		name string
		list []mutation
		want string
	}{
		{"in order", list, ""},
		{"moved code", changed(2, func(m *mutation) { m.old = "const c = 0" }), "I2, broken: the code to break is 0 times"},
		{"code twice", changed(2, func(m *mutation) { m.old = "const" }), "I2, broken: the code to break is 25 times"},
		{"no break", changed(2, func(m *mutation) { m.new = m.old }), "I2, broken: nothing is broken"},
		{"no test", changed(2, func(m *mutation) { m.test = "wal.TestNone" }), "I2, broken: there is no test wal.TestNone"},
		{"not broken", list[1:], invariantTable + ": I1: no break shows"},
	} {
		tree, err := load(fstest.MapFS{
			"internal/wal/a_test.go": {Data: []byte("package wal\nimport \"testing\"\nfunc TestAll(t *testing.T) {}\n")},
			invariantTable:           {Data: []byte(table.String())},
		})
		if err != nil {
			t.Fatal(err)
		}
		got := checkMutations(tree, func(string) string { return code.String() }, s.list)
		if s.want == "" && len(got) > 0 || s.want != "" && (len(got) == 0 || !strings.HasPrefix(string(got[0]), s.want)) {
			t.Errorf("%s: found %q, want %q", s.name, got, s.want)
		}
	}
}

func tableRow(doc string, invariant int) string {
	for _, line := range strings.Split(doc, "\n") {
		if strings.HasPrefix(line, "| "+nameOf(invariant)+" |") {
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

// partSize bounds the time that CI needs for the breaks.
const partSize = 16

// partFor returns the breaks that CI makes for a commit, or all for "". Neighbours in the list need the
// same slow tests, so they go into different parts.
func partFor(commit string, all []mutation) (part []mutation) {
	if commit == "" {
		return all
	}
	parts := (len(all) + partSize - 1) / partSize
	for i := int(crc32.ChecksumIEEE([]byte(commit)) % uint32(parts)); i < len(all); i += parts {
		part = append(part, all[i])
	}
	return part
}

func TestEveryBreakComesUp(t *testing.T) {
	seen := map[mutation]bool{}
	for commit := range 300 {
		part := partFor(fmt.Sprintf("%040x", commit), mutations)
		if len(part) > partSize {
			t.Errorf("a part has %d breaks", len(part))
		}
		for _, m := range part {
			seen[m] = true
		}
	}
	if len(seen) != len(mutations) {
		t.Errorf("300 commits make %d of %d breaks", len(seen), len(mutations))
	}
}
