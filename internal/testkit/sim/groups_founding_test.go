package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// How a cluster is founded, and what empty groups, early backups and drills may serve.

// namedFleet starts groups of these sizes, whose cluster-join names them all.
func namedFleet(t *testing.T, sizes ...int) *fleet {
	f := newFleet(t, 1)
	for _, nodes := range sizes {
		f.add(nodes, 0)
	}
	nameAll(f.groups...)
	return f
}

func (g *group) cutOff()    { g.apartNano = 1 << 62 }
func (g *group) reconnect() { g.apartNano = 0 }

func (g *group) servesNothing(problem string) {
	g.t.Helper()
	require.Contains(g.t, g.say("SET k w"), "-CLUSTERDOWN")
	require.Error(g.t, g.server().srv.Unserving())
	require.Contains(g.t, strings.Join(g.report().Problems, "\n"), problem)
}

// handOver makes a node lead that has got its data from the first one.
func (g *group) handOver() {
	old := g.server()
	old.eng.Group().HandOver(2)
	g.f.until("another leader", func() bool { return g.server() != nil && g.server() != old })
}

func TestFirstNamedGroupFoundsWhenAllHaveAnswered(t *testing.T) {
	f := namedFleet(t, 1, 3, 1)
	late, first := f.groups[2], f.groups[1]
	nameAll(first, f.groups[0], late)
	late.cutOff()
	f.wait(20_000)
	first.servesNothing("have not: " + late.nodes[0].site.address)
	f.groups[0].servesNothing("waits")
	late.reconnect()
	f.rest()
	require.Equal(t, "+OK\r\n", first.say("SET k v"))
	require.NoError(t, late.server().srv.Unready())
	require.Empty(t, f.warnings)
}

// hapax cluster would take such a group for the whole cluster, and all others for forgotten.
func TestAJoiningGroupNeverReportsThatItIsAlone(t *testing.T) {
	f := namedFleet(t, 1, 3)
	var r *slotmap.Report
	f.until("the second group has joined", func() bool {
		r = f.groups[1].report()
		return r != nil && !r.Joining
	})
	require.True(t, r.State.Joined())
}

func TestGroupWithKeysGoesOnAndFounds(t *testing.T) {
	f := newFleet(t, 1)
	old := f.add(3, 0)
	old.say("SET k v")
	fresh := f.add(1, 0)
	nameAll(fresh, old)
	fresh.cutOff()
	old.hasK()
	old.server().dueNano = 0
	f.wait(1000)
	require.Equal(t, ":1\r\n", old.say("DEL k"))
	f.withhold = func(m *mail) bool { return m.Kind == "probe" && m.from.c.group == old }
	fresh.reconnect()
	f.wait(5000)
	require.Equal(t, "+OK\r\n", old.say("SET k v"))
	f.hold()
	f.rest()
	old.hasK()
	require.Empty(t, f.warnings)
}

func TestListsThatFoundNothing(t *testing.T) {
	for problem, change := range map[string]func(a, b *group){
		"name themselves first":        func(_, b *group) { slices.Reverse(b.join) },
		"also names the cluster port":  func(_, b *group) { b.join = append(b.join, "third:6379") },
		"name the nodes of all groups": func(a, b *group) { a.join, b.join = a.join[1:], b.join[:1] },
	} {
		f := namedFleet(t, 1, 1)
		change(f.groups[0], f.groups[1])
		f.wait(5000)
		f.groups[0].servesNothing(problem)
		f.groups[1].servesNothing("")
	}
}

func TestRefusalEndsWithItsCause(t *testing.T) {
	f := namedFleet(t, 1, 1, 1)
	first, second, third := f.groups[0], f.groups[1], f.groups[2]
	third.cutOff()
	f.wait(2000)
	backup := second.backUp()
	second.stop()
	second.foundFrom(1, backup, datadir.Restored{Drill: true})
	f.wait(2000)
	first.servesNothing("--drill")
	second.empty()
	f.wait(6000)
	first.servesNothing("have not: " + third.nodes[0].site.address)
}

func TestTwoGroupsWithKeysFoundNothing(t *testing.T) {
	f := newFleet(t, 1)
	a := f.add(1, 0)
	a.say("SET k v")
	backup, b := a.backUp(), f.add(1, 0)
	nameAll(a, b)
	b.restore(backup)
	f.wait(5000)
	b.servesNothing("have keys")
	a.hasK()
}

func TestEmptiedFounderServesNothing(t *testing.T) {
	f := namedFleet(t, 1, 1, 1)
	first, second, third := f.groups[0], f.groups[1], f.groups[2]
	f.rest()
	first.say("SET k v")
	ofFirst, ofSecond := first.backUp(), second.backUp()
	third.cutOff()
	first.empty()
	second.empty()
	f.wait(20_000)
	first.servesNothing("have not: " + third.nodes[0].site.address)

	t.Log("the answer of the second group is no longer true when the third one answers")
	second.cutOff()
	second.restore(ofSecond)
	f.wait(4000)
	third.empty()
	third.reconnect()
	f.wait(4000)
	first.servesNothing("have not: " + second.nodes[0].site.address)

	second.reconnect()
	f.wait(2000)
	first.servesNothing("restore its backup")
	first.restore(ofFirst)
	f.remove(third)
	f.wait(6000)
	require.Equal(t, "+OK\r\n", second.say("CLUSTER FORGETGROUP "+third.id.String()))
	f.rest()
	first.hasK()
}

// earlyBackup returns a backup from before the join. Since then, k has changed and moved.
func earlyBackup(t *testing.T) (f *fleet, first, second *group, backup *vfstest.Mem) {
	f = newFleet(t, 1)
	first = f.add(3, 0)
	first.say("SET k old")
	first.say("SET stays v")
	backup, second = first.backUp(), f.add(1, 0)
	f.rest()
	first.say("SET k v")
	first.move(second).succeeds()
	f.rest()
	return f, first, second, backup
}

func TestEarlyBackupWaitsAndRejoins(t *testing.T) {
	f, first, second, backup := earlyBackup(t)
	nameAll(first, second)
	second.cutOff()
	first.restore(backup)
	f.wait(5000)
	first.handOver()
	f.wait(10_000)
	first.servesNothing("have not")
	second.reconnect()
	f.rest()
	require.Contains(t, first.say("GET k"), "-MOVED")
	require.Equal(t, "$1\r\nv\r\n", first.say("GET stays"))
	second.move(first).succeeds()
	first.hasK()

	t.Log("a slot that has come back is newer than the backup")
	f.rest()
	first.restore(backup)
	f.wait(12_000)
	require.Contains(t, first.say("GET k"), "not served")
}

func TestEarlyBackupWithoutClusterJoin(t *testing.T) {
	f, first, second, backup := earlyBackup(t)
	first.restore(backup)
	f.wait(5000)
	second.cutOff()
	f.wait(15_000)
	first.servesNothing("name all groups in cluster-join")

	t.Log("a backup that has the id of its group needs no cluster-join")
	second.reconnect()
	first.stop()
	first.foundFrom(1, backup, datadir.Restored{Consensus: uint64(first.id)})
	f.rest()
	second.hasK()
	require.Equal(t, "$1\r\nv\r\n", first.say("GET stays"))
}

func TestUnknownBackupDoesNotReplaceTheFounder(t *testing.T) {
	f, first, second, backup := earlyBackup(t)
	first.cutOff()
	stranger := f.add(1, 0)
	stranger.restore(backup)
	f.wait(12_000)
	stranger.servesNothing("A new group needs empty directories")
	f.remove(stranger)
	first.reconnect()
	f.rest()
	second.hasK()
}

func TestRestoredSingleGroupServesAndGrows(t *testing.T) {
	f := newFleet(t, 1)
	g := f.add(1, 0)
	g.say("SET k v")
	for range 2 { // the second backup has the map that the first restore has made
		g.restore(g.backUp())
		f.wait(2500)
		g.servesNothing("listens for other groups")
		f.rest()
		g.hasK()
	}
	require.Empty(t, f.warnings)
	target := f.add(1, 0)
	f.rest()
	g.move(target).succeeds()
}

func TestLoneDrillLeavesTheRealClusterAlone(t *testing.T) {
	f, first, second, _ := earlyBackup(t)
	backup := first.backUp()
	first.cutOff()
	drill := f.drill(3, backup)
	f.watch = func(m *mail) { require.False(t, m.from.c.group == drill, "a mail to %s", m.to) }
	f.wait(10_000)
	drill.handOver()
	require.Equal(t, "$1\r\nv\r\n", drill.say("GET stays"))
	require.Contains(t, drill.say("GET k"), "This is a drill")
	require.NotContains(t, drill.say("CLUSTER NODES")+drill.say("CLUSTER GROUPS"), second.name)
	require.Contains(t, drill.say("CLUSTER MOVESLOTS 0 0 "+second.id.String()), "not in this drill")
	require.NotEqual(t, second.report().State.Cluster, drill.report().State.Cluster)
	require.Empty(t, drill.report().Problems)

	t.Log("it has the cluster-join of the real group")
	f.watch, drill.join = nil, []string{second.nodes[0].site.address}
	f.wait(10_000)
	require.Contains(t, drill.report().Problems[0], "leads to a real group")
	first.reconnect()
	f.rest()
}

func TestDrillsFindEachOther(t *testing.T) {
	f, first, second, _ := earlyBackup(t)
	a, b := f.drill(1, first.backUp()), f.drill(1, second.backUp())
	a.id = first.id
	nameAll(a, b)
	f.wait(6000)
	require.Contains(t, a.say("GET k"), b.name)
	b.move(a).succeeds()
	a.hasK()
	f.rest()
	second.hasK()
}

func TestDrillWithoutAMapTakesNoRealGroupIn(t *testing.T) {
	f := newFleet(t, 1)
	original := f.add(1, 0)
	original.say("SET k v")
	drill, fresh := f.drill(1, original.backUp()), f.add(1, 0)
	fresh.join = []string{drill.nodes[0].site.address}
	f.wait(8000)
	drill.hasK()
	fresh.servesNothing("--drill")
}

func TestDrillAtARealAddressServesNothing(t *testing.T) {
	f, source, _ := calmFleet(t, 0)
	backup := source.backUp()
	source.stop()
	source.foundFrom(1, backup, datadir.Restored{Drill: true})
	f.wait(10_000)
	source.servesNothing("Give the drill other addresses")
	source.restore(backup)
	f.rest()
	source.hasK()
}

func TestAGroupWithoutClusterJoinAdmitsNoOther(t *testing.T) {
	f := newFleet(t, 1)
	first, second := f.add(1, 0), f.add(1, 0)
	first.foundWith = nil
	f.until("the second group is refused", func() bool {
		return second.server() != nil && strings.Contains(strings.Join(second.report().Problems, "\n"), "because it has no cluster-join")
	})
	require.Equal(t, "+OK\r\n", first.say("SET k v"))
	second.servesNothing("Name all groups in its cluster-join")

	nameAll(first, second)
	f.until("the second group, which has kept asking, joins", func() bool { return second.committed != nil && second.committed.Joined() })
}
