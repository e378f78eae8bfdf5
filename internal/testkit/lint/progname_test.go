package lint

import (
	"go/ast"
	"strings"
	"testing"
)

// checkProgramName finds advice to run hapax-server, which a user who has only the binary hapax cannot follow.
func checkProgramName(t *tree) []finding {
	const stored = `"hapax-server restore has not finished\n"` // the content of a file, which must never change
	var out []finding
	for _, s := range t.production() {
		ast.Inspect(s.file, func(n ast.Node) bool {
			text, ok := n.(*ast.BasicLit)
			if ok && text.Value != stored && strings.Contains(text.Value, "hapax-server ") {
				out = append(out, find(s.at(n.Pos()), "use progname.Server() for the name of the program"))
			}
			return true
		})
	}
	return out
}

func TestProgramNameBroken(t *testing.T) {
	provesBroken(t, checkProgramName, []broken{{"advice", map[string]string{
		"internal/wal/a.go": "package wal\n// hapax-server prints this.\nconst do = `run hapax-server repair`\n",
	}, []string{"internal/wal/a.go:3: "}}})
}
