package tool

import (
	"encoding/json"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func stat(t *testing.T, fsys vfs.FS, name string) *StatReport {
	t.Helper()
	r, err := Stat(target(fsys, name), startMilli+60_000)
	require.NoError(t, err)
	return r
}

// The numbers of Stat are the same as those from another way of counting.
func TestStat(t *testing.T) {
	t.Parallel()
	st := tell(t, 3)
	counting := vfstest.NewFaulty(st.fs)
	r := stat(t, counting, dir)
	require.Zero(t, counting.Changes(), "stat changes nothing")
	require.Empty(t, r.Error)
	require.Equal(t, st.m, r.Manifest)
	require.Len(t, r.Snapshots, 2)
	for i, s := range r.Snapshots {
		require.Equal(t, st.m.Snapshots[i].LastLSN, s.Info.LastLSN)
		require.Equal(t, int64(60_000), s.AgeMilli)
	}
	behind := int64(st.last() - st.m.Snapshots[1].LastLSN)
	bytes := int64(0)
	require.NoError(t, Dump(target(st.fs, dir), SourceLog, &Filter{DB: -1}, func(it *Item) error {
		bytes += int64(len(op.Append(nil, it.Op)))
		return nil
	}))
	require.Equal(t, []CodeStat{{Code: op.Put, Name: "put", Records: behind, Bytes: bytes}}, r.Codes)
	require.Equal(t, behind, r.Log.Records)
	require.Equal(t, st.last(), r.Log.LastLSN)

	total, records := int64(0), int64(0)
	for _, d := range []string{"", datadir.SnapshotDir, datadir.WALDir} {
		names, err := st.fs.List(path.Join(dir, d))
		require.NoError(t, err)
		for _, name := range names {
			if _, err := st.fs.List(path.Join(dir, d, name)); err != nil {
				total += int64(len(content(t, st.fs, path.Join(dir, d, name))))
			}
		}
	}
	require.Equal(t, total, r.DiskBytes)
	require.Len(t, r.Segments, len(st.segments(t, st.fs)))
	for _, s := range r.Segments {
		records += s.Records
		require.LessOrEqual(t, s.UsedBytes, s.SizeBytes)
	}
	require.GreaterOrEqual(t, records, behind)
	require.Equal(t, "snapshot/snap-0000000000000002.hsnap (50 keys, as of record 120), then 60 records of the log, up to record 180", r.Loads)
	text := textOf(t, r.WriteText)
	require.Contains(t, text, "  put (1): 120 records, ")
	require.Contains(t, text, "\na start loads "+r.Loads+"\n")
	_, err := json.Marshal(r)
	require.NoError(t, err)

	one := stat(t, st.fs, st.snapshot(1))
	require.Equal(t, r.Snapshots[1].Info, one.Snapshots[0].Info)
}

// Stat reports what it cannot read, and shows the rest.
func TestStatOfDamage(t *testing.T) {
	t.Parallel()
	st := tell(t, 3)
	fsys := st.fs.Kill()
	f := offsetOfRecord(t, fsys, st.m, st.last()-5)
	damage(t, fsys, path.Join(dir, f.Segment), f.Offset+80)
	r := stat(t, fsys, dir)
	require.Contains(t, r.Error, "log damaged")
	require.Empty(t, r.Loads, "nothing is said of a start that would fail")
	require.Equal(t, st.last()-6, r.Log.LastLSN)
	require.Len(t, r.Snapshots, 2)

	fsys = st.fs.Kill()
	damage(t, fsys, st.snapshot(0), 10)
	r = stat(t, fsys, dir)
	require.Contains(t, r.Snapshots[0].Error, "damaged")
	require.Contains(t, r.Loads, st.m.Snapshots[1].File(), "a start takes the older one")
	require.Contains(t, r.Loads, "120 records of the log, up to record 180")

	damage(t, fsys, path.Join(dir, datadir.ManifestName), 10)
	r = stat(t, fsys, dir)
	require.NotEmpty(t, r.Error)
	require.NotZero(t, r.DiskBytes)
	require.Contains(t, textOf(t, r.WriteText), "DAMAGED: ")

	_, err := Stat(target(fsys, "nowhere"), 0)
	require.Error(t, err)
}

// Before the first snapshot a start reads the log from its beginning.
func TestStatOfALogAlone(t *testing.T) {
	t.Parallel()
	fsys := vfstest.NewMem()
	forge(t, fsys, slices.Concat(everyCode, ofCollections, []entry{{1000, mapOf(1, 0)}})...)
	r := stat(t, fsys, dir)
	require.Equal(t, "33 records of the log, up to record 33", r.Loads)
	require.Len(t, r.Codes, len(codeNames)-2, "all but those of a node of a cluster")
	require.Equal(t, journal.LSN(1), r.Log.FirstLSN)
}

// A directory without a store gets another message than an empty store.
func TestNoDataDirectory(t *testing.T) {
	fsys := vfstest.NewMem()
	require.NoError(t, fsys.MkdirAll("other/segments"))
	target := &Target{FS: fsys, Path: "other"}
	_, err := Stat(target, 0)
	require.EqualError(t, err, "other is not a data directory of Hapax: it has no MANIFEST, no snapshot and no wal. Use the data directory of the server (dir)")
	require.ErrorContains(t, Dump(target, SourceAll, &Filter{}, func(*Item) error { return nil }), "is not a data directory of Hapax")
}
