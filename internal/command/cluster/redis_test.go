//go:build integration

package cluster

import (
	"bufio"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// shapeOf returns a reply without what two servers say differently: numbers become 0 and unknown words
// become x.
func shapeOf(reply any) any {
	switch r := reply.(type) {
	case []any:
		for i := range r {
			r[i] = shapeOf(r[i])
		}
	case commandtest.ReplyMap:
		for i := range r {
			r[i] = shapeOf(r[i])
		}
	case int64:
		return 0
	case string:
		return wordShape(r)
	case commandtest.Verbatim:
		return wordShape(string(r))
	}
	return reply
}

var (
	ids       = regexp.MustCompile(`[0-9a-f]{40}`)
	addresses = regexp.MustCompile(`127\.0\.0\.1`)
	numbers   = regexp.MustCompile(`\d+`)
	pings     = regexp.MustCompile(`cluster_stats_messages_(ping|pong|meet)_(sent|received):\d+\r\n`)
)

func wordShape(s string) string {
	s = addresses.ReplaceAllString(ids.ReplaceAllString(pings.ReplaceAllString(s, ""), "id"), "")
	return numbers.ReplaceAllString(s, "0")
}

// TestAgainstRedisCluster compares a cluster of one node with one of Redis.
func TestAgainstRedisCluster(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedisCluster(t)
	in := bufio.NewReader(conn)
	h, f := newNode(t, true)
	f.Alone()
	for proto := 2; proto <= 3; proto++ {
		h.Proto(proto)
		commandtest.AskRedis(t, conn, in, "HELLO", fmt.Sprint(proto))
		for line := range strings.SplitSeq(`SET {a}1 1
			SET {a}2 2
			CLUSTER KEYSLOT a
			CLUSTER KEYSLOT {a}xyz
			CLUSTER KEYSLOT
			CLUSTER COUNTKEYSINSLOT 15495
			CLUSTER COUNTKEYSINSLOT 15496
			CLUSTER COUNTKEYSINSLOT 16384
			CLUSTER COUNTKEYSINSLOT -1
			CLUSTER COUNTKEYSINSLOT x
			CLUSTER GETKEYSINSLOT 15495 1000
			CLUSTER GETKEYSINSLOT 15495 1
			CLUSTER GETKEYSINSLOT 15495 0
			CLUSTER GETKEYSINSLOT 15495 -1
			CLUSTER GETKEYSINSLOT 16384 1
			CLUSTER GETKEYSINSLOT x 1
			CLUSTER GETKEYSINSLOT 1 x
			CLUSTER SLOTS
			CLUSTER SHARDS
			CLUSTER NODES
			CLUSTER INFO
			CLUSTER LINKS
			CLUSTER MYID
			CLUSTER FORGET x
			CLUSTER FAILOVER
			CLUSTER FAILOVER x
			CLUSTER FAILOVER FORCE x
			CLUSTER REPLICAS x
			CLUSTER SLAVES x
			CLUSTER NOSUCH
			CLUSTER
			READONLY
			READWRITE
			READWRITE x
			ROLE
			WAIT 0 0
			WAIT x 0
			REPLICAOF a 1
			SELECT 0
			SELECT 1
			SELECT 16
			SELECT x
			MOVE {a}1 1
			MOVE {a}1 x
			SWAPDB 0 1
			SWAPDB x y
			COPY {a}1 {a}3 DB 1
			COPY {a}1 {a}3 DB 0
			COPY {a}1 {a}3 DB 16
			HELLO`, "\n") {
			args := strings.Fields(line)
			want, got := commandtest.AskRedis(t, conn, in, args...), h.Reply(args...)
			require.Equal(t, shapeOf(want), shapeOf(got), line)
		}
	}
}

// TestAgainstRedisAlone compares what the commands say to a server that is in no cluster.
func TestAgainstRedisAlone(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	in := bufio.NewReader(conn)
	h := alone(t)
	for line := range strings.SplitSeq(`CLUSTER SLOTS
		CLUSTER SHARDS
		CLUSTER NODES
		CLUSTER INFO
		CLUSTER LINKS
		CLUSTER MYID
		CLUSTER KEYSLOT a
		CLUSTER FORGET a
		CLUSTER FAILOVER
		CLUSTER MEET a 1
		CLUSTER SETSLOT 1 STABLE
		CLUSTER ADDSLOTS 1
		READONLY
		READWRITE
		ASKING
		ROLE
		REPLICAOF NO ONE
		SLAVEOF no one
		REPLICAOF a
		FAILOVER
		FAILOVER ABORT
		FAILOVER TO a 1
		FAILOVER TO a
		FAILOVER TO a x
		FAILOVER TIMEOUT 0
		FAILOVER TIMEOUT x
		FAILOVER x
		SENTINEL MASTERS
		SENTINEL get-master-addr-by-name mymaster
		SYNC x
		PSYNC a`, "\n") {
		args := strings.Fields(line)
		want, got := commandtest.AskRedis(t, conn, in, args...), h.Reply(args...)
		require.Equal(t, shapeOf(want), shapeOf(got), line)
	}
}

// TestAgainstSentinel compares a replica set of three nodes with two servers of Redis and two Sentinels.
// In Hapax, each node is both.
func TestAgainstSentinel(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	master := commandtest.DialRedis(t, "--bind", "127.0.0.1", "--port", port, "--repl-diskless-sync-delay", "0")
	commandtest.DialRedis(t, "--bind", "127.0.0.1", "--port", testserver.FreePort(t), "--replicaof", "127.0.0.1 "+port)
	require.Equal(t, int64(1), commandtest.AskRedis(t, master, bufio.NewReader(master), "WAIT", "1", "60000"))
	commandtest.DialSentinel(t, port)
	conn := commandtest.DialSentinel(t, port)
	in := bufio.NewReader(conn)
	ask := func(args ...string) any { return commandtest.AskRedis(t, conn, in, args...) }
	require.Eventually(t, func() bool { // Sentinels need two seconds to find each other
		replicas, others := fmt.Sprint(ask("SENTINEL", "REPLICAS", "mymaster")), fmt.Sprint(ask("SENTINEL", "SENTINELS", "mymaster"))
		return strings.Contains(replicas, "master-link-status ok") && strings.Contains(others, "flags sentinel ") && !strings.Contains(replicas, "disconnected")
	}, time.Minute, 10*time.Millisecond)

	h, f := newNode(t, false)
	f.Update(func(v *command.ClusterView) { v.Nodes = v.Nodes[:2] })
	for proto := 2; proto <= 3; proto++ {
		h.Proto(proto)
		ask("HELLO", fmt.Sprint(proto))
		for line := range strings.SplitSeq(`SENTINEL get-master-addr-by-name mymaster
			SENTINEL get-master-addr-by-name other
			SENTINEL get-master-addr-by-name
			SENTINEL MASTERS
			SENTINEL MASTER mymaster
			SENTINEL MASTER other
			SENTINEL REPLICAS mymaster
			SENTINEL SLAVES mymaster
			SENTINEL SLAVES other
			SENTINEL SENTINELS mymaster
			SENTINEL SENTINELS other
			SENTINEL CKQUORUM mymaster
			SENTINEL CKQUORUM other
			SENTINEL FAILOVER other
			SENTINEL MYID
			SENTINEL NOSUCH`, "\n") {
			args := strings.Fields(line)
			require.Equal(t, shapeOf(ask(args...)), shapeOf(h.Reply(args...)), line)
		}
	}
}
