package inbox

import "slices"

// SecretList has the names of the secrets that one configuration has listed together for an inbox.
type SecretList struct {
	Service string
	Secrets []string
	Former  []string // the service is known to have had these before
}

// Known returns the secrets that the service of l is known to have had: its own, and those of each list that has its
// name or one of its known secrets. A list with another name never counts (E3).
func (l SecretList) Known(lists []SecretList) []string {
	known := slices.Concat(l.Secrets, l.Former)
	isOurs := func(other SecretList) bool {
		if l.Service != "" && other.Service != "" {
			return l.Service == other.Service
		}
		return slices.ContainsFunc(other.Secrets, func(name string) bool { return slices.Contains(known, name) })
	}
	lists = slices.Clone(lists)
	for {
		i := slices.IndexFunc(lists, isOurs)
		if i < 0 {
			return known
		}
		known = slices.Concat(known, lists[i].Secrets, lists[i].Former)
		lists = slices.Delete(lists, i, i+1)
	}
}
