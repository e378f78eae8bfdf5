package program

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
)

// Whoever reads the log of a gateway that has ended by itself must not look for the sender of a signal.
func TestEmbeddedServerStopsWithoutASignal(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), newOutput()
	e, err := Embed(t.Context(), []string{"--dir", dir, "--port", "0", "--unixsocket", filepath.Join(dir, datadir.SocketName)}, log)
	require.NoError(t, err, log.String())
	require.NoError(t, e.Stop())
	require.Contains(t, log.String(), "Hapax has stopped")
	require.NotContains(t, log.String(), "SIGTERM")
}
