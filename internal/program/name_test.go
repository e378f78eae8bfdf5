package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// runAsHapax changes the name of the whole process, so the test must not be parallel.
func runAsHapax(t *testing.T, yes bool) {
	progname.SetInHapax(yes)
	t.Cleanup(func() { progname.SetInHapax(false) })
}

func TestAdviceNamesTheProgramThatRuns(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "of hapax-server 1")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, datadir.ManifestName), []byte(datadir.UnfinishedRestore), 0o600))
	for _, line := range []string{"check", "check --json", "stat", "stat --json", "dump", "repair"} {
		for name, inHapax := range map[string]bool{"hapax server": true, "hapax-server": false} {
			runAsHapax(t, inHapax)
			out := newOutput()
			(&process{args: append(strings.Fields(line), dir), stdout: out, stderr: out}).main()
			require.Contains(t, out.String(), name+" restore again", line)
			if strings.HasSuffix(line, "--json") {
				require.Contains(t, out.String(), `hapax-server 1","in_use"`, "the path stays")
			}
		}
	}
}
