package sim

import (
	"fmt"
	"slices"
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
	target.seeds = []string{source.nodes[0].site.address}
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
