package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"sort"
	"strings"
	"testing"
	"testing/fstest"
)

// modulePath is the path of the root module. Import paths below it are our own.
const modulePath = "github.com/hapaxkv/hapax"

// source is one parsed Go file.
type source struct {
	path  string // relative to the root of the tree, with slashes
	dir   string
	lines int
	file  *ast.File
	fset  *token.FileSet
}

// isTest reports whether only tests use the file.
func (s *source) isTest() bool {
	return strings.HasSuffix(s.path, "_test.go") || onlyForTests(s.dir)
}

// onlyForTests reports whether a package is in testkit, or is an internal one with a name like vfstest.
func onlyForTests(dir string) bool {
	return within(dir, "internal/testkit") || within(dir, "internal") && strings.HasSuffix(dir, "test")
}

// within reports whether dir is one of the folders, or below one.
func within(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return dir == folder || strings.HasPrefix(dir, folder+"/") })
}

func (s *source) at(pos token.Pos) string {
	return fmt.Sprintf("%s:%d", s.path, s.fset.Position(pos).Line)
}

// tree is the input of the rules: every Go file, parsed, and every document as text.
type tree struct {
	fsys    fs.FS
	sources []*source
	docs    map[string]string
	files   map[string]bool // every path, including directories
}

// finding is one broken rule: "place: what is wrong and what to do".
type finding string

func find(place, format string, args ...any) finding {
	return finding(place + ": " + fmt.Sprintf(format, args...))
}

// skippedDirs contain nothing that a rule checks. The tests of the clients write the last ones at the same time.
var skippedDirs = map[string]bool{
	".git": true, "bin": true, "data": true, "testdata": true,
	"node_modules": true, "dist": true, "target": true, "__pycache__": true, ".pytest_cache": true,
}

func load(fsys fs.FS) (*tree, error) {
	t := &tree{fsys: fsys, docs: map[string]string{}, files: map[string]bool{}}
	err := fs.WalkDir(fsys, ".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		t.files[p] = true
		if d.IsDir() {
			if skippedDirs[d.Name()] {
				return fs.SkipDir
			}
			return nil
		}
		switch path.Ext(p) {
		case ".go":
			return t.addSource(fsys, p)
		case ".md":
			text, err := fs.ReadFile(fsys, p)
			t.docs[p] = string(text)
			return err
		}
		return nil
	})
	return t, err
}

func (t *tree) addSource(fsys fs.FS, p string) error {
	text, err := fs.ReadFile(fsys, p)
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, p, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	t.sources = append(t.sources, &source{
		path: p, dir: path.Dir(p), file: file, fset: fset,
		lines: strings.Count(string(text), "\n"),
	})
	return nil
}

// production returns the code of the server: the files below internal/ and cmd/ that are
// not tests.
func (t *tree) production() []*source {
	var out []*source
	for _, s := range t.sources {
		if !s.isTest() && (strings.HasPrefix(s.dir, "internal/") || strings.HasPrefix(s.dir, "cmd/")) {
			out = append(out, s)
		}
	}
	return out
}

// rule is one check of the tree.
type rule struct {
	name  string
	check func(*tree) []finding
}

var rules = []rule{
	{"imports", checkImports},
	{"deliberate breaks", checkBreaks},
	{"clock", checkClock},
	{"files", checkFiles},
	{"one remover", checkRemovers},
	{"methods of the engine", checkEngineMethods},
	{"pure packages", checkPure},
	{"length", checkLength},
	{"package comments", checkPackageComments},
	{"name of the program", checkProgramName},
	{"unfinished", checkUnfinished},
	{"invariants cited", checkCitations},
	{"invariant table", checkInvariantTable},
	{"links", checkLinks},
	{"pages named in code", checkPagesInCode},
	{"released addresses", checkReleasedAddresses},
	{"what pages install", checkInstalls},
	{"hashes", checkHashes},
	{"first tier needs only Go", checkFirstTierNeeds},
	{"slow tests are found", checkSlowTests},
	{"first tier has each invariant", checkFirstTierInvariants},
}

// TestTree runs every rule over the repository.
func TestTree(t *testing.T) {
	tree, err := load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.sources) < 20 {
		t.Fatalf("only %d Go files found: the rules are looking at the wrong place", len(tree.sources))
	}
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			for _, f := range r.check(tree) {
				t.Error(f)
			}
		})
	}
}

// broken is a small tree that breaks one rule, with the findings that the rule must report.
type broken struct {
	name  string
	files map[string]string
	want  []string // the beginnings of all expected findings, in any order
}

// provesBroken runs one rule over broken trees. A rule that finds nothing there could not
// find anything in the real tree either.
func provesBroken(t *testing.T, check func(*tree) []finding, samples []broken) {
	t.Helper()
	for _, s := range samples {
		t.Run(s.name, func(t *testing.T) {
			fsys := fstest.MapFS{}
			for name, text := range s.files {
				fsys[name] = &fstest.MapFile{Data: []byte(text)}
			}
			tree, err := load(fsys)
			if err != nil {
				t.Fatal(err)
			}
			got := check(tree)
			slices.Sort(got)
			sort.Strings(s.want)
			if len(got) != len(s.want) {
				t.Fatalf("found %d, want %d: %q", len(got), len(s.want), got)
			}
			for i, want := range s.want {
				if !strings.HasPrefix(string(got[i]), want) {
					t.Errorf("found %q, want it to start with %q", got[i], want)
				}
			}
		})
	}
}
