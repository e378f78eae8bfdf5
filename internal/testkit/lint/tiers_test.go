package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var laterTier = regexp.MustCompile(`^//go:build .*\b(integration|prove)\b`)

// firstTier returns the test files that `make test` compiles.
func firstTier(t *tree) []*source {
	return slices.DeleteFunc(slices.Clone(t.sources), func(s *source) bool {
		tagged := len(s.file.Comments) > 0 && laterTier.MatchString(s.file.Comments[0].List[0].Text)
		return tagged || inNestedModule(s.dir) || !strings.HasSuffix(s.path, "_test.go")
	})
}

// needsMoreThanGo are the functions through which a test gets another program, or root.
var needsMoreThanGo = regexp.MustCompile(`^(exec\.LookPath|testserver\.(Need|NeedRoot|Missing|(Start|New)Postgres)|commandtest\.(Dial\w+|StartRedis|NewBoth))$`)

// checkFirstTierNeeds finds the tests that pass in CI, which has all programs, and fail in a fresh clone.
func checkFirstTierNeeds(t *tree) []finding {
	var out []finding
	for _, s := range firstTier(t) {
		for node := range ast.Preorder(s.file) {
			selector, ok := node.(*ast.SelectorExpr)
			if ok && needsMoreThanGo.MatchString(types.ExprString(selector)) {
				out = append(out, find(s.at(node.Pos()), "%s needs more than Go. Move the test to a file with //go:build integration", selector.Sel))
			}
		}
	}
	return out
}

// checkFirstTierInvariants checks that `make test` runs a test of each invariant.
func checkFirstTierInvariants(t *tree) []finding {
	tests := testFunctions(&tree{sources: firstTier(t)})
	for name := range slowTests(t) {
		delete(tests, name)
	}
	var out []finding
	for n := 1; n <= invariantCount; n++ {
		named := codeSpan.FindAllStringSubmatch(tableRow(t.docs[invariantTable], nameOf(n)), -1)
		if !slices.ContainsFunc(named, func(m []string) bool { return tests[m[1]] }) {
			out = append(out, find(invariantTable, "%s: make test runs none of its tests", nameOf(n)))
		}
	}
	return out
}

// slowTests returns the tests whose own body calls testsize.Slow, each with the position of that call.
func slowTests(t *tree) map[string]token.Pos {
	tests := map[string]token.Pos{}
	for _, s := range firstTier(t) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || !strings.HasPrefix(f.Name.Name, "Test") {
				continue
			}
			for _, statement := range f.Body.List {
				if call, ok := statement.(*ast.ExprStmt); ok && types.ExprString(call.X) == "testsize.Slow(t)" {
					tests[shortName(s.dir)+"."+f.Name.Name] = call.Pos()
				}
			}
		}
	}
	return tests
}

// checkSlowTests finds the tests that no tier would run, because `make test` skips them and `make test-slow` misses them.
func checkSlowTests(t *tree) []finding {
	found := slices.Collect(maps.Values(slowTests(t)))
	var out []finding
	for _, s := range firstTier(t) {
		for node := range ast.Preorder(s.file) {
			selector, ok := node.(*ast.SelectorExpr)
			if ok && types.ExprString(selector) == "testsize.Slow" && !slices.Contains(found, node.Pos()) {
				out = append(out, find(s.at(node.Pos()), "make test-slow would miss this test. Call testsize.Slow(t) directly in its function"))
			}
		}
	}
	return out
}

func TestTiersBroken(t *testing.T) {
	const needy = "package wal\nfunc TestLater() { testserver.StartPostgres(t) }"
	provesBroken(t, checkFirstTierNeeds, []broken{
		{"in order", map[string]string{"internal/wal/a_test.go": "//go:build integration && linux\n\n" + needy, "e2e/a/a_test.go": needy}, nil},
		{"no tag", map[string]string{"internal/wal/a_test.go": needy}, []string{"internal/wal/a_test.go:2: StartPostgres needs"}},
	})
	provesBroken(t, checkSlowTests, []broken{
		{"in order", map[string]string{"internal/wal/a_test.go": "package wal\nfunc TestSlow() { testsize.Slow(t) }"}, nil},
		{"in a helper", map[string]string{"internal/wal/a_test.go": "package wal\nfunc slow() { testsize.Slow(t) }"}, []string{"internal/wal/a_test.go:2: make test-slow"}},
	})
	table := "| I1 | | `wal.TestLater` |\n| I2 | | `wal.TestSlow` |\n"
	for n := 3; n <= invariantCount; n++ {
		table += fmt.Sprintf("| %s | | `wal.TestLater`, `wal.TestFirst` |\n", nameOf(n))
	}
	provesBroken(t, checkFirstTierInvariants, []broken{{
		"only a later test",
		map[string]string{
			invariantTable:           table,
			"internal/wal/a_test.go": "//go:build integration\n\n" + needy,
			"internal/wal/b_test.go": "package wal\nfunc TestFirst() {}\nfunc TestSlow() { testsize.Slow(t) }",
		},
		[]string{invariantTable + ": I1: make test runs none", invariantTable + ": I2: make test runs none"},
	}})
}
