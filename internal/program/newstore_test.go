package program

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestNoNewStoreBesideOurOwnFiles(t *testing.T) {
	store := t.TempDir()
	require.Zero(t, onDisk(t, store).stop())
	for refusal, place := range map[string]func(dir string) error{
		"data is a data directory": func(dir string) error { return os.CopyFS(filepath.Join(dir, "data"), os.DirFS(store)) },
		"there was one before": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, datadir.BackupName), []byte("notes"), 0o600)
		},
	} {
		t.Run(refusal, func(t *testing.T) {
			dir, port, bus := t.TempDir(), testserver.FreePort(t), testserver.FreePort(t)
			require.NoError(t, place(dir))
			code, stdout, stderr := run(t, nil, "--port", port, "--dir", dir)
			require.Equal(t, exitFailure, code)
			require.Contains(t, stdout+stderr, refusal)
			require.NoFileExists(t, filepath.Join(dir, datadir.LockName))

			node := begin(t, nil, "", "--port", port, "--dir", dir, "--cluster-port", bus, "--cluster-nodes", "127.0.0.1:"+port+"@"+bus)
			node.await("this node fetches the data")
			node.stop()

			existing := t.TempDir()
			require.Zero(t, onDisk(t, existing).stop())
			require.NoError(t, place(existing))
			require.Zero(t, onDisk(t, existing).stop())
		})
	}
}
