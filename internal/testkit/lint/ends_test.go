package lint

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the tables in docs/versions.md anew")

// The page promises only versions that the tests use, because both read one file.
func TestTheVersionsPage(t *testing.T) {
	const root, page = "../../..", "docs/versions.md"
	const mark = "<!-- The rest is made from tools/versions.txt: go test ./internal/testkit/lint -run TestTheVersionsPage -update -->\n"
	head, got, found := strings.Cut(readText(t, root, page), mark)
	require.True(t, found, "the page lacks the line %s", mark)
	want := versionTables(t, readText(t, root, "tools/versions.txt"))
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(root, page), []byte(head+mark+want), 0o644))
		return
	}
	require.Equal(t, want, got, "run: go test ./internal/testkit/lint -run TestTheVersionsPage -update")
}

// An update of go.mod would force users of the oldest version to upgrade.
func TestDependabotKeepsTheOldestEnds(t *testing.T) {
	const root = "../../.."
	rows := regexp.MustCompile(`(?m)^gomod +(\S+)`).FindAllStringSubmatch(readText(t, root, "tools/versions.txt"), -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		require.Contains(t, readText(t, root, ".github/dependabot.yml"), "- dependency-name: "+row[1]+"\n")
	}
}

// versionTables returns one table in Markdown for each section of the list.
func versionTables(t *testing.T, list string) string {
	var tables strings.Builder
	for line := range strings.Lines(list) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "["):
			fmt.Fprintf(&tables, "\n## %s\n\n| tested with | oldest | newest |\n|---|---|---|\n", strings.Trim(line, "[]\n"))
		default:
			require.GreaterOrEqual(t, len(words), 5, "a row needs a source, a package, two versions and a name: %s", line)
			fmt.Fprintf(&tables, "| %s | %s | %s |\n", strings.Join(words[4:], " "), words[2], words[3])
		}
	}
	return tables.String()
}
