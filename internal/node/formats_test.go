package node

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

func TestNewerFormatsWaitForAllMembers(t *testing.T) {
	const cluster = 7
	others := []replica.Member{{ID: 2}, {ID: 3}}
	disk := vfstest.NewMem()
	start := func(disk vfs.FS) *Node {
		n := &Node{o: Options{FS: disk, Dir: "/"}}
		n.cluster.Store(cluster)
		n.loadFormats()
		return n
	}
	allowed := func(n *Node) bool {
		current := n.formats.compare(n.cluster.Load(), others)
		n.saveFormats(current)
		return current
	}
	newer := func(id uint64) peers.Hello { return peers.Hello{Node: id, Cluster: cluster, Formats: formatGeneration} }
	older := peers.Hello{Node: 3, Cluster: cluster}

	n := start(disk)
	n.learnFormats(newer(2))
	require.False(t, allowed(n), "a member has not been heard")
	n.learnFormats(older)
	require.False(t, allowed(n))
	n.learnFormats(newer(3))
	require.True(t, allowed(n))

	n = start(disk)
	require.True(t, allowed(n), "members that are down after a restart do not stop the cluster")
	require.False(t, start(disk).formats.compare(cluster+1, others), "the file is of another cluster")

	fresh, told := start(vfstest.NewMem()), newer(2)
	told.AllFormats = n.allFormats()
	fresh.learnFormats(told)
	require.True(t, allowed(fresh), "a node with a new disk hears it from another one")

	n.learnFormats(older)
	require.True(t, n.HasOlder(), "a member has gone back")
	n.learnFormats(told)
	require.False(t, allowed(n), "what a node has heard itself counts")
	require.False(t, allowed(start(disk)))
}

// noClients is the server of a node without clients.
type noClients struct{ Server }

func (noClients) Alarms() alarm.Set { return 0 }
func (noClients) ClusterChanged()   {}
func (noClients) CopiesGrew()       {}
func (noClients) StepDown()         {}

func TestRunningNodeSavesTheFormats(t *testing.T) {
	disk, now, list := vfstest.NewMem(), clock.New(clock.System(), nil), make([]replica.Member, 1)
	n, err := New(Options{
		Nodes: list, Bus: []string{"127.0.0.1:0"}, Voters: 1, TimeoutMilli: 100, FS: disk, Dir: "data", Clock: now,
		Logf: t.Logf, Warnf: t.Logf, Peers: peers.Options{Warnf: t.Logf, Logf: t.Logf, Timeout: time.Minute},
	})
	require.NoError(t, err)
	list[0].Bus = n.peers.Addrs()[0].String()
	e, err := engine.Open(engine.Options{FS: disk, Dir: "data", Log: true, Shards: 1, Databases: 1, SegmentBytes: 16 << 10, Clock: now, Cluster: n.Engine()})
	require.NoError(t, err)
	defer func() { require.NoError(t, errors.Join(n.Close(), e.Close())) }()
	n.Start(e, noClients{})
	require.NoError(t, e.Recover())
	require.Eventually(t, func() bool {
		next := &Node{o: Options{FS: disk.Crash(1), Dir: "data"}}
		next.loadFormats()
		return next.formats.compare(n.cluster.Load(), []replica.Member{{ID: 2}})
	}, time.Minute, 10*time.Millisecond, "after a power cut, the node waits for a member that is down")
}
