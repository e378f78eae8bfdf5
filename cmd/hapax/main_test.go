package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/termtext"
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

func TestHelpListsASwitchByItsNameAlone(t *testing.T) {
	require.Contains(t, cobraHelp(t, "hapax ops resolve"), "--happened  ")
	require.Contains(t, cobraHelp(t, "hapax gateway"), "--check-config  ")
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
	require.Regexp(t, `\nThe inbox:\n +--inbox `, help.String())
	require.NotRegexp(t, `.{121}`, help.String(), "a line is too long")
	page, err := os.ReadFile("../../docs/gateway-reference.md")
	require.NoError(t, err)
	rows := names("(?m)^\\| `(?:--)?([a-z-]+)` \\|", string(page))
	require.ElementsMatch(t, names(`(?m)^(?:  -\w,| {5}) --([a-z-]+)`, help.String()), append(rows, "help"))
}

func TestFlagsTakeTimesAsTheyArePrinted(t *testing.T) {
	for given, want := range map[string]string{
		"719h59m57s": "30d", "1d12h": "1d12h", "23h59m45s": "1d", "23h40m": "23h40m", "59m40s": "59m40s", "59.7s": "1m", "45s": "45s", "-1d": "0s",
	} {
		var d time.Duration
		require.NoError(t, intoSpan(&d)(given))
		require.Equal(t, want, termtext.Span(d))
	}
}

func TestTheToolsAgreeOnTheirFlags(t *testing.T) {
	for _, tool := range []*cobra.Command{opsCommand(), inboxCommand(), clusterCommand()} {
		for _, cmd := range tool.Commands() {
			for flag, companions := range map[string][]string{"yes": {"dry-run", "json"}, "since": {"until", "older", "state", "json"}} {
				if flag == "since" && cmd.Name() == "find" { // it selects by a key or a caller, in any state
					companions = []string{"until", "json"}
				}
				for _, companion := range companions {
					require.False(t, cmd.Flag(flag) != nil && cmd.Flag(companion) == nil, "%s lacks --%s", cmd.CommandPath(), companion)
				}
			}
		}
	}
}
