package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// content is the content of a snapshot.
type content struct {
	header    Header
	pieces    []piece
	taken     []record // collections that no piece has, without their times. They come after the first piece
	libraries []op.Op
	slots     *op.Op
	records   []record
	lastT     int64
	fence     int64

	blockBytes int // 0 is as usual
}

type piece struct {
	Piece
	entries  []op.Op
	elements []op.Op // after the piece
}

type record struct {
	lsn    journal.LSN
	tMilli int64
	op     op.Op
}

func put(db int, key, value string, deadlineMilli int64) op.Op {
	return op.Op{Code: op.Put, DB: db, Key: []byte(key), Value: []byte(value), DeadlineMilli: deadlineMilli}
}

// writeTo writes c to f like the engine.
func writeTo(t testing.TB, f vfs.File, c *content) Info {
	t.Helper()
	w := NewWriter(f, c.header)
	if c.blockBytes != 0 {
		w.blockBytes = c.blockBytes
	}
	for i := range c.pieces {
		for j := range c.pieces[i].entries {
			w.Entry(&c.pieces[i].entries[j])
		}
		require.NoError(t, w.EndPiece(c.pieces[i].Piece))
		for j := range c.pieces[i].elements {
			require.NoError(t, w.Elements(&c.pieces[i].elements[j]))
		}
		if i == 0 {
			for j := range c.taken {
				require.NoError(t, w.Taken(c.taken[j].lsn, &c.taken[j].op))
			}
		}
	}
	for i := range c.libraries {
		require.NoError(t, w.Library(&c.libraries[i]))
	}
	if c.slots != nil {
		require.NoError(t, w.Slots(c.slots))
	}
	var buf []byte
	for i := range c.records {
		r := &c.records[i]
		buf = op.Append(buf[:0], &r.op)
		require.NoError(t, w.Record(r.lsn, r.tMilli, buf))
	}
	info, err := w.Finish(c.lastT, c.fence)
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	require.Equal(t, size, info.SizeBytes)
	return info
}

// collector is a Sink that keeps copies. It sorts the entries by key, because workers
// deliver them at the same time.
type collector struct {
	mu        sync.Mutex
	entries   map[string]op.Op // by database and key
	added     map[string][]op.Op
	taken     []record
	pieces    []Piece
	records   []record
	libraries []op.Op
	slots     *op.Op
	fail      func(what string) error
}

func (c *collector) failing(what string) error {
	if c.fail == nil {
		return nil
	}
	return c.fail(what)
}

func (c *collector) Entries(ops []op.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[string]op.Op{}
	}
	for i := range ops {
		o := owned(&ops[i])
		name := fmt.Sprintf("%d %s", o.DB, o.Key)
		if _, twice := c.entries[name]; twice {
			return fmt.Errorf("%s came twice", name)
		}
		c.entries[name] = o
	}
	return c.failing("entries")
}

func (c *collector) Elements(o *op.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.added == nil {
		c.added = map[string][]op.Op{}
	}
	name := fmt.Sprintf("%d %s", o.DB, o.Key)
	if _, there := c.entries[name]; !there {
		return fmt.Errorf("elements of %s came before its entry", name)
	}
	c.added[name] = append(c.added[name], owned(o))
	return c.failing("elements")
}

func (c *collector) Taken(lsn journal.LSN, o *op.Op) error {
	c.taken = append(c.taken, record{lsn: lsn, op: owned(o)})
	return c.failing("taken")
}

func (c *collector) Library(o *op.Op) error {
	c.libraries = append(c.libraries, owned(o))
	return c.failing("library")
}

func (c *collector) Slots(o *op.Op) error {
	c.slots = new(owned(o))
	return c.failing("slots")
}

func (c *collector) Pieces(p []Piece) error {
	c.pieces = append(c.pieces, p...)
	return c.failing("pieces")
}

func (c *collector) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	c.records = append(c.records, record{lsn, tMilli, owned(o)})
	return c.failing("record")
}

func owned(o *op.Op) op.Op {
	p := *o
	p.Key, p.Value = []byte(string(o.Key)), []byte(string(o.Value))
	return p
}

// requireHolds checks that got is the content of c.
func requireHolds(t testing.TB, c *content, got *collector) {
	t.Helper()
	entries := 0
	added := map[string][]op.Op{}
	var pieces []Piece
	for i := range c.pieces {
		pieces = append(pieces, c.pieces[i].Piece)
		for j := range c.pieces[i].entries {
			want := owned(&c.pieces[i].entries[j])
			require.Equal(t, want, got.entries[fmt.Sprintf("%d %s", want.DB, want.Key)], "%s", want.Key)
			entries++
		}
		for j := range c.pieces[i].elements {
			o := owned(&c.pieces[i].elements[j])
			name := fmt.Sprintf("%d %s", o.DB, o.Key)
			added[name] = append(added[name], o)
		}
	}
	require.Len(t, got.entries, entries)
	require.Len(t, got.added, len(added))
	for name := range added {
		require.Equal(t, added[name], got.added[name], "%s", name)
	}
	require.Len(t, got.taken, len(c.taken))
	for i := range c.taken {
		require.Equal(t, record{lsn: c.taken[i].lsn, op: owned(&c.taken[i].op)}, got.taken[i])
	}
	require.Equal(t, pieces, got.pieces)
	require.Equal(t, c.libraries, got.libraries)
	if require.Equal(t, c.slots != nil, got.slots != nil); c.slots != nil {
		require.Equal(t, owned(c.slots), *got.slots)
	}
	require.Len(t, got.records, len(c.records))
	for i := range c.records {
		want := c.records[i]
		want.op = owned(&want.op)
		require.Equal(t, want, got.records[i])
	}
}

// loadFrom opens and loads f.
func loadFrom(f vfs.File, o LoadOptions) (*collector, Info, error) {
	var got collector
	r, err := Open(f, "snap")
	if err != nil {
		return &got, Info{}, err
	}
	return &got, r.Info(), r.Load(&got, o)
}

// bytesFile is a file in memory.
type bytesFile struct {
	b            []byte
	unsynced     int
	mostUnsynced int
}

func (f *bytesFile) ReadAt(p []byte, at int64) (int, error) {
	return bytes.NewReader(f.b).ReadAt(p, at)
}

func (f *bytesFile) WriteAt(p []byte, at int64) (int, error) {
	if at != int64(len(f.b)) {
		return 0, errors.New("a snapshot is written in one pass")
	}
	f.b = append(f.b, p...)
	f.unsynced += len(p)
	f.mostUnsynced = max(f.mostUnsynced, f.unsynced)
	return len(p), nil
}

func (f *bytesFile) Size() (int64, error) { return int64(len(f.b)), nil }
func (f *bytesFile) Truncate(int64) error { return errors.ErrUnsupported }
func (f *bytesFile) Close() error         { return nil }
func (f *bytesFile) Sync() error {
	f.unsynced = 0
	return nil
}

// bytesOf returns the file with the content c.
func bytesOf(t testing.TB, c *content) []byte {
	t.Helper()
	var f bytesFile
	writeTo(t, &f, c)
	return f.b
}

// small returns a small snapshot with every kind of content: databases, raw values,
// deadlines, an empty key, an empty piece, a repeated LSN, and records of each kind, two
// of them after the last piece.
func small() *content {
	raw := put(0, "raw", "appended", 0)
	raw.Raw = true
	return &content{
		header: Header{
			ID: 3, LogID: 0x1122334455667788, Databases: 16, CreatedMilli: 1_700_000_000_000,
			HashSecrets: [4]uint64{1 << 63, 2, 0xA5A5A5A5A5A5A5A5, 4},
		},
		pieces: []piece{
			{Piece{End: 5 << 32, LSN: 40}, []op.Op{put(0, "a", "1", 0), put(15, "a", "other", 1_800_000_000_000)}, nil},
			{Piece{End: 5<<32 + 77, LSN: 42}, []op.Op{raw, put(2, "", "", 1)}, nil},
			{Piece{End: 16000 << 32, LSN: 42}, nil, nil},
			{Piece{End: PlaceEnd, LSN: 47}, []op.Op{
				put(0, "long", strings.Repeat("x", 99), 0), put(0, "longer", strings.Repeat("y", 130), 0),
			}, nil},
		},
		records: []record{
			{41, 1_700_000_000_001, op.Op{Code: op.Delete, Key: []byte("a")}},
			{42, 1_700_000_000_001, op.Op{Code: op.IdempotencyPut, Key: []byte("i"), Value: []byte("idem"), DeadlineMilli: 7}},
			{43, 1_700_000_000_900, op.Op{Code: op.SwapDB, DB: 0, DB2: 15}},
			{44, 1_700_000_000_900, op.Op{Code: op.FlushAll}},
			{45, 1_700_000_000_901, op.Op{Code: op.SetDeadline, Key: []byte("long"), DeadlineMilli: 1_900_000_000_000}},
			{46, 1_700_000_000_902, op.Op{Code: op.FlushDB, DB: 3}},
			{47, 1_700_000_000_903, op.Op{Code: op.Splice, Key: []byte("s"), Value: []byte("piece"), Offset: 1000}},
			{48, 1_700_000_000_903, put(0, "put", "again", 1_800_000_000_000)},
			{49, 1_700_000_001_000, op.Op{Code: op.Tick}},
		},
		lastT: 1_700_000_002_000,
	}
}

// fenced returns a snapshot of a store with DEDUP claims.
func fenced() *content {
	return &content{
		header: Header{ID: 4, LogID: 5, Databases: 1, CreatedMilli: 1_800_000_000_000},
		pieces: []piece{{Piece{End: 7, LSN: 2}, nil, nil}, {Piece{End: PlaceEnd, LSN: 3}, []op.Op{put(0, "m", "record", 1_800_000_009_000)}, nil}},
		records: []record{
			{3, 1_800_000_000_001, op.Op{Code: op.DedupPut, Key: []byte("m"), Value: []byte("record"), DeadlineMilli: 1_800_000_009_000, Fence: 299}},
		},
		lastT: 1_800_000_000_002,
		fence: 300,
	}
}

// withLibraries returns a snapshot with libraries of functions.
func withLibraries() *content {
	c := fenced()
	c.libraries = []op.Op{
		{Code: op.Library, Key: []byte("a"), Value: []byte("text"), Count: 1},
		{Code: op.Library, Key: []byte("b"), Value: []byte("another text"), Count: 200},
	}
	return c
}

// withSlots returns a snapshot of a group that gives slots away while it is written.
func withSlots() *content {
	const text = `{"version":1,"cluster":"000000000000000a","self":"000000000000000a","consensus":"0000000000000001","groups":[` +
		`{"id":"000000000000000a","life":0,"term":2,"edition":1,"leader":"0000000000000001","nodes":[{"id":"0000000000000001","host":"a","port":6379,"bus":"a:16379"}]},` +
		`{"id":"000000000000000b","life":0,"term":3,"edition":1,"leader":"0000000000000002","nodes":[{"id":"0000000000000002","host":"b","port":6379,"bus":"b:16379"}]}],` +
		`"runs":[%s]}`
	c := withLibraries()
	c.slots = &op.Op{Code: op.Slots, Value: fmt.Appendf(nil, text, `{"first":0,"last":16383,"owner":"000000000000000a","epoch":1,"held":true}`)}
	c.records = append(c.records, record{4, 1_800_000_000_002, op.Op{Code: op.Slots, Fence: 300,
		Key: []byte("gave slots 0-1023 to group 000000000000000b"), Value: fmt.Appendf(nil, text,
			`{"first":0,"last":1023,"owner":"000000000000000b","epoch":2},{"first":1024,"last":16383,"owner":"000000000000000a","epoch":1,"held":true}`)}})
	return c
}

// collected returns a snapshot with large collections, in blocks of a few elements. One key's
// elements are in several blocks, and some blocks have elements of several keys.
func collected() *content {
	add := func(db int, typ uint8, key string, from, to int) (ops []op.Op) {
		for i := from; i < to; i += 2 {
			var e op.Elements
			for j := i; j < min(i+2, to); j++ {
				if typ == 4 {
					e.Field(fmt.Append(nil, "field", j), fmt.Append(nil, "value", j), 0)
				} else {
					e.Member(fmt.Append(nil, "member", j))
				}
			}
			ops = append(ops, op.Op{Code: op.Add, DB: db, Type: typ, Key: []byte(key), Value: e.Bytes})
		}
		return ops
	}
	first := func(db int, typ uint8, key string) op.Op {
		o := add(db, typ, key, 0, 1)[0]
		o.Code = op.Put
		return o
	}
	return &content{
		header: Header{ID: 5, LogID: 6, Databases: 3, CreatedMilli: 1_800_000_000_000},
		pieces: []piece{
			{Piece{End: 7, LSN: 2}, []op.Op{put(0, "before", "v", 0)}, nil},
			{Piece{End: 8, LSN: 2}, []op.Op{first(0, 2, "s"), first(2, 4, "h")},
				slices.Concat(add(0, 2, "s", 1, 15), add(2, 4, "h", 1, 4))},
			{Piece{End: 9, LSN: 3}, []op.Op{first(1, 2, "s")}, add(1, 2, "s", 1, 3)},
			{Piece{End: PlaceEnd, LSN: 3}, []op.Op{put(1, "after", "v", 0), first(1, 4, "last")}, add(1, 4, "last", 1, 10)},
		},
		records: []record{
			{3, 1_800_000_000_001, op.Op{Code: op.Remove, Type: 2, Key: []byte("s"), Value: []byte("\x07member3")}},
		},
		lastT:      1_800_000_000_002,
		blockBytes: 70,
	}
}

// takenAway returns a snapshot with two collections that no piece has. The first one is in several
// blocks.
func takenAway() *content {
	c := collected()
	member := func(code op.Code, key string, n int) op.Op {
		return op.Op{Code: code, Type: 2, Key: []byte(key), Value: fmt.Appendf(nil, "\x08member%02d", n)}
	}
	c.taken = []record{{lsn: 3, op: member(op.Put, "before", 0)}}
	for i := range 12 {
		c.taken = append(c.taken, record{lsn: 3, op: member(op.Add, "before", i+1)})
	}
	whole := member(op.Put, "whole", 0)
	whole.DeadlineMilli = 1_800_000_009_000
	c.taken = append(c.taken, record{lsn: 4, op: whole})
	c.records = []record{
		{3, 1_800_000_000_001, op.Op{Code: op.Take, Key: []byte("later"), Value: []byte("before")}},
		{4, 1_800_000_000_001, op.Op{Code: op.Take, Raw: true, DB: 1, Key: []byte("last"), Value: []byte("whole")}},
	}
	return c
}
