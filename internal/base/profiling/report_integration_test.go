//go:build integration

package profiling

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The files must have the names of functions without the binary. go test strips its binary, as a release does.
func TestTheCommandsForABugReport(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operating/slow.md")
	require.NoError(t, err)
	script := strings.Join(regexp.MustCompile(`(?m)^curl .*127\.0\.0\.1:6060/.*`).FindAllString(string(page), -1), "\n")
	script = regexp.MustCompile(`seconds=\d+`).ReplaceAllString(script, "seconds=1")
	address, _ := start(t)
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(script, "127.0.0.1:6060", address))
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "no_proxy=*")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)

	for file, want := range map[string]string{"cpu.pprof": "nanoseconds", "heap.pprof": "inuse_space", "goroutine.pprof": t.Name(), "trace.out": "profiling.Serve"} {
		data, err := os.ReadFile(filepath.Join(cmd.Dir, file))
		require.NoError(t, err)
		if filepath.Ext(file) == ".pprof" {
			unzipped, err := gzip.NewReader(bytes.NewReader(data))
			require.NoError(t, err, file)
			data, err = io.ReadAll(unzipped)
			require.NoError(t, err, file)
		}
		require.True(t, bytes.Contains(data, []byte(want)), "%s lacks %s", file, want)
	}
}
