package lint

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// checkFolderCycles checks that imports go one way between the folders directly below internal/. The compiler only
// refuses a cycle of packages, so it lets a import b while b imports a/part.
func checkFolderCycles(t *tree) []finding {
	imports := folderImports{}
	for _, s := range t.production() {
		from := folderOf(s.dir)
		if imports[from] == nil {
			imports[from] = map[string]string{}
		}
		for _, spec := range s.file.Imports {
			to := folderOf(strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), modulePath+"/"))
			if to != "" && to != from {
				imports[from][to] = s.at(spec.Pos())
			}
		}
	}
	var out []finding
	for from, targets := range imports {
		for to, place := range targets {
			if imports.reach(to, from, map[string]bool{}) {
				out = append(out, find(place, "the folders %s and %s depend on each other", from, to))
			}
		}
	}
	return out
}

// folderImports has, for each folder, the folders that it imports, with the place of one such import.
type folderImports map[string]map[string]string

func (f folderImports) reach(from, goal string, seen map[string]bool) bool {
	if seen[from] {
		return false
	}
	seen[from] = true
	return from == goal || slices.ContainsFunc(slices.Collect(maps.Keys(f[from])), func(next string) bool {
		return f.reach(next, goal, seen)
	})
}

// folderOf returns "engine" for internal/engine/mover, and "" outside internal/.
func folderOf(dir string) string {
	if !strings.HasPrefix(dir, "internal/") {
		return ""
	}
	return strings.Split(dir, "/")[1]
}

func TestFolderCyclesBroken(t *testing.T) {
	importing := func(name string) string { return "package p\nimport _ \"" + modulePath + "/internal/" + name + "\"\n" }
	provesBroken(t, checkFolderCycles, []broken{
		{"through a third folder and a part", map[string]string{
			"internal/server/a.go":   importing("engine"),
			"internal/engine/a.go":   importing("datadir"),
			"internal/engine/b.go":   importing("engine/cause"),
			"internal/datadir/a.go":  importing("wal"),
			"internal/wal/a.go":      importing("engine/cause"),
			"internal/wal/a_test.go": importing("server"),
		}, []string{"internal/engine/a.go:2: ", "internal/datadir/a.go:2: ", "internal/wal/a.go:2: the folders wal and engine"}},
	})
}
