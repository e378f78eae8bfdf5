package results

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

const fileID = 7

func completed(key string, result []byte) Record {
	return Record{Key: []byte(key), Value: idem.Append(nil, &idem.Record{State: idem.Completed, Fingerprint: []byte("f"), Owner: []byte("o"), Result: result})}
}

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it cannot fail
	return b
}

// samples fill a compressed block and begin one that is not.
func samples() []Record {
	accepted := claim.Record{State: claim.Accepted, RetainMilli: 1000, Fence: 5, MomentMilli: 1234, HasResult: true, Result: []byte("done")}
	return []Record{
		completed("a", []byte("first")), {DB: 3, Key: []byte("a"), Value: claim.Append(nil, &accepted)},
		completed("", bytes.Repeat([]byte("long "), 2000)), completed("noise", noise(200)),
	}
}

// written returns the bytes of a file with these records.
func written(t testing.TB, records []Record) (file []byte, refs []Ref) {
	return writtenWith(t, Small, records)
}

func writtenWith(t testing.TB, codec Codec, records []Record) (file []byte, refs []Ref) {
	f, err := vfstest.NewMem().Create("file")
	require.NoError(t, err)
	w := NewWriter(unclosed{f}, fileID)
	w.Codec = codec
	for _, r := range records {
		ref, err := w.Add(&r, Summarize(r.Key, r.Value, claim.MaxFence))
		require.NoError(t, err)
		refs = append(refs, ref)
	}
	info, err := w.Sync()
	require.NoError(t, err)
	file = make([]byte, info.SizeBytes)
	_, err = f.ReadAt(file, 0)
	require.NoError(t, err)
	return file, refs
}

type unclosed struct{ vfs.File }

func (unclosed) Close() error { return nil }

func dirWith(t testing.TB, file []byte) *Dir {
	d := NewDir(vfstest.NewMem(), "data")
	require.NoError(t, d.fs.MkdirAll(d.Path()))
	put(t, d, file)
	return d
}

func put(t testing.TB, d *Dir, file []byte) {
	require.NoError(t, vfs.Replace(d.fs, d.PathOf(fileID), func(f vfs.File) error {
		_, err := f.WriteAt(file, 0)
		return err
	}))
}

// rightOrError reads all records, and returns how many fail. The others must be right.
func rightOrError(t testing.TB, d *Dir, records []Record, refs []Ref) (failed int) {
	cache := d.NewCache()
	for i, r := range records {
		value, err := d.Read(refs[i], r.Key)
		cached, cacheErr := cache.Read(refs[i], r.Key)
		require.Equal(t, err, cacheErr)
		if err != nil {
			require.ErrorContains(t, err, "results/res-00000007.hres")
			require.True(t, err.(*Error).Damaged, err)
			require.Nil(t, value)
			failed++
		} else if !bytes.Equal(r.Value, value) || !bytes.Equal(r.Value, cached) {
			t.Fatalf("record %d has other bytes", i)
		}
	}
	return failed
}

// The large record is the last of a block that is nearly full, and has the longest key.
func TestReadIntoLeavesTheBufferToItsCaller(t *testing.T) {
	for _, codec := range []Codec{Small, Quick} {
		records := []Record{
			completed("first", noise(codec.blockBytes()-50)),
			completed(strings.Repeat("k", maxKeyBytes), bytes.Repeat([]byte("mine "), 20_000)),
			completed("other", bytes.Repeat([]byte("yours "), 10_000)),
		}
		file, refs := writtenWith(t, codec, records)
		require.Equal(t, refs[0].Offset, refs[1].Offset)
		d, buf := dirWith(t, file), make([]byte, 0, refs[1].RoomBytes())
		value, err := d.ReadInto(buf, refs[1], records[1].Key)
		require.NoError(t, err)
		require.Zero(t, rightOrError(t, d, records, refs))
		require.True(t, bytes.Equal(records[1].Value, value), "a later read has changed the value")
		clear(buf[:cap(buf)])
		require.Zero(t, value[0], "the value is not in the buffer")

		value, err = d.ReadInto(make([]byte, 0, 10), refs[1], records[1].Key)
		require.NoError(t, err)
		require.True(t, bytes.Equal(records[1].Value, value), "with a buffer that is too small")
	}
}

func TestRecordsComeBack(t *testing.T) {
	recordsComeBack(t, Small)
	recordsComeBack(t, Quick)
}

func recordsComeBack(t *testing.T, codec Codec) {
	records := append(samples(), completed(strings.Repeat("k", maxKeyBytes), noise(idem.MaxResultBytes)))
	for i := range 2 * blockItems {
		records = append(records, completed(fmt.Sprint(i), nil))
	}
	file, refs := writtenWith(t, codec, records)
	d := dirWith(t, file)
	require.Zero(t, rightOrError(t, d, records, refs))
	var scanned []Ref
	for s := d.Scan(Info{ID: fileID, SizeBytes: int64(len(file))}); !s.Done(); {
		require.NoError(t, s.Next(func(r *Record, ref Ref) {
			require.Equal(t, records[len(scanned)].DB, r.DB)
			parsed, ok := ParseRef(ref.Append(nil))
			require.True(t, ok)
			scanned = append(scanned, parsed)
		}))
	}
	require.Equal(t, refs, scanned)
	require.Equal(t, Summary{Dedup, 1234}, refs[1].Summary)
}

// The files and the references were written by the first version of the format, and must never change.
func TestFrozenFile(t *testing.T) {
	frozenFile(t, "testdata/zstd")
	frozenFile(t, "testdata/s2")
}

func frozenFile(t *testing.T, dir string) {
	file, err := os.ReadFile(dir + "/res-00000007.hres")
	require.NoError(t, err)
	text, err := os.ReadFile(dir + "/refs.txt")
	require.NoError(t, err)
	var refs []Ref
	for line := range strings.Lines(string(text)) {
		var encoded []byte
		_, err := fmt.Sscanf(line, "%x", &encoded)
		ref, ok := ParseRef(encoded)
		require.True(t, ok, err)
		refs = append(refs, ref)
	}
	require.Zero(t, rightOrError(t, dirWith(t, file), samples(), refs))
}

func TestNoiseDoesNotGrow(t *testing.T) {
	r := completed("k", noise(100_000))
	for _, codec := range []Codec{Small, Quick} {
		file, _ := writtenWith(t, codec, []Record{r})
		require.LessOrEqual(t, len(file), fileHeaderBytes+blockHeaderBytes+len(appendRecord(nil, &r)))
	}
}

func TestOnlyCompletedRecordsMove(t *testing.T) {
	accepted := claim.Append(nil, &claim.Record{State: claim.Accepted, RetainMilli: 1, Fence: 9})
	require.Equal(t, Dedup, Summarize(nil, accepted, 9).Kind)
	require.Zero(t, Summarize(nil, accepted, 8), "nobody has given out this fence")
	require.Zero(t, Summarize(make([]byte, maxKeyBytes+1), accepted, 9))
	require.Zero(t, Summarize(nil, claim.Append(nil, &claim.Record{State: claim.Claimed, RetainMilli: 1, Fence: 9}), 9))
	require.Zero(t, Summarize(nil, idem.Append(nil, &idem.Record{State: idem.Pending, Fingerprint: []byte("f"), Owner: []byte("o")}), 9))
}

func TestEveryFlippedBitAndCutIsNoticed(t *testing.T) {
	records := samples()
	file, refs := written(t, records)
	for at := range file {
		flipped := bytes.Clone(file)
		flipped[at] ^= 1 << (at % 8)
		require.Positive(t, rightOrError(t, dirWith(t, flipped), records, refs), "bit in byte %d", at)
		require.Positive(t, rightOrError(t, dirWith(t, file[:at]), records, refs), "cut at %d", at)
	}
}

func TestMissingFileCanBePutBack(t *testing.T) {
	records := samples()
	file, refs := written(t, records)
	d := dirWith(t, file[:fileHeaderBytes+1])
	require.Equal(t, len(records), rightOrError(t, d, records, refs))
	require.NoError(t, d.fs.Remove(d.PathOf(fileID)))
	_, err := d.Read(refs[0], records[0].Key)
	require.EqualError(t, err, "results/res-00000007.hres: the file is missing")
	put(t, d, file)
	require.Zero(t, rightOrError(t, d, records, refs))
}

// fewDescriptors is a file system with a limit of open files.
type fewDescriptors struct {
	vfs.FS
	left int
}

type countedFile struct {
	vfs.File
	fs *fewDescriptors
}

func (f countedFile) Close() error { f.fs.left++; return f.File.Close() }

func (d *fewDescriptors) OpenRead(name string) (vfs.File, error) {
	if d.left == 0 {
		return nil, syscall.EMFILE
	}
	f, err := d.FS.OpenRead(name)
	d.left--
	return countedFile{f, d}, err
}

func TestOpenFilesMakeWayWhenDescriptorsRunOut(t *testing.T) {
	d := NewDir(&fewDescriptors{vfstest.NewMem(), 2}, "data")
	require.NoError(t, d.fs.MkdirAll(d.Path()))
	record := samples()[0]
	for id := uint32(1); id < 6; id++ {
		f, err := d.fs.Create(d.PathOf(id))
		require.NoError(t, err)
		w := NewWriter(f, id)
		ref, err := w.Add(&record, Summarize(record.Key, record.Value, 1<<62))
		require.NoError(t, err)
		info, err := w.Sync()
		require.NoError(t, err)
		require.NoError(t, d.Check(info))
		_, err = d.Read(ref, record.Key)
		require.NoError(t, err)
	}
}

// An intact file of another store has the same number, and records of the same length at the same place.
func TestOtherRecordIsRefused(t *testing.T) {
	ours := []Record{completed("a", []byte("paid 1"))}
	_, refs := written(t, ours)
	for _, other := range []Record{completed("b", []byte("paid 1")), completed("a", []byte("paid 2"))} {
		file, _ := written(t, []Record{other})
		require.Equal(t, 1, rightOrError(t, dirWith(t, file), ours, refs))
	}
}

// forged returns a file with one block whose checksum is right.
func forged(payload []byte, rawBytes uint32) []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 4), uint32(len(payload)))
	b = append(binary.LittleEndian.AppendUint32(b, rawBytes), payload...)
	binary.LittleEndian.PutUint32(b, blockSum(fileID, fileHeaderBytes, b))
	return append(fileHeader(fileID), b...)
}

func TestBlockOfGigabytesIsRefused(t *testing.T) {
	// A zstd frame without a size: 16,384 blocks that each repeat one byte 128 KiB times.
	bomb := append([]byte("\x28\xb5\x2f\xfd\x00\x38"), bytes.Repeat([]byte("\x02\x00\x10x"), 1<<14)...)
	quickBomb := binary.AppendUvarint(nil, 2<<30) // S2 begins with the size
	for claimed, bomb := range map[uint32][]byte{low24: bomb, maxBlockBytes + 1: bomb, 1 << 20: bomb, 1<<20 | uint32(Quick)<<24: quickBomb} {
		d := dirWith(t, forged(bomb, claimed))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := d.Read(Ref{File: fileID, Offset: fileHeaderBytes}, nil)
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, err, "unpack")
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2*maxBlockBytes), claimed)
	}
}

// FuzzReader uses its input as a file, and as the content of a block whose checksum is right.
func FuzzReader(f *testing.F) {
	records := samples()
	file, refs := written(f, records)
	first := file[fileHeaderBytes:refs[3].Offset]
	f.Add(file, uint32(0))
	f.Add(first[blockHeaderBytes:], binary.LittleEndian.Uint32(first[8:]))
	quick, quickRefs := writtenWith(f, Quick, records)
	f.Add(quick[fileHeaderBytes+blockHeaderBytes:quickRefs[3].Offset], binary.LittleEndian.Uint32(quick[fileHeaderBytes+8:]))
	f.Add(appendRecord(nil, &records[0]), uint32(len(appendRecord(nil, &records[0]))))
	f.Fuzz(func(t *testing.T, b []byte, rawBytes uint32) {
		for _, file := range [][]byte{b, forged(b, rawBytes)} {
			d := dirWith(t, file)
			rightOrError(t, d, records, refs)
			for s := d.Scan(Info{ID: fileID, SizeBytes: int64(len(file))}); !s.Done() && s.Next(func(*Record, Ref) {}) == nil; {
			}
		}
	})
}

// filesWith writes the files 1 to n, each with this record. refs[0] is unused.
func filesWith(t *testing.T, d *Dir, record Record, n uint32) (refs []Ref) {
	require.NoError(t, d.fs.MkdirAll(d.Path()))
	refs = make([]Ref, n+1)
	for id := uint32(1); id <= n; id++ {
		f, err := d.fs.Create(d.PathOf(id))
		require.NoError(t, err)
		w := NewWriter(f, id)
		refs[id], err = w.Add(&record, Summarize(record.Key, record.Value, 1<<62))
		require.NoError(t, err)
		_, err = w.Sync()
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	return refs
}

func TestTheNewestFilesTakeTheFreeDescriptors(t *testing.T) {
	d, record := NewDir(vfs.OS(), t.TempDir()), samples()[0]
	defer d.Close()
	d.LimitOpenFiles(6) // four stay open
	refs := filesWith(t, d, record, 7)
	_, err := d.Read(refs[1], record.Key)
	require.NoError(t, err)
	d.OpenNewest([]uint32{3, 7, 1, 8, 5, 2, 6, 4}) // 8 is missing
	require.NoError(t, os.RemoveAll(d.Path()))
	var readable []uint32
	for _, ref := range refs[1:] {
		if _, err := d.Read(ref, record.Key); err == nil {
			readable = append(readable, ref.File)
		}
	}
	require.Equal(t, []uint32{1, 5, 6, 7}, readable)
}

func TestNoErrorClosesAFileWhileTheDirectoryIsGone(t *testing.T) {
	record := samples()[0]
	for name, spoil := range map[string]func(ref *Ref, key *[]byte){
		"a bad block":   func(ref *Ref, _ *[]byte) { ref.Offset++ },
		"a bad record":  func(_ *Ref, key *[]byte) { *key = []byte("another") },
		"no descriptor": func(ref *Ref, _ *[]byte) { ref.File++ },
	} {
		d := NewDir(&fewDescriptors{vfs.OS(), 1}, t.TempDir())
		d.KeepOpenWhile(func() bool { return true })
		ref := filesWith(t, d, record, 1)[1]
		d.OpenNewest([]uint32{1})
		require.NoError(t, os.RemoveAll(d.Path()))
		bad, key := ref, record.Key
		spoil(&bad, &key)
		_, err := d.Read(bad, key)
		require.Error(t, err, name)
		_, err = d.Read(ref, record.Key)
		require.NoError(t, err, name)
		d.Close()
	}
}

func TestANewerFileReplacesAnOpenOne(t *testing.T) {
	record := samples()[0]
	for name, c := range map[string]struct {
		before   func(d *Dir) error
		readable []uint32
	}{
		"the oldest": {func(*Dir) error { return nil }, []uint32{2, 3}},
		"but not one that must stay": {func(d *Dir) error {
			d.ReplaceIf(func(id uint32) bool { return id != 1 })
			return nil
		}, []uint32{1, 3}},
		"nor one that has lost its name": {func(d *Dir) error { return os.Remove(d.PathOf(1)) }, []uint32{1, 3}},
		"only if it can be opened":       {func(d *Dir) error { return os.Remove(d.PathOf(3)) }, []uint32{1, 2}},
		"not while the directory is gone": {func(d *Dir) error {
			d.KeepOpenWhile(func() bool { return true })
			return nil
		}, []uint32{1, 2}},
	} {
		d := NewDir(vfs.OS(), t.TempDir())
		d.LimitOpenFiles(3) // two stay open
		d.ReplaceIf(func(uint32) bool { return true })
		refs := filesWith(t, d, record, 3)
		d.OpenNewest([]uint32{1, 2})
		require.NoError(t, c.before(d))
		d.OpenNewest([]uint32{1, 2, 3})
		require.Len(t, d.descriptors, 2, name)
		require.NoError(t, os.RemoveAll(d.Path()))
		var readable []uint32
		for _, ref := range refs[1:] {
			if _, err := d.Read(ref, record.Key); err == nil {
				readable = append(readable, ref.File)
			}
		}
		require.Equal(t, c.readable, readable, name)
		d.Close()
	}
}

func TestOpeningTheNewestFilesClosesNoneForLackOfDescriptors(t *testing.T) {
	d, record := NewDir(&fewDescriptors{vfs.OS(), 1}, t.TempDir()), samples()[0]
	defer d.Close()
	refs := filesWith(t, d, record, 2)
	d.OpenNewest([]uint32{1, 2})
	require.NoError(t, os.RemoveAll(d.Path()))
	_, err := d.Read(refs[2], record.Key)
	require.NoError(t, err)
}
