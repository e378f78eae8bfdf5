package tool

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// SlotMap follows the map of slots through a snapshot and a log. State is nil unless the store was ever one of several groups.
type SlotMap struct{ State *slotmap.State }

// Follow takes the map of a snapshot, or any later record. It fails if a start would refuse the map.
func (m *SlotMap) Follow(o *op.Op) error {
	if o.Code != op.Slots {
		return nil
	}
	state, err := slotmap.Decode(o.Value)
	if err == nil {
		m.State = state
	}
	return err
}

// SlotsIn returns the map of slots at the end of a snapshot file. It reads no keys.
func (t *Target) SlotsIn(file string) (m SlotMap, err error) {
	err = t.withSnapshot(file, func(r *snapshot.Reader) error { return r.LoadRecords(slotsSink{to: &m}) })
	return m, err
}

type slotsSink struct {
	ignore
	to *SlotMap
}

func (s slotsSink) Slots(o *op.Op) error                          { return s.to.Follow(o) }
func (s slotsSink) Record(_ journal.LSN, _ int64, o *op.Op) error { return s.to.Follow(o) }

// GroupReport is what a map of slots says about its own group.
type GroupReport struct {
	Cluster   slotmap.ID      `json:"cluster"`
	ID        slotmap.ID      `json:"id"`
	Groups    int             `json:"groups"` // of the cluster, with this one
	Slots     []slotmap.Range `json:"slots"`  // that it holds
	Importing *slotmap.Range  `json:"importing,omitempty"`
	Given     *slotmap.Range  `json:"given,omitempty"` // to a group that had not said yet that it has them
	Alone     bool            `json:"-"`               // see slotmap.State
}

// Group returns nil if there is no map.
func (m SlotMap) Group() *GroupReport {
	s := m.State
	if s == nil {
		return nil
	}
	g := &GroupReport{Cluster: s.Cluster, ID: s.Self, Groups: len(s.Others()) + 1, Alone: s.Alone()}
	g.Slots = append([]slotmap.Range{}, s.Runs.Held()...) // never null in JSON
	if s.Import != nil {
		g.Importing = &s.Import.Slots
	}
	if s.Given != nil {
		g.Given = &s.Given.Slots
	}
	return g
}

func (g *GroupReport) String() string {
	text := fmt.Sprintf("group %v (one of %d) with slots %s", g.ID, g.Groups, slotsText(g.Slots))
	if len(g.Slots) == 0 {
		text = fmt.Sprintf("group %v (one of %d) without slots", g.ID, g.Groups)
	}
	if g.Importing != nil {
		text += fmt.Sprintf(", importing %v", g.Importing)
	}
	if g.Given != nil {
		text += fmt.Sprintf(", handing over %v", g.Given)
	}
	return text
}

func slotsText(ranges []slotmap.Range) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return cmp.Or(strings.Join(texts, ","), "none")
}

func (l *lines) addGroup(g *GroupReport) {
	if g != nil {
		l.add("%v", g)
	}
}
