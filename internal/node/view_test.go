package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStandIn(t *testing.T) {
	const self = 1
	for name, c := range map[string]struct {
		lastLeader, lastHeard uint64
		electing              bool
		want                  uint64
	}{
		"the leader has died":            {3, 4, true, 4},
		"just cut off":                   {3, 3, true, 3},
		"cut off with another follower":  {3, 4, false, 3},
		"a leader cut off with follower": {self, 2, false, 5},
		"restarted while cut off":        {0, 0, true, 2},
		"the last leader was removed":    {9, 9, true, 2},
	} {
		require.Equal(t, c.want, standIn([]uint64{2, 3, 4, 5}, c.lastLeader, c.lastHeard, c.electing), name)
	}
	require.Zero(t, standIn(nil, self, 0, true))
}
