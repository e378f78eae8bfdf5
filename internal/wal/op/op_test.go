package op

import (
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fixtures are the bytes of the format. Every log must stay readable, so lines may be
// added here, but none may change.
var fixtures = []struct {
	name string
	op   Op
	hex  string
}{
	{"put", Op{Code: Put, Key: []byte("k"), Value: []byte("v")},
		"01 00 00 00 01 6b 01 76"},
	{"put empty key and value", Op{Code: Put, DB: 15, Key: []byte{}, Value: []byte{}},
		"01 0f 00 00 00 00"},
	{"put with deadline", Op{Code: Put, DB: 3, Key: []byte("key"), Value: []byte("value"), DeadlineMilli: 1893456000000},
		"01 03 00 80 e8 96 d6 8d 37 03 6b 65 79 05 76 61 6c 75 65"},
	{"put raw", Op{Code: Put, DB: 200, Raw: true, Key: []byte("k"), Value: []byte("v")},
		"01 c8 01 08 00 01 6b 01 76"},
	{"put type 6 raw", Op{Code: Put, Type: 6, Raw: true, Key: []byte("k"), Value: []byte("v")},
		"01 00 0e 00 01 6b 01 76"},
	{"put before 1970", Op{Code: Put, Key: []byte("k"), Value: []byte("v"), DeadlineMilli: -1},
		"01 00 00 ff ff ff ff ff ff ff ff ff 01 01 6b 01 76"},
	{"delete", Op{Code: Delete, DB: 1, Key: []byte("gone")},
		"02 01 04 67 6f 6e 65"},
	{"set deadline", Op{Code: SetDeadline, Key: []byte("k"), DeadlineMilli: 253402300799999},
		"03 00 ff b7 ff 90 fd ce 39 01 6b"},
	{"remove deadline", Op{Code: SetDeadline, Key: []byte("k")},
		"03 00 00 01 6b"},
	{"splice", Op{Code: Splice, DB: 2, Key: []byte("k"), Value: []byte("abc"), Offset: 300},
		"04 02 ac 02 01 6b 03 61 62 63"},
	{"flush one", Op{Code: FlushDB, DB: 9}, "05 09"},
	{"flush all", Op{Code: FlushAll}, "06"},
	{"swap", Op{Code: SwapDB, DB: 1, DB2: 128}, "07 01 80 01"},
	{"tick", Op{Code: Tick}, "08"},
	{"put hash", Op{Code: Put, Type: 4, Key: []byte("h"), Value: []byte("\x01f\x01v\x00")},
		"01 00 04 00 01 68 05 01 66 01 76 00"},
	{"add to a hash", Op{Code: Add, DB: 1, Type: 4, Key: []byte("h"), Value: []byte("\x01f\x01v\x00")},
		"09 01 04 01 68 05 01 66 01 76 00"},
	{"remove from a set", Op{Code: Remove, Type: 2, Key: []byte("s"), Value: []byte("\x01m")},
		"0a 00 02 01 73 02 01 6d"},
	{"push at the head", Op{Code: Add, Type: 1, Raw: true, Key: []byte("l"), Value: []byte("\x01v")},
		"09 00 09 01 6c 02 01 76"},
	{"cut", Op{Code: Cut, DB: 3, Type: 3, Key: []byte("z"), Offset: 300, Count: 2},
		"0b 03 03 01 7a ac 02 02"},
	{"place", Op{Code: Place, Type: 1, Raw: true, Key: []byte("l"), Offset: 1, Value: []byte("\x01v")},
		"0c 00 09 01 6c 01 02 01 76"},
	{"add an entry to a stream", Op{Code: Add, Type: 5, Key: []byte("x"), Value: []byte("\x00\x05\x00\x01\x01f\x01v")},
		"09 00 05 01 78 08 00 05 00 01 01 66 01 76"},
	{"acknowledge an entry", Op{Code: Remove, Type: 5, Key: []byte("x"), Value: []byte("\x04\x01g\x05\x00")},
		"0a 00 05 01 78 05 04 01 67 05 00"},
	{"put hash with a field that expires", Op{Code: Put, Type: 4, Key: []byte("h"), Value: []byte("\x01f\x01v\x80\xe8\x96\xd6\x8d\x37")},
		"01 00 04 00 01 68 0a 01 66 01 76 80 e8 96 d6 8d 37"},
	{"deadline of fields", Op{Code: FieldDeadline, DB: 1, Type: 4, Key: []byte("h"), DeadlineMilli: 1893456000000, Value: []byte("\x01f\x01g")},
		"0d 01 80 e8 96 d6 8d 37 01 68 04 01 66 01 67"},
	{"remove the deadline of a field", Op{Code: FieldDeadline, Type: 4, Key: []byte("h"), Value: []byte("\x01f")},
		"0d 00 00 01 68 02 01 66"},
	{"library", Op{Code: Library, Count: 2, Key: []byte("a"), Value: []byte("bc")},
		"0f 02 01 61 02 62 63"},
	{"library removed", Op{Code: Library, Key: []byte("a")},
		"0f 00 01 61 00"},
	{"all libraries removed", Op{Code: Library},
		"0f 00 00 00"},
	{"map of slots", Op{Code: Slots, Value: []byte("{}")},
		"10 00 00 02 7b 7d"},
	{"map of slots after a move", Op{Code: Slots, Fence: 300, Key: []byte("a"), Value: []byte("{}")},
		"10 ac 02 01 61 02 7b 7d"},
	{"take", Op{Code: Take, DB: 1, Key: []byte("a"), DB2: 200, Value: []byte("bc")},
		"0e 00 01 01 61 c8 01 02 62 63"},
	{"take a copy", Op{Code: Take, Raw: true, Key: []byte("a"), Value: []byte("b")},
		"0e 01 00 01 61 00 01 62"},
	{"idem", Op{Code: IdempotencyPut, DB: 1, Key: []byte("order:42"), Value: []byte{0xf1, 0x49, 0x44, 1, 1, 1, 1, 0, 0, 0, 0, 'f', 'o'}, DeadlineMilli: 1},
		"35 01 01 08 6f 72 64 65 72 3a 34 32 0d f1 49 44 01 01 01 01 00 00 00 00 66 6f"},
	{"dedup", Op{Code: DedupPut, DB: 1, Key: []byte("m:7"), Value: []byte{0xf1, 'D', 'D'}, DeadlineMilli: 1893456000000, Fence: 1},
		"36 01 80 e8 96 d6 8d 37 01 03 6d 3a 37 03 f1 44 44"},
	{"dedup, largest fence", Op{Code: DedupPut, Key: []byte("k"), Value: []byte("v"), DeadlineMilli: 1, Fence: math.MaxInt64},
		"36 00 01 ff ff ff ff ff ff ff ff 7f 01 6b 01 76"},
	{"note", Op{Code: Note, Action: DedupTakeover, Key: []byte("default"), Value: []byte("127.0.0.1:5")},
		"37 05 07 64 65 66 61 75 6c 74 0b 31 32 37 2e 30 2e 30 2e 31 3a 35"},
	{"note of nobody", Op{Code: Note, Action: IdemAcquired}, "37 01 00 00"},
	{"mark", Op{Code: Mark}, "42"},
}

// raftFixtures are the same for the records about the consensus.
var raftFixtures = []struct {
	name string
	op   Raft
	hex  string
}{
	{"entry", Raft{Code: RaftEntry, Group: 1, Term: 300, Index: 7, Data: []byte("data")}, "40 01 ac 02 07 00 64 61 74 61"},
	{"entry that begins a term", Raft{Code: RaftEntry, Group: 1, Term: 2, Index: 1 << 32, Data: []byte{}}, "40 01 02 80 80 80 80 10 00"},
	{"entry about the members", Raft{Code: RaftEntry, Group: 1, Term: 2, Index: 3, Type: 2, Data: []byte{8}}, "40 01 02 03 02 08"},
	{"state", Raft{Code: RaftState, Group: 1, Term: 300, Vote: math.MaxUint64, Commit: 7}, "41 01 ac 02 ff ff ff ff ff ff ff ff ff 01 07"},
	{"state without a vote", Raft{Code: RaftState, Group: 1, Term: 1}, "41 01 01 00 00"},
}

func TestRaftFixtures(t *testing.T) {
	for _, f := range raftFixtures {
		want := unhex(t, f.hex)
		require.Equal(t, want, AppendRaft(nil, &f.op), f.name)
		var got Raft
		require.NoError(t, DecodeRaft(want, &got), f.name)
		require.Equal(t, f.op, got, f.name)
		require.ErrorIs(t, Decode(want, new(Op)), ErrRaft, f.name)
		// All fields before the data must be there, and nothing may follow a state.
		for n := range len(want) - len(f.op.Data) {
			require.Error(t, DecodeRaft(want[:n], &got), "%s cut to %d bytes", f.name, n)
		}
		if f.op.Code == RaftState {
			require.ErrorIs(t, DecodeRaft(append(want, 0), &got), errLong, f.name)
		}
	}
	var unknown *UnknownCodeError
	require.ErrorAs(t, DecodeRaft([]byte{byte(Put), 0}, new(Raft)), &unknown)
}

func unhex(t testing.TB, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

func TestFixtures(t *testing.T) {
	for _, f := range fixtures {
		want := unhex(t, f.hex)
		require.Equal(t, want, Append(nil, &f.op), f.name)
		var got Op
		require.NoError(t, Decode(want, &got), f.name)
		require.Equal(t, normal(f.op), normal(got), f.name)
	}
}

// normal replaces nil by empty slices, because the encoding does not distinguish them.
func normal(o Op) Op {
	o.Key = append([]byte{}, o.Key...)
	o.Value = append([]byte{}, o.Value...)
	return o
}

// Append adds to dst and leaves the bytes before unchanged.
func TestAppendExtends(t *testing.T) {
	got := Append([]byte("before"), &Op{Code: Delete, Key: []byte("k")})
	require.Equal(t, append([]byte("before"), 2, 0, 1, 'k'), got)
}

// A record that is too short or too long is an error. It never decodes as another record.
func TestDecodeExactLength(t *testing.T) {
	for _, f := range fixtures {
		b := unhex(t, f.hex)
		var o Op
		for n := range len(b) {
			require.Error(t, Decode(b[:n], &o), "%s cut to %d bytes", f.name, n)
		}
		require.ErrorIs(t, Decode(append(b, 0), &o), errLong, f.name)
	}
}

func TestDecodeRefuses(t *testing.T) {
	for _, c := range []struct {
		name, hex string
		want      error
	}{
		{"nothing", "", errEmpty},
		{"library without a name", "0f 01 00 01 62", errLibrary},
		{"library without a text", "0f 01 01 61 00", errLibrary},
		{"library without functions", "0f 00 01 61 01 62", errLibrary},
		{"key longer than the record", "02 00 05 6b", errShort},
		{"key of 2^63 bytes", "02 00 80 80 80 80 80 80 80 80 80 01 6b", errShort},
		{"value of 2^64-1 bytes", "01 00 00 00 01 6b ff ff ff ff ff ff ff ff ff 01 76", errShort},
		{"number of more than 64 bits", "02 ff ff ff ff ff ff ff ff ff 7f 01 6b", errVarint},
		{"number with a needless byte", "02 80 00 01 6b", errVarint},
		{"database 2^31", "05 80 80 80 80 08", errDB},
		{"offset 2^62", "04 00 80 80 80 80 80 80 80 80 40 01 6b 00", errOffset},
		{"unknown flag", "01 00 10 00 01 6b 01 76", errMeta},
		{"take with an unknown mode", "0e 02 00 01 61 00 01 62", errMeta},
		{"take by the same key", "0e 00 03 01 61 03 01 61", errSameKey},
		{"add to a string", "09 00 00 01 6b 01 76", errMeta},
		{"remove at the head", "0a 00 0a 01 73 02 01 6d", errMeta},
		{"cut of nothing", "0b 00 01 01 6c 00 00", errNothing},
		{"add of nothing", "09 00 02 01 6b 00", errNothing},
		{"put of a set without members", "01 00 02 00 01 6b 00", errNothing},
		{"put of a set with half a member", "01 00 02 00 01 6b 04 01 6d 02 6d", errElements},
		{"add of a field without a value", "09 00 04 01 6b 02 01 66", errElements},
		{"remove of half a name", "0a 00 04 01 6b 02 02 66", errElements},
		{"entry of a stream without fields", "09 00 05 01 6b 04 00 05 00 00", errElements},
		{"element of an unknown kind", "09 00 05 01 6b 01 06", errElements},
		{"remove of a stream's state", "0a 00 05 01 6b 01 01", errElements},
		{"field with a deadline of 2^48", "09 00 04 01 6b 0b 01 66 01 76 80 80 80 80 80 80 40", errField},
		{"deadline of 2^48 for a field", "0d 00 80 80 80 80 80 80 40 01 68 02 01 66", errField},
		{"deadline for no field", "0d 00 00 01 68 00", errNothing},
		{"idem without deadline", "35 00 00 01 6b 01 76", errDeadline},
		{"dedup without deadline", "36 00 00 01 01 6b 01 76", errUnbound},
		{"dedup without fence", "36 00 01 00 01 6b 01 76", errFence},
		{"note without an action", "37 00 00 00", errAction},
		{"note of an action that is none", "37 40 00 00", errAction},
		{"note that ends behind its code", "37", errShort},
		{"note of a user of 256 bytes", "37 01 80 02 " + strings.Repeat("75", 256) + " 00", errNote},
		{"note of a peer of 256 bytes", "37 01 00 80 02 " + strings.Repeat("70", 256), errNote},
		{"map of slots with fence 2^63", "10 80 80 80 80 80 80 80 80 80 01 00 02 7b 7d", errFence},
		{"dedup with fence 2^63", "36 00 01 80 80 80 80 80 80 80 80 80 01 01 6b 01 76", errFence},
	} {
		var o Op
		require.ErrorIs(t, Decode(unhex(t, c.hex), &o), c.want, c.name)
	}
}

// Every unknown opcode has an error that names it (I7).
func TestUnknownOpcode(t *testing.T) {
	known := map[Code]bool{}
	for _, f := range fixtures {
		known[f.op.Code] = true
	}
	require.Len(t, known, 20, "every opcode needs a fixture")
	known[RaftEntry], known[RaftState] = true, true
	for c := range math.MaxUint8 + 1 {
		code := Code(c)
		if known[code] {
			continue
		}
		var o Op
		err := Decode([]byte{byte(code), 0, 0, 0}, &o)
		var unknown *UnknownCodeError
		require.True(t, errors.As(err, &unknown), "opcode %d", c)
		require.Equal(t, code, unknown.Code)
		require.Panics(t, func() { Append(nil, &Op{Code: code}) }, "opcode %d", c)
	}
	err := Decode([]byte{200}, new(Op))
	require.EqualError(t, err, "op: unknown opcode 200: this log was written by a newer version of Hapax")
}

func TestNoAllocation(t *testing.T) {
	buf := make([]byte, 0, 4096)
	var o Op
	for _, f := range fixtures {
		encoded := unhex(t, f.hex)
		require.Zero(t, testing.AllocsPerRun(100, func() {
			buf = Append(buf[:0], &f.op)
			if err := Decode(encoded, &o); err != nil {
				t.Fatal(err)
			}
		}), f.name)
	}
}

// If an input decodes, it encodes to the same bytes. Decode never changes its input.
func FuzzDecode(f *testing.F) {
	for _, x := range fixtures {
		f.Add(unhex(f, x.hex))
	}
	for _, x := range raftFixtures {
		f.Add(unhex(f, x.hex))
	}
	f.Add([]byte{})
	f.Add([]byte{200, 1})
	f.Add([]byte{2, 0x80, 0, 1, 'k'})
	f.Fuzz(func(t *testing.T, b []byte) {
		before := string(b)
		var o Op
		err := Decode(b, &o)
		require.Equal(t, before, string(b))
		if err == nil {
			require.Equal(t, b, Append(nil, &o))
		}
		var r Raft
		if DecodeRaft(b, &r) == nil {
			require.Equal(t, b, AppendRaft(nil, &r))
		}
	})
}

func BenchmarkAppendPut(b *testing.B) {
	o := Op{Code: Put, Key: []byte("key:0000012345"), Value: make([]byte, 107), DeadlineMilli: 1893456000000}
	buf := make([]byte, 0, 256)
	for b.Loop() {
		buf = Append(buf[:0], &o)
	}
}

func BenchmarkDecodePut(b *testing.B) {
	encoded := Append(nil, &Op{Code: Put, Key: []byte("key:0000012345"), Value: make([]byte, 107), DeadlineMilli: 1893456000000})
	var o Op
	for b.Loop() {
		if err := Decode(encoded, &o); err != nil {
			b.Fatal(err)
		}
	}
}
