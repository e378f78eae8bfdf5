package lint

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// maxEngineMethods keeps the engine to opening, recovering and closing. Each other job has a package below it.
const maxEngineMethods = 50

func checkEngineMethods(t *tree) []finding {
	methods := 0
	for _, s := range t.production() {
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && s.dir == "internal/engine" && receiverOf(f) == "Engine" {
				methods++
			}
		}
	}
	if methods <= maxEngineMethods {
		return nil
	}
	return []finding{find("internal/engine", "Engine has %d methods, at most %d: which job is a type of its own?", methods, maxEngineMethods)}
}

// receiverOf returns the name of the type whose method f is, or "".
func receiverOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	typ := f.Recv.List[0].Type
	if pointer, ok := typ.(*ast.StarExpr); ok {
		typ = pointer.X
	}
	if name, ok := typ.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}

// storeFolders have the code that runs on the files of an open store.
var storeFolders = []string{"internal/datadir", "internal/engine", "internal/replica", "internal/snapshot"}

// removals are the functions of vfs and wal that remove files.
var removals = []string{"Remove", "RemoveBefore", "RemoveSegments", "RemoveCuts"}

// removers may use them.
var removers = map[string]string{
	"internal/datadir Dir.Collect":         "it knows the manifest and the holds",
	"internal/datadir Manifest.Write":      "only its own temporary file, as vfs.Replace does",
	"internal/datadir .UnmarkRescueFailed": "only its marker, in a directory without a store",
	"internal/datadir .UnmarkRepaired":     "only its marker, which has no data",
}

// checkRemovers looks only at calls, because fields have these names too.
func checkRemovers(t *tree) []finding {
	var out []finding
	for _, s := range t.production() {
		if !slices.ContainsFunc(storeFolders, func(folder string) bool { return strings.HasPrefix(s.dir+"/", folder+"/") }) {
			continue
		}
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && removers[s.dir+" "+receiverOf(f)+"."+f.Name.Name] != "" {
				continue
			}
			ast.Inspect(decl, func(n ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					return true
				}
				if sel, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains(removals, sel.Sel.Name) {
					out = append(out, find(s.at(sel.Pos()), "%s: only datadir.Dir.Collect removes files of the store", sel.Sel.Name))
				}
				return true
			})
		}
	}
	return out
}

func TestStorageBroken(t *testing.T) {
	methods := func(n int) string { return "package engine\n" + strings.Repeat("func (e *Engine) m() {}\n", n) }
	provesBroken(t, checkEngineMethods, []broken{
		{"at the limit", map[string]string{"internal/engine/a.go": methods(maxEngineMethods), "internal/engine/a_test.go": methods(1)}, nil},
		{"one more, in another file", map[string]string{
			"internal/engine/a.go": methods(maxEngineMethods),
			"internal/engine/b.go": "package engine\nfunc (Engine) n() {}\nfunc (r *recovery) n() {}\n",
		}, []string{"internal/engine: Engine has 51 methods"}},
	})
	provesBroken(t, checkRemovers, []broken{
		{"a second remover", map[string]string{
			"internal/datadir/a.go":      "package datadir\nfunc (d *Dir) Collect() { d.fs.Remove(\"x\") }\nfunc (d *Dir) tidy() { d.fs.Remove(\"x\") }\n",
			"internal/engine/purge/a.go": "package purge\nvar err, id = wal.RemoveCuts(fs, dir), change.Remove\nfunc (d *Dir) Collect() { d.log.RemoveBefore(1) }\n",
			"internal/tool/a.go":         "package tool\nfunc f() { fs.Remove(\"x\") }\n",
		}, []string{"internal/datadir/a.go:3: Remove", "internal/engine/purge/a.go:2: RemoveCuts", "internal/engine/purge/a.go:3: RemoveBefore"}},
	})
}
