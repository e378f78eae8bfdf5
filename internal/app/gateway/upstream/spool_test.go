package upstream

import (
	"bytes"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

var longText = strings.Repeat(rand.Text(), 4000)

func TestASpoolKeepsTheBytesAndTheError(t *testing.T) {
	dir := t.TempDir()
	for tmp, usable := range map[string]bool{dir: true, filepath.Join(dir, "missing"): false} {
		t.Setenv("TMPDIR", tmp)
		for _, end := range []error{nil, io.ErrUnexpectedEOF} {
			source := strings.NewReader(longText)
			var r io.Reader = source
			if end != nil {
				r = io.MultiReader(source, iotest.ErrReader(end))
			}
			same, inFile := spool(iotest.DataErrReader(r))
			require.Equal(t, []bool{usable, usable}, []bool{inFile, source.Len() == 0})
			names, _ := os.ReadDir(dir)
			require.Empty(t, names)
			got, err := io.ReadAll(same)
			require.Equal(t, end, err)
			require.True(t, string(got) == longText)
			require.NoError(t, same.Close())
		}
	}
}

// smallDisk fails in the middle of a write.
type smallDisk struct{ bytes.Buffer }

func (d *smallDisk) Write(p []byte) (int, error) {
	n, _ := d.Buffer.Write(p[:min(len(p), 50_000-d.Len())])
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func TestAFullDiskLosesNoPartOfAResponse(t *testing.T) {
	var disk smallDisk
	rest, writtenBytes, all := drain(&disk, strings.NewReader(longText))
	require.False(t, all)
	got, err := io.ReadAll(io.MultiReader(io.LimitReader(&disk, writtenBytes), rest))
	require.NoError(t, err)
	require.True(t, string(got) == longText)
}
