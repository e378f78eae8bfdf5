package lint

import (
	"fmt"
	"go/ast"
	"maps"
	"path"
	"regexp"
	"sort"
	"strings"
	"testing"
)

// The invariants are I1 to I16 of the server, and then E1 to E10 at the edges.
const (
	e1             = 17
	invariantCount = e1 + 9
)

func nameOf(invariant int) string {
	if invariant >= e1 {
		return fmt.Sprint("E", invariant-e1+1)
	}
	return fmt.Sprint("I", invariant)
}

// invariantTable is the page that defines the invariants, and has the table of their code and tests.
const invariantTable = "docs/internals/invariants.md"

var (
	citation   = regexp.MustCompile(`\b[IE][1-9][0-9]?\b`)
	definition = regexp.MustCompile(`(?m)^- \*\*([IE][1-9][0-9]?)\*\* `)
	codeSpan   = regexp.MustCompile("`([^`]+)`")
	testName   = regexp.MustCompile(`^([a-z0-9/]+)\.((?:Test|Fuzz)[A-Za-z0-9_]+)$`)
	goFileName = regexp.MustCompile(`^[a-z0-9_/]+\.go$`)
)

// citedIn returns the invariants that the comments of a file cite, each with its first place.
func citedIn(s *source) map[string]string {
	cited := map[string]string{}
	for _, group := range s.file.Comments {
		for _, c := range group.List {
			for _, name := range citation.FindAllString(c.Text, -1) {
				if cited[name] == "" {
					cited[name] = s.at(c.Pos())
				}
			}
		}
	}
	return cited
}

// checkCitations checks that invariants.md defines every invariant once, that production
// code cites each one where it keeps it, and that no citation names an unknown one.
func checkCitations(t *tree) []finding {
	var out []finding
	defined := map[string]int{}
	for _, m := range definition.FindAllStringSubmatch(t.docs[invariantTable], -1) {
		defined[m[1]]++
	}
	cited := map[string]string{}
	for _, s := range t.production() {
		maps.Copy(cited, citedIn(s))
	}
	for n := 1; n <= invariantCount; n++ {
		name := nameOf(n)
		if defined[name] != 1 {
			out = append(out, find(invariantTable, "defines %s %d times", name, defined[name]))
		}
		if cited[name] == "" {
			out = append(out, find(name, "no production code says that it keeps this invariant"))
		}
		delete(cited, name)
	}
	for name, place := range cited {
		out = append(out, find(place, "%s is not an invariant", name))
	}
	return out
}

// checkInvariantTable reads the rows "| I5 | code | tests |" of invariants.md. Each file
// must exist and cite the invariant, and each test must exist.
func checkInvariantTable(t *tree) []finding {
	tests := testFunctions(t)
	sources := map[string]*source{}
	for _, s := range t.sources {
		sources[s.path] = s
	}
	var out []finding
	rows := map[string]bool{}
	for i, line := range strings.Split(t.docs[invariantTable], "\n") {
		cells := strings.Split(line, "|")
		if len(cells) < 4 || !citation.MatchString(cells[1]) {
			continue
		}
		n := strings.TrimSpace(cells[1])
		rows[n] = true
		place := fmt.Sprintf("%s:%d", invariantTable, i+1)
		out = append(out, checkRow(place, n, cells[2], cells[3], sources, tests)...)
	}
	for n := 1; n <= invariantCount; n++ {
		if !rows[nameOf(n)] {
			out = append(out, find(invariantTable, "the table has no row for %s", nameOf(n)))
		}
	}
	return out
}

func checkRow(place, n, code, proof string, sources map[string]*source, tests map[string]bool) []finding {
	var out []finding
	files, proofs := 0, 0
	for _, m := range codeSpan.FindAllStringSubmatch(code, -1) {
		if !goFileName.MatchString(m[1]) {
			continue
		}
		files++
		s := sources[m[1]]
		switch {
		case s == nil:
			out = append(out, find(place, "%s: %s does not exist", n, m[1]))
		case citedIn(s)[n] == "":
			out = append(out, find(place, "%s: %s does not cite it", n, m[1]))
		}
	}
	for _, m := range codeSpan.FindAllStringSubmatch(proof, -1) {
		if !testName.MatchString(m[1]) {
			continue
		}
		proofs++
		if !tests[m[1]] {
			out = append(out, find(place, "%s: there is no test %s", n, m[1]))
		}
	}
	if files == 0 || proofs == 0 {
		out = append(out, find(place, "%s: names %d files and %d tests, at least one of each", n, files, proofs))
	}
	return out
}

// testFunctions returns every test under the name that the table uses: the directory below
// internal/ (or from the root, for others), a dot, and the function.
func testFunctions(t *tree) map[string]bool {
	names := map[string]bool{}
	for _, s := range t.sources {
		if !s.isTest() {
			continue
		}
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil {
				names[shortName(s.dir)+"."+f.Name.Name] = true
			}
		}
	}
	return names
}

// shortName is how tables name the package of a test. Families of commands and stores keep their folder,
// because some are named like other packages.
func shortName(dir string) string {
	below, internal := strings.CutPrefix(dir, "internal/")
	if !internal || strings.HasPrefix(below, "command/") || strings.HasPrefix(below, "app/store/") {
		return below
	}
	return path.Base(below)
}

func TestInvariantsBroken(t *testing.T) {
	// A tree without any mistake, in which each sample breaks one thing.
	whole := func() map[string]string {
		files := map[string]string{
			"internal/wal/a_test.go": "package wal\nimport \"testing\"\nfunc TestAll(t *testing.T) {}\n",
		}
		var code, doc, table strings.Builder
		code.WriteString("package wal\n")
		for n := 1; n <= invariantCount; n++ {
			fmt.Fprintf(&code, "\n// kept here (%s)\nconst c%d = 0\n", nameOf(n), n)
			fmt.Fprintf(&doc, "- **%s** holds.\n", nameOf(n))
			fmt.Fprintf(&table, "| %s | `internal/wal/a.go` | `wal.TestAll` |\n", nameOf(n))
		}
		files["internal/wal/a.go"] = code.String()
		files[invariantTable] = "| | code | test |\n|---|---|---|\n" + table.String() + doc.String()
		return files
	}
	with := func(name, old, new string) map[string]string {
		files := whole()
		changed := strings.Replace(files[name], old, new, 1)
		if changed == files[name] {
			panic("the sample is not broken: " + old)
		}
		files[name] = changed
		return files
	}
	provesBroken(t, checkCitations, []broken{
		{"in order", whole(), nil},
		{"not cited", with("internal/wal/a.go", "(I7)", "(seven)"), []string{"I7: no production code"}},
		{"not defined", with(invariantTable, "**I3**", "**three**"), []string{invariantTable + ": defines I3 0 times"}},
		{"out of range", with("internal/wal/a.go", "(I12)", "(I12, I17)"), []string{"internal/wal/a.go:36: I17 is not an invariant"}},
	})
	provesBroken(t, checkInvariantTable, []broken{
		{"in order", whole(), nil},
		{"row missing", with(invariantTable, "| I4 |", "| four |"), []string{invariantTable + ": the table has no row for I4"}},
		{"test renamed", with("internal/wal/a_test.go", "TestAll", "TestEverything"), manyTests()},
		{"file moved", with(invariantTable, "| I1 | `internal/wal/a.go`", "| I1 | `internal/wal/b.go`"), []string{rowOf(1) + "internal/wal/b.go does not exist"}},
		{"citation lost", with("internal/wal/a.go", "(I2)", "(two)"), []string{rowOf(2) + "internal/wal/a.go does not cite it"}},
		{"no proof", with(invariantTable, "| `wal.TestAll` |", "| by reading |"), []string{rowOf(1) + "names 1 files and 0 tests"}},
	})
}

// rowOf returns the beginning of a finding about the row of an invariant in the sample's
// table.
func rowOf(n int) string {
	return fmt.Sprintf("%s:%d: %s: ", invariantTable, 2+n, nameOf(n))
}

func manyTests() []string {
	var want []string
	for n := 1; n <= invariantCount; n++ {
		want = append(want, rowOf(n)+"there is no test wal.TestAll")
	}
	sort.Strings(want)
	return want
}
