package clients

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Go's Run sends the same fingerprints, labels and results as that of v0.7, and has the same errors and warnings (E7).
func TestGoStoresValuesAsAReleaseDoes(t *testing.T) {
	t.Parallel()
	release := harness.NewOracle(t, "testdata/values-v0.7.txt")
	for _, value := range printedValues(t, release.Program("values", valuesProgram(t, 1)...)) {
		if !release.Agrees(value) {
			t.Fatalf("v0.7 has printed something else for the value %s", value)
		}
	}
}

// valuesProgram returns the files of testdata/values. Its types are generated as source code, because package reflect
// cannot make methods or unexported fields.
func valuesProgram(t *testing.T, seed uint64) (files []string) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/values")); err != nil {
		t.Fatal(err)
	}
	files = []string{filepath.Join(dir, "main.go"), filepath.Join(dir, "types.go")}
	harness.WriteText(t, files[1], randomTypes(seed, 300))
	return files
}

// printedValues runs a build of valuesProgram, and returns its output for each value.
func printedValues(t *testing.T, program string) []string {
	out, err := exec.Command(program, testserver.Start(t, "--appendfsync", "no").Addr, "values:").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text := string(out)
	for _, part := range []string{"\nfingerprint ", "\nresult ", " ~", "comes back without", "unexported field", "give that field a name", "json.Number", "int64"} {
		if !strings.Contains(text, part) {
			t.Errorf("no value has led to %q", part)
		}
	}
	return strings.Split(text, "\nvalue ")
}

// randomTypes returns a Go file with n types. They embed each other, and their fields have few names, so that many collide.
func randomTypes(seed uint64, n int) string {
	r := rand.New(rand.NewPCG(seed, 2))
	oneOf := func(all ...string) string { return all[r.IntN(len(all))] }
	var source, list strings.Builder
	names := []string{"time.Time"}
	for i := range n {
		name, fields := fmt.Sprint(oneOf("T", "T", "t"), i), ""
		earlier := func() string { return oneOf(names[:1+r.IntN(len(names))]...) }
		taken := map[string]bool{}
		for range r.IntN(5) {
			other := oneOf("int64", "float64", "string", "any", "[]byte", earlier(), earlier())
			field := oneOf("A", "B", "C", "D", "E", "a", "_")
			declaration := field + " " + oneOf("", "", "", "*", "[]", "[1]", "map[string]", "map[int64]") + other
			if r.IntN(3) == 0 {
				field = oneOf(earlier(), earlier(), earlier(), earlier(), name)
				if declaration = oneOf("", "*") + field; field == name {
					declaration = "*" + name
				}
			}
			if !taken[field] {
				taken[field] = true
				fields += fmt.Sprintf("%s `json:%q`\n", declaration, oneOf("", "", "", "", "", "A", "b", "-", ",omitempty", ",omitzero"))
			}
		}
		fmt.Fprintf(&source, "type %s %s\n", name, oneOf("struct {\n"+fields+"}", "struct {\n"+fields+"}", "struct {\n"+fields+"}", oneOf("int64", "string", "[]any")))
		if r.IntN(6) == 0 {
			fmt.Fprintf(&source, "func (%s%s) %s() ([]byte, error) { return []byte(\"%d\"), nil }\n", oneOf("", "*"), name, oneOf("MarshalJSON", "MarshalText"), i)
		}
		names = append(names, name)
		fmt.Fprintf(&list, "reflect.TypeFor[%s](),\n", name)
	}
	return fmt.Sprintf("package main\nimport (\"reflect\"; \"time\")\nconst seed = %d\nvar _ time.Time\nvar types = []reflect.Type{\n%s}\n%s", seed, &list, &source)
}
