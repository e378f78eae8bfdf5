package auditfile

import (
	"encoding/json"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

var update = flag.Bool("update", false, "write testdata anew; only for a new format")

// Lines of every kind have exactly the bytes of format 1. The files in testdata are
// frozen and must stay readable.
func TestFrozenLines(t *testing.T) {
	t.Parallel()
	const frozen = "testdata/format-1.jsonl"
	record := func(a op.Action, o op.Op) *line {
		return transition(7, 1_800_000_000_123, &note{a, "", "alice", "[::1]:50000"}, &o)
	}
	long := []byte(strings.Repeat("é", 3000))
	lines := []*line{
		{Begin: &begin{Format: 1, File: 1, Log: "00000000000004d2", After: noChain}},
		record(op.IdemAcquired, op.Op{Key: []byte("order:1"), DeadlineMilli: 1_800_000_600_123}),
		record(op.IdemCompleted, op.Op{Key: []byte("order:1"), DeadlineMilli: 1_800_000_600_123}),
		record(op.OnceFirst, op.Op{Key: []byte("a \"b\" \\ <c> \n é \u2028"), DB: 15, DeadlineMilli: 1_800_000_000_124}),
		record(op.DedupClaimed, op.Op{Key: []byte{}, DeadlineMilli: 1_800_000_000_124, Fence: 1}),
		record(op.DedupTakeover, op.Op{Key: []byte("\xff\x00"), DeadlineMilli: 1_800_000_000_124, Fence: 1<<63 - 1}),
		record(op.DedupAccepted, op.Op{Key: long[:maxKeyBytes], DeadlineMilli: 1_800_000_000_124, Fence: 2}),
		record(op.DedupRenewed, op.Op{Key: long, DeadlineMilli: 1_800_000_000_124, Fence: 2}),
		record(op.DedupAbandoned, op.Op{Key: long[1:]}),
		{LSN: 120, T: formatT(1_800_000_000_123), Missing: &span{88, 120}},
	}
	var text []byte
	c := noChain
	for i, l := range lines {
		if l.Action != "" {
			l.LSN += 10 * journal.LSN(i)
		}
		text, c = appendLine(text, l, c)
	}
	if *update {
		require.NoError(t, os.WriteFile(frozen, text, 0o644))
	}
	want, err := os.ReadFile(frozen)
	require.NoError(t, err)
	require.Equal(t, string(want), string(text))
	i := 0
	for l := range strings.Lines(string(want)) {
		require.Less(t, len(l), maxLineBytes)
		require.True(t, json.Valid([]byte(l)))
		parsed, _, ok := parseLine([]byte(l))
		require.True(t, ok)
		require.Equal(t, *lines[i], parsed, "nothing is lost on the way")
		i++
	}
}

// The longest possible line fits the limit and can be parsed again, whatever bytes are in
// key, user and peer.
func TestLongestLine(t *testing.T) {
	t.Parallel()
	for _, unit := range []string{"\x01", "\xff", "a", "\"", "\u2028", "é\xc3"} {
		key := []byte(strings.Repeat(unit, 20_000))
		who := strings.Repeat(unit, op.MaxNoteBytes)
		l := transition(1<<63, 1, &note{op.DedupTakeover, "", who, who}, &op.Op{DB: 1 << 30, Key: key, DeadlineMilli: 1, Fence: 1 << 62})
		text, _ := appendLine(nil, l, noChain)
		require.Less(t, len(text), maxLineBytes/2)
		parsed, _, ok := parseLine(text)
		require.True(t, ok)
		require.Equal(t, *l, parsed, "check would find a difference to the log")
	}
}

// A large value must not stay in memory between two Steps, because the next record may
// come hours later.
func TestReaderHoldsNoPayload(t *testing.T) {
	t.Parallel()
	var r reader
	for _, o := range []op.Op{
		{Code: op.Put, Key: []byte("k"), Value: []byte("large")},
		{Code: op.Note, Action: op.IdemAcquired, Key: []byte("alice"), Value: []byte("peer")},
		{Code: op.IdempotencyPut, Key: []byte("k"), Value: []byte("large"), DeadlineMilli: 1},
	} {
		_, _, err := r.take(1, 1, op.Append(nil, &o))
		require.NoError(t, err)
		require.Nil(t, r.op.Key)
		require.Nil(t, r.op.Value)
	}
}

func TestFrozenLineOfAMove(t *testing.T) {
	t.Parallel()
	const frozen = `{"lsn":7,"t":"2027-01-15T08:00:00.123Z","user":"alice","peer":"[::1]:50000","action":"cluster","outcome":"slots_changed",` +
		`"change":"took slots 0-1023 from group 00000000000000ab","chain":"`
	var r reader
	var lines []*line
	for _, o := range []op.Op{
		{Code: op.Slots, Value: []byte("{}")},
		{Code: op.Put, Key: []byte("imported")},
		{Code: op.Note, Action: op.OtherCommand, Command: "cluster", Key: []byte("alice"), Value: []byte("[::1]:50000")},
		{Code: op.Slots, Fence: 5, Key: []byte("took slots 0-1023 from group 00000000000000ab"), Value: []byte("{}")},
		{Code: op.Delete, Key: []byte("dropped")},
	} {
		l, unnoted, err := r.take(7, 1_800_000_000_123, op.Append(nil, &o))
		require.NoError(t, err)
		if require.False(t, unnoted); l != nil {
			lines = append(lines, l)
		}
	}
	require.Len(t, lines, 1)
	text, c := appendLine(nil, lines[0], noChain)
	require.Equal(t, frozen+string(c)+chainEnd, string(text))
	parsed, _, _ := parseLine(text)
	require.Equal(t, *lines[0], parsed, "check would find a difference to the log")
}
