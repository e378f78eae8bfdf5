package backup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeGetsATailByDefault(t *testing.T) {
	t.Parallel()
	r := mirrorOf(newDirectory(), newDirectory())
	w := start(t, asNode, withResults).followNode(r.local, Options{Keep: 2, Mirror: r})
	for number := 2; number <= 4; number++ {
		require.Nil(t, w.payAndCommit())
		requireResults(t, r.local, 0, w.paid)
		requireResults(t, r.there, 0, w.paid)
		require.NotZero(t, w.f.SafeMilli())
		w.clock.AdvanceMilli(everyMilli)
		require.Equal(t, number, w.payAndCommit().Number)
	}
	require.True(t, w.f.AwaitsCommit())
	requireRefused(t, w.follower(w.d, Options{}).f.Copy(), "another backup with --follow")
}

func TestStoppedNodeThatIsBehindEndsNoFollower(t *testing.T) {
	t.Parallel()
	s, d := start(t, asNode), newDirectory()
	s.pay(1)
	behind := s.fs.Kill()
	s.pay(1)
	s.backUp(d, Options{})
	w := s.follower(d, Options{})
	w.f.store.FS = behind
	w.clock.AdvanceMilli(everyMilli)
	require.Nil(t, w.round())
	requireRefused(t, start(t).follower(copyOf(d), Options{}).f.Copy(), "has the backups of another store")
}
