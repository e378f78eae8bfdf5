package lint

import (
	"path"
	"strings"
	"testing"
)

// maxManualLines limits all Markdown files together, because every change adds a few lines and nobody reads an endless manual.
const maxManualLines = 6800

func checkManualLength(t *tree) []finding {
	lines := 0
	for file, text := range t.texts() {
		if path.Ext(file) == ".md" {
			lines += strings.Count(text, "\n")
		}
	}
	if lines > maxManualLines {
		return []finding{find("*.md", "%d lines, at most %d. Remove what is said twice, or what no reader acts on. Do not join lines", lines, maxManualLines)}
	}
	return nil
}

func TestManualLengthBroken(t *testing.T) {
	half := strings.Repeat("\n", maxManualLines/2)
	provesBroken(t, checkManualLength, []broken{
		{"at the limit", map[string]string{"a.md": half, "docs/b.md": half, "c.txt": "\n", "node_modules/d/README.md": "\n"}, nil},
		{"one line too many", map[string]string{"a.md": half, "docs/b.md": half, "e2e/testdata/c.md": "\n"}, []string{"*.md: 6801 lines"}},
	})
}
