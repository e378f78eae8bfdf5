package config

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write docs/configuration.md anew")

const docsPage = "../../../docs/configuration.md"

// The documentation page is generated from the table of directives, so it describes what
// the code does.
func TestDocumentationIsTheTable(t *testing.T) {
	const mark = "<!-- The rest is made from the directives: go test ./internal/server/config -run Documentation -update -->\n"
	page, err := os.ReadFile(docsPage)
	require.NoError(t, err)
	head, _, _ := strings.Cut(string(page), mark)
	want := head + mark + docsTables()
	if *update {
		require.NoError(t, os.WriteFile(docsPage, []byte(want), 0o644))
	}
	got, err := os.ReadFile(docsPage)
	require.NoError(t, err)
	gotLines, wantLines := strings.Split(string(got), "\n"), strings.Split(want, "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		require.Equal(t, wantLines[i], gotLines[i], "line %d; run: go test ./internal/server/config -run Documentation -update", i+1)
	}
	require.Len(t, gotLines, len(wantLines))
}

// The page says that every directive without a row has no effect, except those that it names as errors.
func TestPageNamesTheRefusedDirectives(t *testing.T) {
	page, err := os.ReadFile(docsPage)
	require.NoError(t, err)
	_, errorsText, _ := strings.Cut(string(page), "**Errors**")
	errorsText, _, _ = strings.Cut(errorsText, "\n- ")
	for _, d := range directives {
		if d.refuse != "" {
			require.Contains(t, errorsText, "`"+d.name+"`")
		}
	}
}

func TestEveryLiveDirectiveIsExplained(t *testing.T) {
	for _, d := range directives {
		require.Equal(t, d.doc == "", d.group.idle, "%s: live directives have a text, idle groups none", d.name)
	}
}

func docsTables() string {
	var b strings.Builder
	for _, s := range Describe() {
		if !s.Idle {
			writeSection(&b, s)
		}
	}
	return b.String()
}

// obviousValues are left off the page, because the default and the meaning already show them.
var obviousValues = []string{"text", "words", "yes, no", "from 0", "from 0 bytes"}

func writeSection(b *strings.Builder, s Section) {
	fmt.Fprintf(b, "\n## %s\n\n", s.Title)
	if s.Intro != "" {
		fmt.Fprintf(b, "%s\n\n", s.Intro)
	}
	b.WriteString("| directive | default | values | `CONFIG SET` | meaning |\n|---|---|---|---|---|\n")
	for _, r := range s.Rows {
		runtime, values := "", r.Values
		if r.Runtime {
			runtime = "✓"
		}
		if slices.Contains(obviousValues, values) {
			values = ""
		}
		fmt.Fprintf(b, "| `%s` | `%s` | %s | %s | %s |\n", r.Name, r.Default, values, runtime, r.Doc)
	}
}
