package memory

import (
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

var longText = strings.Repeat(rand.Text(), 4000)

func TestAFileKeepsTheBytesAndTheError(t *testing.T) {
	dir := t.TempDir()
	for tmp, usable := range map[string]bool{dir: true, filepath.Join(dir, "missing"): false} {
		t.Setenv("TMPDIR", tmp)
		for _, end := range []error{nil, io.ErrUnexpectedEOF} {
			source := strings.NewReader(longText)
			var r io.Reader = source
			if end != nil {
				r = io.MultiReader(source, iotest.ErrReader(end))
			}
			var f File
			rest, err := f.Append(iotest.DataErrReader(r))
			require.Equal(t, []bool{usable, usable}, []bool{err == nil, source.Len() == 0})
			names, _ := os.ReadDir(dir)
			require.Empty(t, names)
			got, err := io.ReadAll(f.Then(rest))
			require.Equal(t, end, err)
			require.True(t, string(got) == longText)
			f.Close()
		}
	}
}

func TestAFullDiskLosesNoByte(t *testing.T) {
	var disk Budget
	disk.SetMax(200_000)
	share(&disk, Owner{}).Force(150_000)
	f := File{Disk: share(&disk, Owner{})}
	rest, err := f.Append(strings.NewReader(longText))
	require.ErrorIs(t, err, ErrFull)
	require.Positive(t, f.SizeBytes())
	got, err := io.ReadAll(f.Then(rest))
	require.NoError(t, err)
	require.True(t, string(got) == longText)
	f.Close()
	require.Equal(t, 150_000, disk.UsedBytes())
}
