package sim

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// loneFleet returns two groups of one node. The source has all slots and k.
func loneFleet(t *testing.T) (f *fleet, source, target *group) {
	f = newFleet(t, 1)
	source, target = f.add(1, 0), f.add(1, 0)
	f.rest()
	require.Equal(t, "+OK\r\n", source.say("SET k v"))
	return f, source, target
}

// setGone moves the directory of the group's only node away, or back.
func (g *group) setGone(gone bool) {
	n := g.nodes[0]
	n.fs.Displace(gone)
	require.Equal(g.t, gone, n.eng.CheckDir() != nil)
	require.NoError(g.t, n.eng.Err())
}

func TestAGroupWithoutItsDirectoryMovesNoSlots(t *testing.T) {
	for _, c := range []struct{ side, before, reply string }{
		{"source", "", "This group moves no slots, because the data directory was removed"},
		{"source", "ready", "This group moves no slots, because the data directory was removed"},
		{"target", "", "refuses the slots: the data directory was removed"},
		{"target", "records", "refuses the slots: the data directory was removed"},
	} {
		t.Run(c.side+" "+c.before, func(t *testing.T) {
			f, source, target := loneFleet(t)
			lost := map[string]*group{"source": source, "target": target}[c.side]
			if f.hold(c.before); c.before == "" {
				lost.setGone(true)
			}
			move := source.move(target)
			if c.before != "" {
				f.held(c.before)
				lost.setGone(true)
			}
			if c.before == "ready" {
				f.hold() // it arrives before the source's next step
			}
			require.Contains(t, move.reply(), c.reply)
			f.hold()
			source.hasK()
			require.Contains(t, lost.say("CLUSTER TAKESLOTS 0 0"), "This group moves no slots")

			lost.setGone(false)
			f.rest()
			source.move(target).succeeds()
			target.hasK()
		})
	}
}

// Otherwise the source would delete the last copy that is on a disk.
func TestAReadyTargetWithoutItsDirectoryWaits(t *testing.T) {
	f, source, target := loneFleet(t)
	f.hold("given")
	move := source.move(target)
	f.held("given")
	target.setGone(true)
	f.hold()
	f.wait(5000)
	require.False(t, target.holds(slotOfK))
	require.EqualValues(t, 1, source.server().eng.Store.HiddenKeys())

	target.setGone(false)
	move.succeeds()
	target.hasK()
}

func TestAGroupWithoutItsDirectoryAdmitsNoGroup(t *testing.T) {
	f, first, second := loneFleet(t)
	first.setGone(true)
	second.setGone(true)
	third := f.add(1, 0)
	f.wait(5000)
	third.servesNothing("the data directory was removed")
	first.setGone(false)
	second.setGone(false)
	f.rest()
}

// A rescue copies the records that arrive meanwhile. These are too large to stay in memory.
func TestAnOnlyMemberReadsItsEntriesFromTheOpenLog(t *testing.T) {
	f, g, _ := loneFleet(t)
	n, keys := g.nodes[0], []string{"a", "b", "c"}
	for _, key := range keys {
		require.Contains(t, g.say("IDEM "+key+" BEGIN f o 60000"), "acquired")
	}
	g.setGone(true)
	segments, err := n.mem.List(path.Join(dataDir, datadir.WALDir))
	require.NoError(t, err)
	for _, name := range segments {
		require.NoError(t, n.mem.Remove(path.Join(dataDir, datadir.WALDir, name)))
	}
	from := n.eng.Last() + 1
	for _, key := range keys {
		require.Equal(t, ":1\r\n", g.say("IDEM "+key+" COMPLETE f o "+strings.Repeat("r", 2000)))
	}
	f.wait(200)
	require.NoError(t, n.eng.Group().Records(from, n.eng.Last(), func(journal.LSN, int64, []byte) error { return nil }))
}
