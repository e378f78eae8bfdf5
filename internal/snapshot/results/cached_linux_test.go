package results

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// inPageCache writes the records to a real file, and opens it. gets is ReadCached for one of them, always into the same memory.
func inPageCache(t *testing.T, records []Record) (d *Dir, file []byte, refs []Ref, gets func(i int) bool) {
	file, refs = written(t, records)
	d = NewDir(vfs.OS(), t.TempDir())
	t.Cleanup(d.Close)
	require.NoError(t, os.Mkdir(d.Path(), 0o700))
	put(t, d, file)
	var buf []byte
	gets = func(i int) (ok bool) {
		buf, ok = d.ReadCached(buf, refs[i], records[i].Key)
		require.True(t, !ok || bytes.Equal(buf, records[i].Value))
		return ok
	}
	require.False(t, gets(0), "opening a file may wait for the disk")
	_, err := d.Read(refs[0], records[0].Key)
	require.NoError(t, err)
	if _, err := vfs.ReadCached(d.open[fileID].File, make([]byte, 1), 0); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this file system cannot read without waiting")
	}
	return d, file, refs, gets
}

func TestReadCachedGivesTheRecordOrNothing(t *testing.T) {
	records := append(samples(), completed("large", noise(2*maxCachedBytes)))
	d, file, refs, gets := inPageCache(t, records)
	for i, want := range []bool{true, true, true, false, false} { // the last two share a large block
		require.Equal(t, want, gets(i), i)
	}
	_, ok := d.ReadCached(nil, refs[0], []byte("another key"))
	require.False(t, ok)
	_, ok = d.ReadCached(nil, refs[0].Lost(), records[0].Key)
	require.False(t, ok)

	file[fileHeaderBytes+blockHeaderBytes] ^= 1
	require.NoError(t, os.WriteFile(d.PathOf(fileID), file, 0o600))
	require.False(t, gets(0), "damage")
	require.NoError(t, os.Truncate(d.PathOf(fileID), fileHeaderBytes+blockHeaderBytes+1))
	require.False(t, gets(0), "a cut file")
}

func TestReadCachedUnpacksNoLargeBlock(t *testing.T) {
	_, file, _, gets := inPageCache(t, []Record{completed("small", nil), completed("zeros", make([]byte, 1<<20))})
	require.Less(t, len(file), maxCachedBytes)
	require.False(t, gets(0))
}

// The kernel may keep pages that it is told to drop, or bring them back. So only the answers are certain.
func TestRecordOutsideThePageCacheIsLeftToRead(t *testing.T) {
	var records []Record
	for i := range 100 {
		records = append(records, completed(fmt.Sprint(i), noise(5000+i)))
	}
	d, _, refs, gets := inPageCache(t, records)
	f, err := os.Open(d.PathOf(fileID))
	require.NoError(t, err)
	defer f.Close()
	missed := 0
	for i, r := range records {
		require.NoError(t, unix.Fadvise(int(f.Fd()), int64(refs[i].Offset), 0, unix.FADV_DONTNEED)) // it keeps the block's first page
		if !gets(i) {
			missed++
		}
		value, err := d.Read(refs[i], r.Key)
		require.NoError(t, err)
		require.Equal(t, r.Value, value)
	}
	t.Logf("%d of %d were not in the page cache", missed, len(records))
}

func TestReadCachedNeedsARealFile(t *testing.T) {
	records := samples()
	file, refs := written(t, records)
	d := dirWith(t, file)
	require.Zero(t, rightOrError(t, d, records, refs))
	_, ok := d.ReadCached(nil, refs[0], records[0].Key)
	require.False(t, ok)
}

func TestReadCachedWritesNoAccessTime(t *testing.T) {
	d, _, _, gets := inPageCache(t, samples())
	longAgo := time.Unix(1_000_000_000, 0)
	require.NoError(t, os.Chtimes(d.PathOf(fileID), longAgo, time.Time{}))
	require.True(t, gets(0))
	var stat unix.Stat_t
	require.NoError(t, unix.Stat(d.PathOf(fileID), &stat))
	require.EqualValues(t, longAgo.Unix(), stat.Atim.Sec)
}
