package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWrongWordGetsAdvice(t *testing.T) {
	for line, want := range map[string]string{
		"backup data backups":  "Use 'hapax server backup'",
		"restore backups":      "Use 'hapax server restore'",
		"gatway":               "Did you mean gateway?",
		"inbox replay evt_1":   "Did you mean retry?",
		"inbox stat":           "Did you mean status?",
		"ops lsit":             "Did you mean list?",
		"gateway --inbox true": "--NAME=true",
		"ops nonsense":         "unknown command \"nonsense\" for \"hapax ops\"\n",
	} {
		var stderr strings.Builder
		root := newRoot()
		root.SetArgs(strings.Fields(line))
		root.SetErr(&stderr)
		require.Equal(t, exitUsage, execute(t.Context(), root), line)
		require.Contains(t, stderr.String(), want, line)
	}
}

func TestTheReferenceHasTheFlagsOfTheGateway(t *testing.T) {
	names := func(pattern, text string) (found []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, m[1])
		}
		return found
	}
	var help strings.Builder
	root := newRoot()
	root.SetArgs([]string{"gateway", "--help"})
	root.SetOut(&help)
	require.Zero(t, execute(t.Context(), root))
	page, err := os.ReadFile("../../docs/gateway-reference.md")
	require.NoError(t, err)
	rows := names("(?m)^\\| `(?:--)?([a-z-]+)` \\|", string(page))
	require.ElementsMatch(t, names(`(?m)^ +(?:-\w, )?--([a-z-]+)`, help.String()), append(rows, "help"))
}
