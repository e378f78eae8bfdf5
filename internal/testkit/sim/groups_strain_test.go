package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A client writes more in each round than a window holds.
func TestBusySlotMoves(t *testing.T) {
	f, source, target := calmFleet(t, 0)
	for _, key := range []string{"{k}a", "{k}b", "{k}c"} {
		source.say("SET " + key + " " + strings.Repeat("x", 3000))
	}
	move, written := source.move(target), 0
	for {
		reply := source.tell("APPEND", "{k}log", strings.Repeat("x", 8000)).reply()
		if strings.HasPrefix(reply, "-MOVED") {
			break
		}
		require.Equal(t, ":", reply[:1], reply)
		written++
		require.Less(t, written, 50, "the move does not catch up")
		f.round(0)
	}
	move.succeeds()
	require.Equal(t, fmt.Sprintf(":%d\r\n", 8000*written), target.say("STRLEN {k}log"))
}

func TestBrakeLetsGoWhenTheTargetStops(t *testing.T) {
	f, source, target := calmFleet(t, 0)
	f.hold("have")
	move := source.move(target)
	f.held("have")
	source.say("SET {k}a " + strings.Repeat("x", 3000))
	f.hold()
	f.held("records")
	source.say("SET {k}a " + strings.Repeat("x", 50_000))
	f.until("the brake", source.server().eng.Store.Frozen)
	f.hold("have")
	source.hasK()
	require.True(t, move.waits())
	f.hold()
	move.succeeds()
}

// As when all machines are replaced, and keep their disks. Only cluster-join has a new address.
func TestAllGroupsGetNewAddresses(t *testing.T) {
	f, source, target := calmFleet(t, 0)
	for _, g := range f.groups {
		for _, n := range g.nodes {
			n.site.address = "new-" + n.site.address
			f.sites[n.site.address] = n.site
		}
	}
	f.withhold = func(m *mail) bool { return !strings.HasPrefix(m.to, "new-") }
	target.join = []string{source.nodes[0].site.address}
	f.wait(8000)
	require.Contains(t, target.say("GET k"), " new-")
	source.move(target).succeeds()
}

// The target can store a value only when it has all of it. For a large one that takes longer than a freeze may last.
func TestLargeValueIsStoredBeforeTheFreeze(t *testing.T) {
	f, source, target := calmFleet(t, 0)
	f.watch = func(m *mail) {
		if m.Seal != nil {
			require.EqualValues(t, 1, target.server().eng.Store.HiddenKeys())
		}
	}
	for i := range 4 { // so that the value ends in each part of a window
		source.say("SET k " + strings.Repeat("x", 4000+256*i))
		source.move(target).succeeds()
		f.rest()
		source, target = target, source
	}
}

func TestFirstGroupAsksForSeeds(t *testing.T) {
	f, source, _ := calmFleet(t, 0)
	warnings := slices.DeleteFunc(f.events, func(event string) bool { return !strings.Contains(event, "to its cluster-join") })
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], source.name)
}

// A scan that has ended with the epoch of its beginning has seen all slots that any group assigns to this one.
func TestEpochShowsAScanThatSlotsHaveMoved(t *testing.T) {
	f, source, target := calmFleet(t, 0)
	epochs := map[*group]int{}
	grows := func(g *group) {
		t.Helper()
		_, rest, _ := strings.Cut(g.say("CLUSTER INFO"), "cluster_my_epoch:")
		epoch, _ := strconv.Atoi(strings.Fields(rest)[0])
		require.Greater(t, epoch, epochs[g])
		epochs[g] = epoch
	}
	scan := func(cursor string) string { return textOf(itemsOf(target.say("SCAN " + cursor + " COUNT 100000"))[0]) }
	grows(source)
	grows(target)
	f.hold("given", "tell")
	move := source.move(target)
	f.held("given")
	grows(source)
	grows(target)
	cursor := scan("0")
	require.NotEqual(t, "0", cursor)
	f.hold()
	move.succeeds()
	require.Equal(t, "0", scan(cursor))
	grows(target)
}

func TestImportedRecordsLeaveTheMemoryDuringTheMove(t *testing.T) {
	f := newFleet(t, 1)
	f.onDisk = true
	source, target := f.add(1, 0), f.add(3, 0)
	f.rest()
	accept := func(key string) {
		token := textOf(itemsOf(source.say("DEDUP " + key + " CLAIM 60000"))[1])
		require.Contains(t, source.tell("DEDUP", key, "ACCEPT", token, "RESULT", strings.Repeat("x", 2000)).reply(), ":1")
	}
	accept("{k}before")
	f.hold("have")
	source.move(target)
	f.held("have")
	accept("{k}during")
	f.hold("ready")
	f.held("ready")
	f.wait(300)
	for _, n := range target.nodes {
		stepMover(n.eng, 100, true)
		require.Greater(t, n.eng.Store.Placement().OnDiskBytes, int64(4000))
	}
}
