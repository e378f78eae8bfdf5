package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestANodeSaysWhyItFallsSilent(t *testing.T) {
	l := newLoneLeader(t)
	var lines []string
	l.o.Logf = func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	const nowNano = int64(100e9)
	limitNano := electionTicks * l.o.TickNano
	for _, step := range []struct {
		sinceNano int64
		hangs     bool
		lines     int
	}{{0, false, 0}, {nowNano - limitNano, false, 0}, {nowNano - limitNano - 1, true, 1}, {1, true, 1}, {nowNano, false, 2}, {0, false, 2}} {
		require.Equal(t, step.hangs, l.diskHangs(step.sinceNano, nowNano))
		require.Len(t, lines, step.lines)
	}
	require.Contains(t, lines[0], "sends nothing to the other nodes, because its disk")
	require.Contains(t, lines[1], "answers again")

	l.mute.Store(true)
	l.send(answerOf(1, pb.MsgHeartbeatResp, 0))
	require.Len(t, lines, 3, "each message asks")
}
