package all

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
)

var update = flag.Bool("update", false, "write the list in docs/commands/README.md anew")

const (
	listPage = "../../../docs/commands/README.md"

	listColumns = 100

	// listMark divides the page: people write what is above it, and the test writes the rest.
	listMark = "<!-- The rest is made from the command table: go test ./internal/command/all -run TestPage -update -->\n"
)

// listSection is a part of the list, with the commands of some values of DocGroup.
type listSection struct {
	title  string
	groups []string
}

var listSections = []listSection{
	{"Only in Hapax", []string{command.HapaxGroup}},
	{"Keys", []string{"generic"}},
	{"Strings, bits and HyperLogLog", []string{"string", "bitmap", "hyperloglog"}},
	{"Hashes", []string{"hash"}},
	{"Lists", []string{"list"}},
	{"Sets", []string{"set"}},
	{"Sorted sets and positions", []string{"sorted-set", "geo"}},
	{"Streams", []string{"stream"}},
	{"Transactions and scripts", []string{"transactions", "scripting"}},
	{"Connection and Pub/Sub", []string{"connection", "pubsub"}},
	{"Server and cluster", []string{"server", "cluster", "sentinel"}},
}

// TestPageListsTheTable keeps the list of commands in the manual equal to what the server runs.
func TestPageListsTheTable(t *testing.T) {
	page, err := os.ReadFile(listPage)
	require.NoError(t, err)
	head, got, found := strings.Cut(string(page), listMark)
	require.True(t, found, "the page lacks the line %s", listMark)

	want := listText(t)
	if *update {
		require.NoError(t, os.WriteFile(listPage, []byte(head+listMark+want), 0o644))
		return
	}
	require.Equal(t, want, got, "run: go test ./internal/command/all -run TestPage -update")
}

func listText(t *testing.T) string {
	names := make([][]string, len(listSections))
	byName := func(a, b *command.Command) int { return strings.Compare(a.Name, b.Name) }
	for _, c := range slices.SortedFunc(slices.Values(Commands.All()), byName) {
		i := slices.IndexFunc(listSections, func(s listSection) bool { return slices.Contains(s.groups, c.DocGroup) })
		require.NotEqual(t, -1, i, "%s: listSections lacks the group %q", c.Name, c.DocGroup)
		names[i] = append(names[i], listEntry(c))
	}
	var b strings.Builder
	for i, s := range listSections {
		fmt.Fprintln(&b, s.title)
		line := " "
		for word := range strings.FieldsSeq(strings.Join(names[i], " ")) {
			if len(line)+len(word) >= listColumns {
				fmt.Fprintln(&b, line)
				line = " "
			}
			line += " " + word
		}
		fmt.Fprintln(&b, line)
	}
	return "\n```text\n" + b.String() + "```\n"
}

// listEntry returns the name of a command, and its subcommands in parentheses.
func listEntry(c *command.Command) string {
	entry := strings.ToUpper(c.Name)
	var subs []string
	for _, sub := range c.Sub {
		subs = append(subs, strings.ToUpper(sub.Name))
	}
	if len(subs) > 0 {
		slices.Sort(subs)
		entry += " (" + strings.Join(subs, " ") + ")"
	}
	return entry
}
