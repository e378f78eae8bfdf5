package tool

import (
	"fmt"
	"hash/crc32"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// startNode starts the only node of a cluster, and waits until it leads.
func startNode(t *testing.T, fs vfs.FS) *server {
	t.Helper()
	s := &server{t: t, fs: fs, src: clock.NewManual(startMilli)}
	o := engineOptions(fs, s.src)
	o.Cluster = &engine.Cluster{
		Enter: func(bool, func() bool) (datadir.Identity, *replica.Member, error) {
			return datadir.Identity{Cluster: 1, Node: 2}, &replica.Member{ID: 2}, nil
		},
		Known: func(datadir.Identity) {}, Send: func([]*pb.Message) {}, StepDown: func() {}, Changed: func() {},
		TickNano: 1e8, BacklogBytes: 1 << 20,
	}
	var err error
	s.Engine, err = engine.Open(o)
	require.NoError(t, err)
	require.NoError(t, s.Recover())
	s.tx = s.Store.NewTx()
	for !s.Group().Leads() {
		s.Group().Tick()
	}
	return s
}

// writeNode leaves the directory of a node with a snapshot and records after it.
func writeNode(t *testing.T) *vfstest.Mem {
	t.Helper()
	fs := vfstest.NewMem()
	s := startNode(t, fs)
	commit := func() { require.NoError(t, s.Journal().Commit(s.Last())) }
	s.begin(0, "order:1", "f", "me", 60_000)
	commit()
	s.save(nil)
	s.complete(0, "order:1", "f", "me", "paid")
	s.claim(0, "message", 1000, 60_000, "x")
	commit()
	s.set(3, "a", "1")
	commit()
	s.stop()
	return fs
}

func TestDirectoryOfANode(t *testing.T) {
	t.Parallel()
	fs := writeNode(t)
	r := check(t, fs, dir)
	requireGood(t, r)
	require.EqualValues(t, 1, r.Idem.Completed)
	require.EqualValues(t, 1, r.Dedup.Claimed)
	text := r.text(t)
	require.Regexp(t, `MANIFEST: log [0-9a-f]{16} from segment 1 on, synced up to position \d+\n`, text)
	require.Regexp(t, `node 0000000000000002 of cluster 0000000000000001: the last entry is (\d+) of term 2, committed up to entry \d+\n`, text)
	require.Contains(t, text, ", LSN 1 to 4, ")

	st := stat(t, fs, dir)
	require.Regexp(t, `snap-\w+\.hsnap \(1 key, as of record 1\), then 3 records of the log, up to record 4$`, st.Loads)
	require.Equal(t, r.Log.Node, st.Log.Node)

	for source, want := range map[Source]string{SourceAll: "snapshot 2 3 4", SourceLog: "1 2 3 4", SourceSalvage: "1 2 3 4"} {
		var got []string
		for _, line := range dumpLines(t, fs, dir, source, Filter{DB: -1}, 8) {
			first, _, _ := strings.Cut(line, " ")
			got = append(got, first)
		}
		require.Equal(t, want, strings.Join(got, " "))
	}
	require.Equal(t, []string{`4 2027-01-15T08:00:00.000Z put db=3 key="a" deadline=none value="1" bytes=1`},
		dumpLines(t, fs, dir, SourceAll, Filter{DB: 3, FirstLSN: 3}, 8))

	own := dumpLines(t, fs, dir, SourceNode, Filter{DB: -1, Codes: []op.Code{op.RaftEntry}}, 8)
	require.Regexp(t, `^\d+ \S+ raft-entry term=2 entry=\d+ first-lsn=4 records=1 bytes=\d+$`, own[len(own)-1])
	own = dumpLines(t, fs, dir, SourceNode, Filter{DB: -1}, 8)
	require.Regexp(t, `^\d+ \S+ raft-state term=2 vote=0000000000000002 committed=\d+$`, own[len(own)-1])
	line := ""
	require.NoError(t, Dump(target(fs, dir), SourceNode, &Filter{DB: -1}, func(it *Item) error {
		b, err := AppendJSON(nil, it, -1)
		line = string(b)
		return err
	}))
	require.Regexp(t, `"position":\d+,.*"raft":\{"term":2,"vote":"0000000000000002","committed":\d+\}\}\n$`, line)
	alone := tell(t, 3)
	require.ErrorContains(t, Dump(target(alone.fs, dir), SourceNode, &Filter{DB: -1}, nil), "belongs to no node of a cluster")
}

// A node with a damaged log is replaced. Nobody may cut its log, because others rely on it.
func TestDamagedNode(t *testing.T) {
	t.Parallel()
	fs := writeNode(t)
	damage(t, fs, path.Join(dir, datadir.WALDir, "wal-0000000000000001.seg"), 200)
	text := check(t, fs, dir).text(t)
	require.Contains(t, text, "DAMAGED: wal/wal-0000000000000001.seg, offset ")
	require.Contains(t, text, "start the node: it fetches the data from the other nodes")
	require.NotContains(t, text, "repair")
	require.Regexp(t, "^data/wal/wal-0000000000000001.seg, offset [^.]*. To go on, start the node", stat(t, fs, dir).Error)
	require.ErrorContains(t, Dump(target(fs, dir), SourceLog, &Filter{DB: -1}, func(*Item) error { return nil }), "To go on, start the node")
	_, err := Repair(target(fs, dir), RepairOptions{Yes: true})
	require.ErrorContains(t, err, "data belongs to a node of a cluster. Do not repair it")

	// If it is the last node, everything before the damage is better than nothing.
	report, err := newClusterIn(fs, true)
	require.NoError(t, err)
	require.Len(t, report.Found, 1)
	require.Contains(t, report.Kept, "what comes before the damage, up to record 1 ")
	require.Contains(t, report.Lost, "the later records of this node")
	requireGood(t, check(t, fs, dir))
	s := start(t, fs)
	require.EqualValues(t, 1+quarantineRecord, s.Last())
	s.stop()
}

// Without its manifest, the directory of a node must not pass for that of a standalone server. A repair would cut its log.
func TestNodeWithDamagedManifest(t *testing.T) {
	t.Parallel()
	fs := writeNode(t)
	damage(t, fs, path.Join(dir, datadir.ManifestName), 30)
	require.NotContains(t, check(t, fs, dir).text(t), "repair")
	require.Contains(t, stat(t, fs, dir).Error, "To go on, start the node")
	_, err := Repair(target(fs, dir), RepairOptions{Yes: true})
	require.ErrorContains(t, err, "Do not repair it")
	_, err = newClusterIn(fs, true)
	require.ErrorContains(t, err, "hapax-server restore with the newest file in data/snapshot")
}

// Transitions that the audit file lacks do not disappear silently.
func TestNewClusterWarnsAboutTheAuditFile(t *testing.T) {
	t.Parallel()
	lost := func(exported int) string {
		fs := writeNode(t)
		text := fmt.Appendf(nil, "hapax-audit 1\nlog-id %016x\nlsn %d\nfile 1\nline-lsn 1\nchain 00\n", 1, exported)
		text = fmt.Appendf(text, "crc32c %08x\n", crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)))
		require.NoError(t, vfs.Replace(fs, path.Join(dir, datadir.AuditName), func(f vfs.File) error {
			_, err := f.WriteAt(text, 0)
			return err
		}))
		report, err := newClusterIn(fs, false)
		require.NoError(t, err)
		return report.Lost
	}
	require.NotContains(t, lost(4), "audit")
	require.Regexp(t, "audit file still lacks.* dump data --from log --lsn 3-", lost(2))
}

// newClusterIn does what hapax-server repair --new-cluster --yes does.
func newClusterIn(fs vfs.FS, yes bool) (*RepairReport, error) {
	return NewCluster(target(fs, dir), yes, func(databases int) error {
		o := engineOptions(fs, clock.NewManual(startMilli))
		o.Databases = databases
		return engine.LeaveCluster(o)
	})
}

// The last node goes on as a standalone server, with all that it has. After a crash at any moment, that is
// still possible, or done.
func TestNewCluster(t *testing.T) {
	t.Parallel()
	whole := writeNode(t)
	report, err := newClusterIn(whole, false)
	require.NoError(t, err)
	const kept = "all that this node has, up to record 4 (2027-01-15T08:00:00.000Z)"
	require.Equal(t, "would be kept: "+kept+"\nwould be lost: what the other nodes acknowledged after that without this one\n",
		textOf(t, report.WriteText))

	for n, finished := 0, false; !finished; n++ {
		fs := whole.Kill()
		faulty := vfstest.NewFaulty(fs)
		faulty.HaltAfter(n)
		_, err := newClusterIn(faulty, true)
		finished = err == nil
		after := fs.Crash(uint64(n))
		m, err := datadir.ReadManifest(after, dir)
		require.NoError(t, err)
		if m.OfNode() {
			report, err := newClusterIn(after, true)
			require.NoError(t, err, "stopped after %d changes", n)
			require.Equal(t, kept, report.Kept)
		}
		requireGood(t, check(t, after, dir))
		s := start(t, after)
		value, _ := s.get(3, "a")
		require.Equal(t, "1", value, "stopped after %d changes", n)
		require.EqualValues(t, 4+quarantineRecord, s.Last(), "stopped after %d changes", n)
		s.stop()
	}
	_, err = newClusterIn(tell(t, 3).fs, false)
	require.ErrorContains(t, err, "belongs to no node of a cluster")
}

// quarantineRecord is what the first start logs after a repair that may have lost records.
const quarantineRecord = 1
