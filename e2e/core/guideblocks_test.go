package core

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// guideBlock returns the n-th block with this tag of a guide, counted from 0. Each pair of replacements must apply.
func guideBlock(t *testing.T, page, tag string, n int, replacements ...string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("../docs/guides", page))
	if err != nil {
		t.Fatal(err)
	}
	text := harness.FencedBlocks(string(raw), tag)[n].Text
	for i := 0; i < len(replacements); i += 2 {
		if !strings.Contains(text, replacements[i]) {
			t.Fatalf("%s no longer has %q", page, replacements[i])
		}
	}
	return strings.NewReplacer(replacements...).Replace(text)
}

// startGuideGateway runs the first command of a guide, with more flags, in front of a service.
func startGuideGateway(t *testing.T, page, serviceAddr string, flags ...string) *harness.WebProgram {
	t.Helper()
	command := guideBlock(t, page, "sh", 0, "hapax gateway", "", "127.0.0.1:3000", serviceAddr)
	return harness.StartGateway(t, append(strings.Fields(command), flags...)...)
}

// saveFile writes a file into a new directory, and returns its path.
func saveFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// withBlock saves a copy of a program, in which a block of code replaces the comment "FROM THE GUIDE".
func withBlock(t *testing.T, program, block string) string {
	t.Helper()
	text, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	return saveFile(t, filepath.Base(program), strings.NewReplacer("// FROM THE GUIDE", block, "# FROM THE GUIDE", block).Replace(string(text)))
}

// nodeModules returns the directory with the packages of node/package.json.
func nodeModules(t *testing.T) string {
	t.Helper()
	testserver.Need(t, "node")
	testserver.Need(t, "npm")
	dir, err := harness.NodeDir()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	return filepath.Join(dir, "node_modules")
}
