package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool"
)

func TestAdviceNamesTheProgramThatRuns(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "of hapax-server 1")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, datadir.ManifestName), []byte(datadir.UnfinishedRestore), 0o600))
	for _, line := range []string{"check", "check --json", "stat", "stat --json", "dump", "repair"} {
		for name, inHapax := range map[string]bool{"hapax server": true, "hapax-server": false} {
			out := newOutput()
			(&process{args: append(strings.Fields(line), dir), inHapax: inHapax, stdout: out, stderr: out}).main()
			require.Contains(t, out.String(), name+" restore again", line)
			if strings.HasSuffix(line, "--json") {
				require.Contains(t, out.String(), `hapax-server 1","in_use"`, "the path stays")
			}
		}
	}
}

// If a start refuses a directory, its error is the problem, and has the advice in it.
func TestAdviceInAProblemNamesTheProgramThatRuns(t *testing.T) {
	out := newOutput()
	call := &toolCall{p: &process{inHapax: true, stdout: out}}
	require.NoError(t, call.printJSON(tool.Problem{File: "of hapax-server 1", What: `"a" is damaged; hapax-server repair can go on`}))
	require.Contains(t, out.String(), `"file":"of hapax-server 1"`)
	require.Contains(t, out.String(), "; hapax server repair can go on")
}
