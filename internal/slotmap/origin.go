package slotmap

// Sole returns the map of a group that holds all slots and has never met another one.
func Sole(g Group) *State {
	return &State{
		Version: Version, Cluster: g.ID, Self: g.ID, Consensus: g.ID, Groups: []Group{g},
		Runs: Runs{{Range: All, Owner: g.ID, Held: true}},
	}
}

// Joined tells whether the group has ever been one of several. s may be nil.
func (s *State) Joined() bool { return s != nil && len(s.Groups) > 1 }

// Founder returns the id of the group that had all slots at epoch 0.
func (s *State) Founder() ID {
	if s.Drill {
		return ^s.Cluster
	}
	return s.Cluster
}

// ForDrill returns a copy without any address. It has another cluster id, so that no real group takes it for its own.
// That id is the same in all groups of the drill.
func (s *State) ForDrill() *State {
	c := s.Clone()
	c.Cluster, c.Drill = ^s.Founder(), true
	for i := range c.Groups {
		c.Groups[i].Nodes = NoNodes()
	}
	return c
}

// NoNodes returns the nodes of a group whose addresses are not known. It has one empty node, because every release
// refuses a group without nodes.
func NoNodes() []Node { return []Node{{}} }

// Located tells whether the addresses of the group are known. In a drill they are not, until the group is heard of.
func (g *Group) Located() bool { return g.Contact() != Node{} }
