package fromrdb_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/tool/fromrdb"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const nowMilli = 1000

// read reads an RDB file with this content between its first bytes and its end.
func read(t *testing.T, content string) (*fromrdb.Store, error) {
	file := "REDIS0011" + content + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	return fromrdb.Read("dump.rdb", []byte(file), nowMilli, func(done, total int64) { require.LessOrEqual(t, done, total) })
}

// loaded collects what a snapshot contains.
type loaded struct {
	mu      sync.Mutex
	entries map[string]string
	members int
}

func (l *loaded) Entries(ops []op.Op) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range ops {
		o := &ops[i]
		l.entries[fmt.Sprintf("%d %s", o.DB, o.Key)] = fmt.Sprintf("%q until %d", o.Value, o.DeadlineMilli)
		if o.Type != 0 {
			l.count(o)
		}
	}
	return nil
}

func (l *loaded) Elements(o *op.Op) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count(o)
	return nil
}

func (l *loaded) count(o *op.Op) {
	var x op.Element
	for rest := o.Value; len(rest) > 0; l.members++ {
		rest, _ = op.NextElement(o.Type, rest, &x)
	}
}

func (l *loaded) Library(*op.Op) error                    { return nil }
func (l *loaded) Slots(*op.Op) error                      { return nil }
func (l *loaded) Taken(journal.LSN, *op.Op) error         { return nil }
func (l *loaded) Pieces([]snapshot.Piece) error           { return nil }
func (l *loaded) Record(journal.LSN, int64, *op.Op) error { return nil }

// write writes the snapshot of s and loads it.
func write(t *testing.T, s *fromrdb.Store) (snapshot.Info, *loaded) {
	f, err := vfstest.NewMem().Create("snap")
	require.NoError(t, err)
	info, err := s.Write(f, 1, func(done, total int64) { require.LessOrEqual(t, done, total) })
	require.NoError(t, err)
	r, err := snapshot.Open(f, "snap")
	require.NoError(t, err)
	l := &loaded{entries: map[string]string{}}
	require.NoError(t, r.Load(l, snapshot.LoadOptions{}))
	return info, l
}

func TestSnapshot(t *testing.T) {
	s, err := read(t, "\xfe\x00\xfb\x04\x02"+
		"\x00\x01a\x01x"+
		"\xfc\xe8\x03\x00\x00\x00\x00\x00\x00\x00\x04gone\x01x"+ // until now
		"\xfc\xe9\x03\x00\x00\x00\x00\x00\x00\x00\x04soon\x01x"+
		"\xfe\x15\x00\x01a\x01y")
	require.NoError(t, err)
	require.Equal(t, fromrdb.Report{Databases: 22, Expired: 1}, s.Report)
	info, l := write(t, s)
	require.EqualValues(t, 3, info.Keys)
	require.Equal(t, map[string]string{"0 a": `"x" until 0`, "0 soon": `"x" until 1001`, "21 a": `"y" until 0`}, l.entries)
}

func TestDeadlineZeroHasPassed(t *testing.T) {
	s, err := read(t, "\xfc\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01a\x01x\xfd\x00\x00\x00\x00\x00\x01b\x01x")
	require.NoError(t, err)
	require.EqualValues(t, 2, s.Expired)
}

func TestEmptyFile(t *testing.T) {
	s, err := read(t, "")
	require.NoError(t, err)
	info, _ := write(t, s)
	require.Zero(t, info.Keys)
}

// A collection that is read in parts has all of its elements, also if its key has expired.
func TestLargeCollections(t *testing.T) {
	const members = 40_000
	var set strings.Builder
	for i := range members {
		fmt.Fprintf(&set, "\x0amember%04x", i)
	}
	large := func(key string) string { return "\x02" + key + "\x80\x00\x00\x9c\x40" + set.String() }
	s, err := read(t, large("\x01a")+"\xfc\x01\x00\x00\x00\x00\x00\x00\x00"+large("\x01b")+large("\x01c"))
	require.NoError(t, err)
	require.EqualValues(t, 1, s.Expired)
	info, l := write(t, s)
	require.EqualValues(t, 2, info.Keys)
	require.Equal(t, 2*members, l.members)
}

func TestLeftOut(t *testing.T) {
	const module = "\x81\x00\x00\x00\x00\x00\x00\x00\x01\x00" // its name is AAAAAAAAA
	s, err := read(t, "\xf5\x0f#!lua name=mine\x07\x01m"+module+"\x07\x01n"+module+"\x00\x01a\x01x")
	require.NoError(t, err)
	require.Len(t, s.LeftOut, 2)
	require.Equal(t, `value of the module AAAAAAAAA (key "m" in database 0) and 1 more`, s.LeftOut[0].String())
	require.Equal(t, `function library that begins with "#!lua name=mine" (ERR Invalid library metadata)`, s.LeftOut[1].String())
	info, _ := write(t, s)
	require.EqualValues(t, 1, info.Keys)
}

// Read does not find this damage, so Write must.
func TestDamageLeavesNoSnapshot(t *testing.T) {
	const noSum = "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for content, want := range map[string]string{
		"\x00\x01a\x01x\xfe\x01\x00\x01a\x01y\xfe\x00\x00\x01a\x01z" + noSum: `dump.rdb: the file is damaged: key "a" appears twice`,
		"\x10\x01h\x03bad" + manyKeys(nil) + noSum:                           "dump.rdb: offset 9: the file is damaged",
		"\x00\x01a\x01x\xff12345678":                                         "dump.rdb: offset 15: the file does not match its checksum",
	} {
		s, err := fromrdb.Read("dump.rdb", []byte("REDIS0011"+content), nowMilli, func(int64, int64) {})
		require.NoError(t, err)
		f, err := vfstest.NewMem().Create("snap")
		require.NoError(t, err)
		_, err = s.Write(f, 1, func(int64, int64) {})
		require.ErrorContains(t, err, want)
		_, err = snapshot.Open(f, "snap")
		require.Error(t, err)
	}
}

// manyKeys returns 4 MB of keys with different values, and notes them in want unless it is nil.
func manyKeys(want map[string]string) string {
	var content strings.Builder
	for i := range 4000 {
		key := fmt.Sprintf("%04d", i)
		value := strings.Repeat(key, 250)
		content.WriteString("\x00\x04" + key + "\x43\xe8" + value)
		if want != nil {
			want["0 "+key] = fmt.Sprintf("%q until 0", value)
		}
	}
	return content.String()
}

// With few processors, the memory of each batch is used several times. No key may get the value of another one.
func TestMoreBucketsThanBatches(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	want := map[string]string{}
	s, err := read(t, manyKeys(want))
	require.NoError(t, err)
	_, l := write(t, s)
	require.True(t, maps.Equal(want, l.entries))
}

// failsOnce is a file whose first sync fails. Linux reports a lost write only once.
type failsOnce struct {
	vfs.File
	err error
}

func (f *failsOnce) Sync() (err error) {
	err, f.err = f.err, nil
	return err
}

func TestFailedSyncIsReported(t *testing.T) {
	s, err := read(t, manyKeys(nil))
	require.NoError(t, err)
	f, err := vfstest.NewMem().Create("snap")
	require.NoError(t, err)
	_, err = s.Write(&failsOnce{f, syscall.EIO}, 1, func(int64, int64) {})
	require.ErrorIs(t, err, syscall.EIO)
}

func TestFileIsCutWhileItIsRead(t *testing.T) {
	if os.Getenv("QEMU_CPU") != "" { // tools/on-arm64.sh sets it
		t.Skip("qemu reports SIGBUS with the address 0, so Go takes the fault for a nil pointer")
	}
	name := filepath.Join(t.TempDir(), "dump.rdb")
	require.NoError(t, os.WriteFile(name, []byte("REDIS0011"+manyKeys(nil)+"\xff12345678"), 0o600))
	content, unmap, err := vfs.Map(name)
	require.NoError(t, err)
	defer unmap()
	s, err := fromrdb.Read(name, content, nowMilli, func(int64, int64) {})
	require.NoError(t, err)
	require.NoError(t, os.Truncate(name, 0))
	f, err := vfstest.NewMem().Create("snap")
	require.NoError(t, err)
	_, err = s.Write(f, 1, func(int64, int64) {})
	require.ErrorIs(t, err, vfs.ErrMapped)
}

// Many keys of all sizes with one hash tag, and large values under the same key in several databases.
func TestKeysThatAreCloseTogether(t *testing.T) {
	var content []byte
	want := map[string]string{}
	add := func(db int, key string, size int) {
		value := strings.Repeat(key[len(key)-1:], size)
		content = append(append(content, 0xfe, byte(db), 0, byte(len(key))), key...)
		content = append(binary.BigEndian.AppendUint32(append(content, 0x80), uint32(size)), value...)
		want[fmt.Sprintf("%d %s", db, key)] = fmt.Sprintf("%q until 0", value)
	}
	for i := range 2000 {
		add(0, fmt.Sprint("{tag}", i), i)
	}
	for db := range 3 {
		add(db, "large", 70_000)
	}
	s, err := read(t, string(content))
	require.NoError(t, err)
	_, l := write(t, s)
	require.Equal(t, want, l.entries)
}

func TestRefused(t *testing.T) {
	for content, want := range map[string]string{
		"\xfe\x44\x00\x00\x01a\x01x": "dump.rdb: it has keys in database 1024, but",
		"\x00\x01a\x05x":             "dump.rdb: offset 9: the file is damaged",
	} {
		_, err := read(t, content)
		require.ErrorContains(t, err, want)
	}
}

// nowhere is a file that forgets what is written.
type nowhere struct{ vfs.File }

func (nowhere) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (nowhere) Sync() error                            { return nil }

// allocatedBytes returns how much memory the conversion of so many keys allocates. format makes a name of 11 bytes.
func allocatedBytes(t *testing.T, processors, keys int, format string) uint64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
	var content []byte
	for i := range keys {
		content = fmt.Appendf(content, "\x00\x0b"+format+"\x20%032d", i, i)
	}
	s, err := read(t, string(content))
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	info, err := s.Write(nowhere{}, 1, func(int64, int64) {})
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.EqualValues(t, keys, info.Keys)
	return after.TotalAlloc - before.TotalAlloc
}

// Keys with one hash tag are all in one slot. Their values are still converted a part at a time.
func TestOneHashTagTakesNoMoreMemory(t *testing.T) {
	require.Less(t, allocatedBytes(t, 1, 200_000, "{tag}%06d"), 2*allocatedBytes(t, 1, 200_000, "(tag)%06d"))
}

func TestManyProcessorsTakeNoMoreMemory(t *testing.T) {
	require.Less(t, allocatedBytes(t, 64, 200_000, "(tag)%06d"), allocatedBytes(t, 8, 200_000, "(tag)%06d")/2*3)
}
