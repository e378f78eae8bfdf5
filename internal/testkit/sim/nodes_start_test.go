package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The node gets no tick after its start, so only the replay itself can free memory.
func TestNodeFreesMemoryWhileItReplaysItsLog(t *testing.T) {
	const rounds, valueBytes = 30, 50 << 10
	c, leader, second, _ := calmed(newClusterOnDisk(t, 1, false))
	value := strings.Repeat("-", valueBytes)
	for i := range rounds {
		leader.say(fmt.Sprintf("SET short%d %s PX 100", i, value))
		leader.say(fmt.Sprintf("IDEM a%d BEGIN f me 100000000", i))
		require.Equal(t, ":1\r\n", leader.say(fmt.Sprintf("IDEM a%d COMPLETE f me result-%[1]d%s", i, value)))
		c.rounds(3, c.nodes...)
	}
	second.powerCut()
	require.Greater(t, second.eng.ResultStatus().Records, int64(rounds/2))
	require.InDelta(t, rounds, second.eng.Store.DBStats(0).Keys, rounds/3)
	c.allHold("a0", "result-0-")
}
