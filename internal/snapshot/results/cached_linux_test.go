package results

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

func TestReadCachedGivesTheRecordOrNothing(t *testing.T) {
	records := append(samples(), completed("large", noise(2*maxCachedBytes)))
	file, refs := written(t, records)
	d := NewDir(vfs.OS(), t.TempDir())
	defer d.Close()
	require.NoError(t, os.Mkdir(d.Path(), 0o700))
	require.NoError(t, os.WriteFile(d.PathOf(fileID), file, 0o600))
	gets := func(i int) bool {
		value, ok := d.ReadCached(refs[i], records[i].Key)
		require.True(t, !ok || bytes.Equal(value, records[i].Value))
		return ok
	}
	require.False(t, gets(0), "opening a file may wait for the disk")
	_, err := d.Read(refs[0], records[0].Key)
	require.NoError(t, err)
	if _, err := vfs.ReadCached(d.open[fileID].File, make([]byte, 1), 0); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this file system cannot read without waiting")
	}
	for i, want := range []bool{true, true, true, false, false} { // the last two share a large block
		require.Equal(t, want, gets(i), i)
	}
	_, ok := d.ReadCached(refs[0], []byte("another key"))
	require.False(t, ok)
	_, ok = d.ReadCached(refs[0].Lost(), records[0].Key)
	require.False(t, ok)

	file[fileHeaderBytes+blockHeaderBytes] ^= 1
	require.NoError(t, os.WriteFile(d.PathOf(fileID), file, 0o600))
	require.False(t, gets(0), "damage")
	require.NoError(t, os.Truncate(d.PathOf(fileID), fileHeaderBytes+blockHeaderBytes+1))
	require.False(t, gets(0), "a cut file")
}
