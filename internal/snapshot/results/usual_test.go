package results

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

type meteredFile struct {
	vfs.File
	calls, askedBytes int
}

func (f *meteredFile) ReadAt(p []byte, off int64) (int, error) {
	f.calls, f.askedBytes = f.calls+1, f.askedBytes+len(p)
	return f.File.ReadAt(p, off)
}

// Each byte too many can cost another page from the disk.
func TestReadAsksForLittleMoreThanABlock(t *testing.T) {
	var records []Record
	for i := range 100 {
		records = append(records, completed(fmt.Sprint(i), append(noise(900), make([]byte, 3000)...)))
	}
	file, refs := written(t, records)
	d := dirWith(t, file)
	require.Zero(t, rightOrError(t, d, records[:1], refs[:1]))
	metered := &meteredFile{File: d.open[fileID].File}
	d.open[fileID].File = metered
	for i, r := range records {
		value, err := d.Read(refs[i], r.Key)
		require.NoError(t, err)
		require.Equal(t, r.Value, value)
	}
	require.Equal(t, len(records), metered.calls)
	require.Less(t, metered.askedBytes, len(file)*5/4)
}
