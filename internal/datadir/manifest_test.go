package datadir

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/replica"
)

// fixtures are frozen. Every later version must read them, and this version writes the
// same bytes.
var fixtures = map[string]Manifest{
	"v2/joined": {FirstSegment: 1, Identity: Identity{1, 1<<64 - 1}},
	"v2/two": {LogID: 7, FirstSegment: 18, ReachLSN: 5000, ReachT: 1_800_000_000_123, Identity: Identity{0x0123456789abcdef, 2}, Snapshots: []SnapshotRef{
		{ID: 1<<16 | 2, LastLSN: 900, SizeBytes: 720, Entry: &Entry{Position: 4000,
			Index: 70, Term: 3, LSN: 900,
			Conf: &pb.ConfState{Voters: []uint64{2, 3}, Learners: []uint64{1<<64 - 1}, VotersOutgoing: []uint64{4}, AutoLeave: new(bool)},
			Members: []replica.Member{
				{ID: 2, Bus: "10.0.0.2:16379", Host: "10.0.0.2", Port: 6379}, {ID: 3, Bus: "c:16379", Host: "c", Port: 6379},
				{ID: 1<<64 - 1, Bus: "[::1]:7000", Host: "::1", Port: 7},
			},
			Removed: []uint64{5, 6},
			LastT:   1_800_000_000_000, ID: 1<<16 | 2, SizeBytes: 720}},
		{ID: 1, LastLSN: 0, SizeBytes: 413, Entry: &Entry{Position: 1,
			Index: 1, Term: 1, Conf: &pb.ConfState{Voters: []uint64{2}},
			ID: 1, SizeBytes: 413}},
	}},

	"v1/new":   {FirstSegment: 1},
	"v1/log":   {LogID: 0x0123456789abcdef, FirstSegment: 1, ReachLSN: 42, ReachT: 1_800_000_000_123},
	"v1/one":   {LogID: 7, FirstSegment: 1, ReachLSN: 1 << 40, ReachT: 1_800_000_000_123, Snapshots: []SnapshotRef{{ID: 1, LastLSN: 0, SizeBytes: 413}}},
	"v1/two":   {LogID: 1<<64 - 1, FirstSegment: 18, ReachLSN: 1<<64 - 1, ReachT: 1<<63 - 1, Snapshots: []SnapshotRef{{ID: 300, LastLSN: 1 << 50, SizeBytes: 1 << 45}, {ID: 299, LastLSN: 1 << 50, SizeBytes: 1 << 44}}},
	"v1/nolog": {FirstSegment: 9, ReachLSN: 1000, ReachT: 1_800_000_000_123, Snapshots: []SnapshotRef{{ID: 12, LastLSN: 1000, SizeBytes: 5000}, {ID: 11, LastLSN: 900, SizeBytes: 4000}}},
}

func TestManifestFixtures(t *testing.T) {
	for name, want := range fixtures {
		text, err := os.ReadFile("testdata/" + name)
		require.NoError(t, err)
		require.Equal(t, string(text), want.encode(), name)
		got, _, err := parseManifest(string(text))
		require.NoError(t, err, name)
		require.Equal(t, &want, got)
	}
}

func TestManifestIsReplacedAndRead(t *testing.T) {
	fs := vfstest.NewMem()
	require.NoError(t, fs.MkdirAll("data"))
	m, err := ReadManifest(fs, "data")
	require.NoError(t, err)
	require.Nil(t, m)
	for _, want := range fixtures {
		require.NoError(t, want.Write(fs, "data"))
		m, err = ReadManifest(fs.Crash(0), "data")
		require.NoError(t, err)
		require.Equal(t, &want, m)
	}
	names, err := fs.List("data")
	require.NoError(t, err)
	require.Equal(t, []string{ManifestName}, names)
}

// sealed returns lines with the right checksum at the end.
func sealed(lines ...string) string {
	text := strings.Join(lines, "\n") + "\n"
	return text + fmt.Sprintf("crc32c %08x\n", crc32.Checksum([]byte(text), castagnoli))
}

func TestManifestRefusals(t *testing.T) {
	good := []string{"hapax-manifest 1", "log-id 0000000000000007", "first-segment 1", "reach-lsn 5", "reach-t 6"}
	with := func(change ...string) string { return sealed(append(append([]string(nil), good...), change...)...) }
	_, _, err := parseManifest(with())
	require.NoError(t, err)
	instead := func(i int, line string) string {
		lines := append([]string(nil), good...)
		lines[i] = line
		return sealed(lines...)
	}
	for name, text := range map[string]string{
		"empty":                  "",
		"another program's":      "hello\n",
		"no version":             instead(0, "hapax-manifest"),
		"version 0":              instead(0, "hapax-manifest 0"),
		"no log id":              instead(1, "log-id"),
		"short log id":           instead(1, "log-id 7"),
		"upper case log id":      instead(1, "log-id 000000000000000A"),
		"leading zero":           instead(2, "first-segment 01"),
		"segment 0":              instead(2, "first-segment 0"),
		"negative":               instead(3, "reach-lsn -1"),
		"too large":              instead(3, "reach-lsn 18446744073709551616"),
		"trailing space":         instead(4, "reach-t 6 "),
		"unknown line":           with("colour blue"),
		"snapshot 0":             with("snapshot 0 1 2"),
		"three snapshots":        with("snapshot 3 1 2", "snapshot 2 1 2", "snapshot 1 1 2"),
		"older first":            with("snapshot 1 1 2", "snapshot 2 2 2"),
		"older with more":        with("snapshot 2 1 2", "snapshot 1 2 2"),
		"twice the same":         with("snapshot 2 1 2", "snapshot 2 1 2"),
		"something after":        with() + "\n",
		"carriage returns":       strings.ReplaceAll(with(), "\n", "\r\n"),
		"no end of the line":     strings.TrimSuffix(with(), "\n"),
		"missing line":           sealed(good[:4]...),
		"upper case checksum":    strings.ToUpper(with()),
		"entry without a node":   with("snapshot 1 0 1", `entry {"index":1}`),
		"entry without snapshot": with(`entry {"index":1}`),
		"version 2, nobody":      instead(0, "hapax-manifest 2"),
		"checksum of other text": strings.Replace(with(), "reach-t 6", "reach-t 7", 1),
	} {
		_, _, err := parseManifest(text)
		require.Error(t, err, name)
		require.NotErrorIs(t, err, errNewerManifest, name)
	}
}

func TestManifestOfANewerVersion(t *testing.T) {
	fs := vfstest.NewMem()
	require.NoError(t, fs.MkdirAll("data"))
	require.NoError(t, writeText(fs, "data/MANIFEST", "hapax-manifest 4\nwhatever it is\n"))
	_, err := ReadManifest(fs, "data")
	var refused *ManifestError
	require.ErrorAs(t, err, &refused)
	require.True(t, refused.Newer)
	require.ErrorContains(t, err, "start the newer Hapax that wrote it")
}

// A file that is too large for a manifest is not read.
func TestManifestThatIsTooLarge(t *testing.T) {
	fs := vfstest.NewFaulty(vfstest.NewMem())
	require.NoError(t, fs.MkdirAll("data"))
	require.NoError(t, writeText(fs, "data/MANIFEST", strings.Repeat("x", MaxManifestBytes+1)))
	fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Err: syscall.EIO})
	_, err := ReadManifest(fs, "data")
	require.ErrorContains(t, err, "at most")
}

func FuzzManifest(f *testing.F) {
	for _, m := range fixtures {
		f.Add(m.encode())
	}
	f.Fuzz(func(t *testing.T, text string) {
		m, line, err := parseManifest(text)
		if err != nil {
			require.LessOrEqual(t, line, strings.Count(text, "\n")+1)
			return
		}
		require.Equal(t, text, m.encode(), "one text for each manifest")
	})
}

func TestManifestWithACheckpoint(t *testing.T) {
	const text = "hapax-manifest 3\nlog-id 0000000000000007\nfirst-segment 18\nreach-lsn 4711\nreach-t 1800000000123\n" +
		"checkpoint 300 4700 2150000\nsnapshot 299 3900 34359738\ncrc32c 6c22b7f7\n"
	m, _, err := parseManifest(text)
	require.NoError(t, err)
	require.Equal(t, []SnapshotRef{{ID: 300, LastLSN: 4700, SizeBytes: 2150000, Checkpoint: true}, {ID: 299, LastLSN: 3900, SizeBytes: 34359738}}, m.Snapshots)
	require.Equal(t, "snap-000000000000012c.hcheck", m.Snapshots[0].Name())
}
