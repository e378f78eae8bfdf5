package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

func TestSlowDisk(t *testing.T) {
	type moment struct {
		second, ownMicro int64
		other            peers.Hello
		member           replica.Peer
	}
	for name, test := range map[string]struct {
		change      func(m *moment)
		slowSeconds int
		handsOverAt []int64
	}{
		"all the time":        {func(*moment) {}, 690, []int64{60, 660}},
		"all disks alike":     {func(m *moment) { m.other.SyncMicro = 100_000 }, 0, nil},
		"slower but fast":     {func(m *moment) { m.ownMicro = 10_000 }, 0, nil},
		"an unknown speed":    {func(m *moment) { m.other.SyncMicro = 0 }, 0, nil},
		"short stalls":        {func(m *moment) { m.ownMicro *= min(m.second%10, 1) }, 0, nil},
		"less than a minute":  {func(m *moment) { m.ownMicro *= min(m.second%50, 1) }, 14 * 39, nil},
		"other has no vote":   {func(m *moment) { m.member.Voter = false }, 690, nil},
		"other is damaged":    {func(m *moment) { m.other.Damaged = true }, 690, nil},
		"other is behind":     {func(m *moment) { m.member.CaughtUp = m.second >= 200 }, 690, []int64{200}},
		"other has just left": {func(m *moment) { m.other.HandedOver = m.second < 600 }, 690, []int64{600}},
	} {
		var w diskWatch
		var handsOverAt []int64
		slowSeconds := 0
		for second := range int64(700) {
			m := moment{second, 200_000, peers.Hello{Node: 2, Leader: 1, SyncMicro: 500}, replica.Peer{ID: 2, Voter: true, Active: true, Informed: true, CaughtUp: true}}
			test.change(&m)
			answers := []peers.Hello{m.other}
			if w.compare(second*1e9, m.ownMicro, answers) {
				slowSeconds++
			}
			if w.chooseSuccessor(second*1e9, answers, []replica.Peer{m.member}) == 2 {
				handsOverAt = append(handsOverAt, second)
			}
		}
		require.Equal(t, test.slowSeconds, slowSeconds, name)
		require.Equal(t, test.handsOverAt, handsOverAt, name)
	}
}
