package keypack

// candidates finds the common patterns among any number of rare ones, in 32 KB. A hash chooses a set, which counts
// several patterns side by side. With one counter for a set, two common patterns would cancel each other out.
type candidates [1024][8]candidate

// candidate counts the keys of one pattern, less the keys that found its set full.
type candidate struct {
	hash uint16
	lead uint8
}

// isCommon counts a key of the pattern with this hash, and tells whether its lead has reached repeats. A collision of
// hashes can only waste a place.
func (all *candidates) isCommon(hash uint64, repeats uint8) bool {
	set, high := &all[hash%uint64(len(all))], uint16(hash>>48)
	var c *candidate
	for i := range set {
		if set[i].hash == high {
			c = &set[i]
			break
		}
		if set[i].lead == 0 {
			c = &set[i]
		}
	}
	if c == nil {
		for i := range set {
			set[i].lead--
		}
		return false
	}
	c.hash, c.lead = high, c.lead+1
	if c.lead < repeats {
		return false
	}
	c.lead = 0
	return true
}
