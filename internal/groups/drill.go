package groups

// A drill is a group that was restored for a test. Its map has no address of the real cluster (slotmap.State.ForDrill),
// so it meets other groups only through cluster-join. Each message says whether it comes from a drill.

func (m *Machine) drill() bool {
	o := m.store.Ownership()
	return o != nil && o.State.Drill
}

// keepApart handles a message between a drill and a real group.
func (l *leader) keepApart(m *message) {
	if m.Drill {
		l.refuse(m, "it is a real group")
		return
	}
	if m.state != nil && m.To != 0 { // the drill has the address of a real group, so real clients are sent here
		l.noteExpected(m)
	}
	l.refuse(m, "the node at that address was restored with --drill")
}

func (l *leader) drillProblems() []string {
	if l.joining.realSeed == "" {
		return nil
	}
	return []string{"This group is a drill, but its cluster-join leads to a real group at " + l.joining.realSeed + ". Name only the groups of the drill"}
}
