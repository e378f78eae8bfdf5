// Package api keeps the promise that programs go on compiling. api.txt lists what the public
// packages export. The list may only grow.
package api

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var add = flag.String("add", "", "add what the packages of this tree export to api.txt")

const (
	module = "github.com/hapaxkv/hapax"
	list   = "api.txt"
)

// publicModules are the directories of the modules that users import.
var publicModules = []string{".", "httpidem/frameworks"}

var notPublic = regexp.MustCompile(`/(internal|cmd|examples)(/|$)`)

func TestAPIOnlyGrows(t *testing.T) {
	text, err := os.ReadFile(list)
	must(t, err)
	listed := strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
	if *add != "" {
		all := slices.Compact(slices.Sorted(slices.Values(append(listed, exported(t, *add)...))))
		must(t, os.WriteFile(list, []byte(strings.Join(all, "\n")+"\n"), 0o644))
		return
	}
	has := exported(t, "../..")
	for _, line := range listed {
		if !slices.Contains(has, line) {
			t.Errorf("removed or changed, which breaks programs: %s", line)
		}
	}
	for _, line := range has {
		if !slices.Contains(listed, line) {
			t.Errorf("not in %s: %s", list, line)
		}
	}
	if t.Failed() {
		t.Log("Remove a line that a release had only with an upgrade step in the changelog. To add lines, run in conformance: go test ./api -add ../..")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// exported returns the lines for all public packages of a tree. It reads what the compiler has
// stored about them.
func exported(t *testing.T, tree string) (lines []string) {
	for _, dir := range publicModules {
		paths := goList(t, filepath.Join(tree, dir), "./...")
		var public []string
		for path := range paths {
			if !notPublic.MatchString(path) {
				public = append(public, path)
			}
		}
		files := goList(t, filepath.Join(tree, dir), append([]string{"-export"}, public...)...)
		packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
		for _, path := range public {
			p, err := packages.Import(path)
			must(t, err)
			lines = append(lines, describe(p)...)
		}
	}
	return lines
}

// goList returns the packages, each with its file of compiled code if there is one.
func goList(t *testing.T, dir string, args ...string) map[string]string {
	// The Makefile tests Gin with this tag too, so its compiled code is in Go's cache.
	cmd := exec.Command("go", append([]string{"list", "-tags=nomsgpack", "-json=ImportPath,Export"}, args...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	must(t, err)
	found := map[string]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p struct{ ImportPath, Export string }
		must(t, d.Decode(&p))
		found[p.ImportPath] = p.Export
	}
	return found
}

// description has one line for each fact that a program can rely on.
type description struct {
	of    *types.Package
	lines []string
}

func describe(p *types.Package) []string {
	d := &description{of: p}
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		switch o := p.Scope().Lookup(name).(type) {
		case *types.Const:
			d.note("const %s %s = %s", name, d.text(o.Type()), o.Val().ExactString())
		case *types.Var:
			d.note("var %s %s", name, d.text(o.Type()))
		case *types.Func:
			d.note("func %s%s", name, d.signature(o))
		case *types.TypeName:
			d.named(name, o.Type())
		}
	}
	return d.lines
}

func (d *description) note(format string, args ...any) {
	path := strings.TrimPrefix(d.of.Path(), module+"/")
	d.lines = append(d.lines, strings.Replace(path, module, "hapax", 1)+": "+fmt.Sprintf(format, args...))
}

func (d *description) named(name string, t types.Type) {
	switch u := t.Underlying().(type) {
	case *types.Struct:
		d.note("type %s struct", name)
		if types.Comparable(t) {
			d.note("type %s is comparable", name)
		}
		for f := range u.Fields() {
			if f.Exported() {
				d.note("field %s.%s %s", name, f.Name(), d.text(f.Type()))
			}
		}
	case *types.Interface:
		// One line names all methods, because one more would break the users' implementations.
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name())
		}
		if slices.ContainsFunc(methods, func(m string) bool { return !token.IsExported(m) }) {
			methods = []string{"users cannot implement it"}
		}
		d.note("type %s interface { %s }", name, strings.Join(methods, ", "))
	default:
		d.note("type %s %s", name, d.text(u))
	}
	for receiver, t := range map[string]types.Type{name: t, "*" + name: types.NewPointer(t)} {
		for m := range types.NewMethodSet(t).Methods() {
			if m.Obj().Exported() {
				d.note("method (%s) %s%s", receiver, m.Obj().Name(), d.signature(m.Obj().(*types.Func)))
			}
		}
	}
}

func (d *description) signature(f *types.Func) string {
	return strings.TrimPrefix(d.text(f.Type()), "func")
}

// parameterName matches the name of a parameter or a result, which programs do not depend on.
var parameterName = regexp.MustCompile(`(\(|, )\w+ `)

// text writes a type. A type of an internal package counts as the public alias of the same name.
func (d *description) text(t types.Type) string {
	text := types.TypeString(t, func(p *types.Package) string {
		if p == d.of || strings.HasPrefix(p.Path(), module+"/internal/") {
			return ""
		}
		return p.Path()
	})
	return parameterName.ReplaceAllStringFunc(text, func(s string) string {
		if strings.HasSuffix(s, "(chan ") || strings.HasSuffix(s, " chan ") {
			return s
		}
		return parameterName.ReplaceAllString(s, "$1")
	})
}
