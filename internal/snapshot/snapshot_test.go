package snapshot

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	c := small()
	var f bytesFile
	info := writeTo(t, &f, c)
	require.Equal(t, Info{
		Header: c.header, FirstLSN: 40, LastLSN: 49, LastT: 1_700_000_002_000,
		Pieces: 4, Keys: 6, Records: 9, Blocks: 2, SizeBytes: info.SizeBytes,
	}, info)
	for workers := range 4 {
		got, again, err := loadFrom(&f, LoadOptions{Workers: workers})
		require.NoError(t, err)
		require.Equal(t, info, again)
		requireHolds(t, c, got)
	}
}

// With any number of workers, elements come after all entries, and those of a key in order.
func TestElementsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	c := collected()
	f := bytesFile{b: bytesOf(t, c)}
	for workers := range 40 {
		got, info, err := loadFrom(&f, LoadOptions{Workers: workers})
		require.NoError(t, err)
		requireHolds(t, c, got)
		require.EqualValues(t, 6, info.Keys, "elements are not counted as keys")
		require.Greater(t, info.ElementBlocks, 4)
	}
	r, err := Open(&f, "snap")
	require.NoError(t, err)
	ranges := split(r.blocks[r.pieces:r.pieces+r.elements], 40)
	require.Greater(t, len(ranges), 1)
	for i := range ranges[1:] {
		last := ranges[i][len(ranges[i])-1]
		require.NotEqual(t, last.base, ranges[i+1][0].begin, "two workers load one key")
	}
}

// A large collection needs no more memory than a block of elements.
func TestElementsAreWrittenOnTheWay(t *testing.T) {
	t.Parallel()
	w := NewWriter(&nullFile{}, Header{})
	o := op.Op{Code: op.Put, Type: 2, Key: []byte("k"), Value: []byte("\x01m")}
	w.Entry(&o)
	require.NoError(t, w.EndPiece(Piece{End: 1}))
	var e op.Elements
	e.Member(make([]byte, 30_000))
	o.Code, o.Value = op.Add, e.Bytes
	for range 1000 {
		require.NoError(t, w.Elements(&o))
	}
	require.Greater(t, w.at, int64(28<<20))
	require.LessOrEqual(t, cap(w.elements.buf), 2*blockBytes)
}

// An empty store can have a snapshot too.
func TestRoundTripOfNothing(t *testing.T) {
	t.Parallel()
	c := &content{pieces: []piece{{Piece{End: PlaceEnd}, nil, nil}}}
	var f bytesFile
	info := writeTo(t, &f, c)
	require.Equal(t, Info{Pieces: 1, Blocks: 1, SizeBytes: info.SizeBytes}, info)
	got, _, err := loadFrom(&f, LoadOptions{})
	require.NoError(t, err)
	requireHolds(t, c, got)
}

// Lengths just before and after their encoding gets one byte longer, with and without
// optional fields.
func TestEntryLengths(t *testing.T) {
	t.Parallel()
	for _, edge := range []int{0, 1 << 7, 1 << 14, 1 << 21} {
		p := piece{End: PlaceEnd}
		for size := max(edge-40, 0); size < edge+4; size++ {
			if edge == 1<<21 && size%25 != 0 {
				continue
			}
			value := strings.Repeat("v", size)
			p.entries = append(p.entries, put(0, fmt.Sprint("a", size), value, 0), put(1<<20, fmt.Sprint("b", size), value, -1))
		}
		c := &content{pieces: []piece{p}}
		f := bytesFile{b: nil}
		writeTo(t, &f, c)
		got, _, err := loadFrom(&f, LoadOptions{})
		require.NoError(t, err)
		requireHolds(t, c, got)
	}
}

// large returns a snapshot with many blocks of each kind, one of them very large.
func large() *content { return sized(10_000, 60, 60_000, 500) }

// sized returns a snapshot with about 3000 entries of valueBytes, one of hugeBytes, and
// 74 records.
func sized(blockBytes, valueBytes, hugeBytes, recordBytes int) *content {
	c := &content{header: Header{ID: 1, LogID: 9, Databases: 1}, blockBytes: blockBytes}
	const pieces = 150
	for i := range pieces {
		p := piece{End: uint64(i+1) << 32, LSN: 100 + journal.LSN(i/2)}
		for j := range 20 {
			p.entries = append(p.entries, put(0, fmt.Sprintf("key:%04d:%02d", i, j), strings.Repeat("v", valueBytes), 0))
		}
		if i == 77 {
			p.entries = append(p.entries, put(0, "huge", strings.Repeat("H", hugeBytes), 0))
		}
		c.pieces = append(c.pieces, p)
	}
	c.pieces[pieces-1].End = PlaceEnd
	for lsn := journal.LSN(101); lsn <= c.pieces[pieces-1].LSN; lsn++ {
		c.records = append(c.records, record{lsn, int64(lsn) * 10, put(0, "w", strings.Repeat("r", recordBytes), 0)})
	}
	return c
}

// The block sizes of a real server: about 1 MiB, with syncs in between.
func TestUsualSizes(t *testing.T) {
	t.Parallel()
	c := sized(0, 3000, 6<<20, 50_000)
	var f bytesFile
	info := writeTo(t, &f, c)
	require.Equal(t, 13, info.Blocks)
	require.Less(t, f.mostUnsynced, syncBytes+8<<20, "the file is synced on the way")
	got, _, err := loadFrom(&f, LoadOptions{Workers: 2})
	require.NoError(t, err)
	requireHolds(t, c, got)
}

func TestManyBlocksAndWorkers(t *testing.T) {
	t.Parallel()
	c := large()
	var f bytesFile
	info := writeTo(t, &f, c)
	require.Greater(t, info.Blocks, 20)
	for _, workers := range []int{1, 2, 3, 8, 1000} {
		var last, calls int64
		got, _, err := loadFrom(&f, LoadOptions{Workers: workers, Progress: func(done, total int64) {
			require.Greater(t, done, last)
			require.Equal(t, info.SizeBytes, total)
			last, calls = done, calls+1
		}})
		require.NoError(t, err)
		requireHolds(t, c, got)
		require.Equal(t, info.SizeBytes, last, "all of the file is accounted for")
		require.EqualValues(t, info.Blocks, calls)
	}
}

// Each worker gets a contiguous range, and together they get every block once.
func TestSplit(t *testing.T) {
	t.Parallel()
	f := bytesFile{b: bytesOf(t, large())}
	r, err := Open(&f, "snap")
	require.NoError(t, err)
	for n := 1; n < 2*r.pieces; n++ {
		var all []block
		stretches := split(r.blocks[:r.pieces], n)
		require.LessOrEqual(t, len(stretches), n)
		for _, s := range stretches {
			require.NotEmpty(t, s)
			all = append(all, s...)
		}
		require.Equal(t, r.blocks[:r.pieces], all)
	}
	require.Len(t, split(r.blocks[:r.pieces], 2), 2)
}

// All taken collections together may be far larger than the store ever was.
func TestTakenCollectionsComeWithTheirRecords(t *testing.T) {
	t.Parallel()
	var calls []string
	got := collector{fail: func(what string) error { calls = append(calls, what); return nil }}
	r, err := Open(&bytesFile{b: bytesOf(t, takenAway())}, "snap")
	require.NoError(t, err)
	require.NoError(t, r.Load(&got, LoadOptions{}))
	require.Equal(t, []string{"entries", "elements", "pieces", "taken", "record", "taken", "record"}, slices.Compact(calls))
}

func TestSinkErrorsEndTheLoad(t *testing.T) {
	t.Parallel()
	f := bytesFile{b: bytesOf(t, collected())}
	broken := errors.New("broken")
	for _, workers := range []int{1, 3} {
		for _, where := range []string{"entries", "elements", "pieces", "record"} {
			got := collector{fail: func(what string) error {
				if what == where {
					return broken
				}
				return nil
			}}
			r, err := Open(&f, "snap")
			require.NoError(t, err)
			require.Equal(t, broken, r.Load(&got, LoadOptions{Workers: workers}), where)
			if where == "entries" || where == "elements" {
				require.Nil(t, got.pieces)
			} else {
				require.NotNil(t, got.pieces)
			}
			require.LessOrEqual(t, len(got.records), 1)
		}
	}
}

// When one worker fails, the others deliver no further block.
func TestWorkersGiveUpTogether(t *testing.T) {
	t.Parallel()
	f := bytesFile{b: bytesOf(t, large())}
	r, err := Open(&f, "snap")
	require.NoError(t, err)
	var got collector
	w := worker{load: &load{r: r, sink: &got}}
	w.run(r.blocks[:2], (*worker).entriesOf)
	require.NoError(t, w.err)
	met := len(got.entries)
	require.NotZero(t, met)
	w.giveUp()
	w.run(r.blocks[2:r.pieces], (*worker).entriesOf)
	require.ErrorIs(t, w.err, errOtherFailed)
	require.Len(t, got.entries, met)
}

func TestStopped(t *testing.T) {
	t.Parallel()
	f := bytesFile{b: bytesOf(t, large())}
	r, err := Open(&f, "snap")
	require.NoError(t, err)
	for _, workers := range []int{1, 3} {
		for after := range r.Info().Blocks + 1 {
			asked := 0
			err := r.Load(nullSink{}, LoadOptions{Workers: workers, Stopped: func() bool {
				asked++
				return asked > after
			}})
			if after < r.Info().Blocks {
				require.ErrorIs(t, err, ErrStopped)
			} else {
				require.NoError(t, err)
			}
		}
	}
}

type nullSink struct{}

func (nullSink) Entries([]op.Op) error                   { return nil }
func (nullSink) Elements(*op.Op) error                   { return nil }
func (nullSink) Library(*op.Op) error                    { return nil }
func (nullSink) Slots(*op.Op) error                      { return nil }
func (nullSink) Taken(journal.LSN, *op.Op) error         { return nil }
func (nullSink) Pieces([]Piece) error                    { return nil }
func (nullSink) Record(journal.LSN, int64, *op.Op) error { return nil }

// The memory for a load does not grow with the file. Blocks of usual size share one
// buffer, and only a very large block needs its own.
func TestLoadMemory(t *testing.T) {
	f := bytesFile{b: bytesOf(t, sized(0, 3000, 6<<20, 50_000))}
	r, err := Open(&f, "snap")
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, r.Load(nullSink{}, LoadOptions{}))
	runtime.ReadMemStats(&after)
	const huge, usual = 8 << 20, 2 * blockBytes
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(huge+4*usual))
}

func TestEntryAllocatesNothing(t *testing.T) {
	w := NewWriter(&bytesFile{b: make([]byte, 0, 64<<20)}, Header{})
	o := put(3, "key:000001234", strings.Repeat("v", 107), 1_800_000_000_000)
	end := uint64(0)
	fill := func() {
		for range 400 {
			w.Entry(&o)
		}
		end++
		require.NoError(t, w.EndPiece(Piece{End: end}))
	}
	for range 100 {
		fill()
	}
	require.Zero(t, testing.AllocsPerRun(100, func() {
		for range 400 {
			w.Entry(&o)
		}
		end++
		_ = w.EndPiece(Piece{End: end}) // a failed one would end the writer, which fill sees
	}))
	fill()
}

// Memory for the next piece is allocated before its entries come.
func TestEntriesHaveRoom(t *testing.T) {
	t.Parallel()
	w := NewWriter(&bytesFile{}, Header{})
	for i := range 100 {
		before := cap(w.buf)
		for range 60 {
			o := put(0, "k", strings.Repeat("v", 1000), 0)
			w.Entry(&o)
		}
		require.Equal(t, before, cap(w.buf), "no growth under the lock")
		require.NoError(t, w.EndPiece(Piece{End: uint64(i) + 1}))
	}
	o := put(0, "k", strings.Repeat("v", 20<<20), 0)
	w.Entry(&o)
	require.NoError(t, w.EndPiece(Piece{End: 200}))
	require.LessOrEqual(t, cap(w.buf), keepBytes, "a huge value's buffer is given back")
}
