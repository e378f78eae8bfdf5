//go:build integration

package auditfile

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The program to which docs/internals/format/audit.md links shares no code with Verify. It accepts complete
// files and finds changes.
func TestProgramOfTheDocuments(t *testing.T) {
	t.Parallel()
	python := testserver.Need(t, "python3")
	program, err := os.ReadFile("../../../tools/verify-audit.py")
	require.NoError(t, err)
	w, files, _ := verified(t)
	dir := t.TempDir()
	args := []string{"-c", string(program)}
	for _, name := range files {
		out := filepath.Join(dir, filepath.Base(name))
		require.NoError(t, os.WriteFile(out, []byte(w.content(name)), 0o600))
		args = append(args, out)
	}
	verify := func(args []string) (string, error) {
		said, err := exec.Command(python, args...).CombinedOutput()
		return string(said), err
	}
	said, err := verify(args)
	require.NoError(t, err, said)
	_, r := w.lines()
	require.Equal(t, "complete, last chain "+r.Last+"\n", said)

	said, err = verify(append(args[:3:3], args[4:]...))
	require.Error(t, err)
	require.Contains(t, said, "does not continue the file before it")
	text := []byte(w.content(files[0]))
	text[300] ^= 1
	require.NoError(t, os.WriteFile(args[2], text, 0o600))
	said, err = verify(args)
	require.Error(t, err)
	require.Contains(t, said, "line 2: the chain breaks")
}
