package routing

import "slices"

// candidates returns the rules that can matter for a path, which is a result of Loose. A rule matters only if each of its
// names is somewhere in the path. An index of segments would not do, because services split a path in different ways.
func (t Table) candidates(host, loose string) (some Table) {
	var inPath pairSet
	inPath.add(loose)
	for _, r := range t {
		if !inPath.hasAll(&r.loosePairs) {
			continue
		}
		// Of a rule for another host, ambiguity reads only the path. So many tenants with one path need one rule.
		if r.Host == "" || r.Host == host || !slices.ContainsFunc(some, func(kept *Rule) bool { return kept.Path == r.Path }) {
			some = append(some, r)
		}
	}
	return some
}

// pairSet is a Bloom filter of the pairs of adjacent bytes in some texts. A text has all pairs of each of its parts.
type pairSet [4]uint64

func (s *pairSet) add(text string) {
	for i := 1; i < len(text); i++ {
		bit := text[i-1]*37 + text[i]
		s[bit/64] |= 1 << (bit % 64)
	}
}

func (s *pairSet) hasAll(other *pairSet) bool {
	return other[0]&^s[0]|other[1]&^s[1]|other[2]&^s[2]|other[3]&^s[3] == 0
}

func (p Pattern) pairs() (s pairSet) {
	for _, segment := range p {
		if segment != Parameter {
			s.add(segment)
		}
	}
	return s
}
