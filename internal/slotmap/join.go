package slotmap

import "slices"

// Join is the directive cluster-join, as cluster ports.
type Join struct {
	Named []string // in the order of the directive
	Seeds []string // those of Named that belong to other groups
}

// NamesAll tells whether the directive names this group and others. It is then taken to name all groups of the cluster.
func (j Join) NamesAll() bool { return 0 < len(j.Seeds) && len(j.Seeds) < len(j.Named) }

// NamedFirst tells whether the directive begins with this group.
func (j Join) NamedFirst() bool { return j.NamesAll() && !slices.Contains(j.Seeds, j.Named[0]) }

// Waits tells whether a group without a map must get one before it serves. A group with keys was serving before it got
// the directive, because a restored group has a map. It goes on if it can become the founder.
func (j Join) Waits(hasKeys func() bool) bool {
	return len(j.Seeds) > 0 && !(j.NamesAll() && hasKeys())
}
