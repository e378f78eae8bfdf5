package shard

import "unsafe"

// moveBig moves the big blocks of entry e out of the chunks that are being emptied.
func (c *compaction) moveBig(e unsafe.Pointer) (cost int) {
	flags := flagsOf(e)
	if flags&(flagBigKey|flagBigValue) == 0 || isPacked(e) {
		return 0
	}
	p := unsafe.Add(e, entryHead)
	n, width := uvarintAt(p)
	p = unsafe.Add(p, width)
	if flags&flagBigKey != 0 {
		cost += c.moveBigBlock(e, unsafe.Add(p, 8), n, 0)
		n = 8 + handleBytes
	}
	if flags&flagBigValue != 0 {
		p = unsafe.Add(p, n+deadlineBytes(flags))
		n, width = uvarintAt(p)
		slack := 0
		if _, raw := typeOf(flags); raw {
			slack = n / spliceSlack // for the next APPEND
		}
		cost += c.moveBigBlock(e, unsafe.Add(p, width), n, slack)
	}
	return cost
}

// moveBigBlock moves a block of entry e with n bytes, whose handle is at p, if its chunk is being
// emptied. The new block has up to slack bytes of extra room if the old one had them.
func (c *compaction) moveBigBlock(e, p unsafe.Pointer, n, slack int) (cost int) {
	a := &c.ks.big
	from := handleAt(p)
	if !a.Leaving(from) {
		return 0
	}
	was := a.Size(from)
	to, cost := a.Move(from, n, slack)
	if to == from {
		c.tally.stayed++
		return 0
	}
	putUint64(p, uint64(to))
	c.ks.resized(e, a.Size(to)-was)
	c.tally.moved++
	return cost
}
