package lists

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// SORT reads keys that the request does not name: their names contain elements. So it locks all
// shards. In a cluster, Redis 7.2 refuses BY and GET for the same reason.

// sorting holds the options of SORT.
type sorting struct {
	by            pattern
	unsorted      bool // BY has no star: the elements stay in their order
	descending    bool
	alpha         bool
	offset, count int64 // a negative count means all
	get           []pattern
	store         bool
}

// argsOf returns how many arguments an option of SORT has.
func argsOf(option []byte) int {
	switch {
	case command.Is(option, "limit"):
		return 2
	case command.Is(option, "by"), command.Is(option, "get"), command.Is(option, "store"):
		return 1
	}
	return 0
}

// storeArg returns the position of SORT's destination, or 0. The last STORE counts.
func storeArg(args [][]byte) (position int) {
	for i := 2; i < len(args); i += 1 + argsOf(args[i]) {
		if command.Is(args[i], "store") && i+1 < len(args) {
			position = i + 1
		}
	}
	return position
}

func parseSort(c *command.Ctx) (s sorting, err error) {
	s.count = -1
	for options := c.Args[2:]; len(options) > 0; {
		name, end := options[0], 1+argsOf(options[0])
		if end > len(options) {
			return s, command.ErrSyntax
		}
		args := options[1:end]
		options = options[end:]
		switch {
		case command.Is(name, "asc"):
			s.descending = false
		case command.Is(name, "desc"):
			s.descending = true
		case command.Is(name, "alpha"):
			s.alpha = true
		case command.Is(name, "limit"):
			if s.offset, err = command.IntArg(args[0]); err != nil {
				return s, err
			}
			if s.count, err = command.IntArg(args[1]); err != nil {
				return s, err
			}
		case command.Is(name, "by"):
			if s.by = parsePattern(args[0]); s.by.star && !c.ReadsAnyKey() {
				return s, command.Error("ERR BY option of SORT denied due to insufficient ACL permissions.")
			}
			s.unsorted = s.unsorted || !s.by.star
		case command.Is(name, "get"):
			if !c.ReadsAnyKey() {
				return s, command.Error("ERR GET option of SORT denied due to insufficient ACL permissions.")
			}
			s.get = append(s.get, parsePattern(args[0]))
		case command.Is(name, "store") && c.Cmd.Flags&command.Write != 0:
			s.store = true
		default:
			return s, command.ErrSyntax
		}
	}
	if s.get == nil {
		s.get = []pattern{{self: true}}
	}
	return s, nil
}

// pattern names a string, or a field of a hash, for each element.
type pattern struct {
	self          bool // "#": the element itself
	star          bool // without one, it names nothing
	before, after []byte
	field         []byte // nil for a string
}

func parsePattern(arg []byte) (p pattern) {
	p.self = string(arg) == "#"
	p.before, p.after, p.star = bytes.Cut(arg, []byte("*"))
	if key, field, _ := bytes.Cut(p.after, []byte("->")); len(field) > 0 {
		p.after, p.field = key, field
	}
	return p
}

// lookup returns what the pattern names for an element, and sets k to its key.
func (p *pattern) lookup(c *command.Ctx, element []byte, k *shard.Key) (value []byte, found bool) {
	switch {
	case p.self:
		return element, true
	case !p.star:
		return nil, false
	}
	k.Set(slices.Concat(p.before, element, p.after))
	if p.field != nil {
		var hash shard.Collection
		if c.Tx.ReadCollection(k, shard.Hash, &hash) != nil {
			return nil, false
		}
		return hash.Get(p.field)
	}
	var v shard.Value
	found, err := c.ReadString(k, &v)
	return v.Bytes, found && err == nil
}

// checkSlots returns an error if a pattern names a key of another group, which would seem not to exist.
func (s *sorting) checkSlots(c *command.Ctx, items []item) error {
	if c.Tx.Ownership() == nil {
		return nil
	}
	for _, p := range append([]pattern{s.by}, s.get...) {
		for i := 0; p.star && i < len(items); i++ {
			if !c.Tx.Serves(shard.MakeKey(slices.Concat(p.before, items[i].element, p.after)).Slot) {
				return command.Error("ERR A pattern of SORT names a key in a slot of another group. Give the keys one hash tag")
			}
		}
	}
	return nil
}

// item is an element with what it is sorted by: first the number, then the text.
type item struct {
	element []byte
	number  float64
	text    []byte
}

func sort(c *command.Ctx) error {
	s, err := parseSort(c)
	if err != nil {
		return err
	}
	k := &c.Keys[0]
	t := shard.List
	if v, found := c.Tx.Peek(k); found && (v.Type == shard.Set || v.Type == shard.SortedSet) {
		t = v.Type
	}
	var all shard.Collection
	if err := c.Tx.ReadCollection(k, t, &all); err != nil {
		return err
	}
	if s.unsorted && t == shard.Set && s.store {
		// The order of a set has no meaning, so Redis does not store it.
		s.unsorted, s.alpha, s.by = false, true, pattern{}
	}
	items, err := s.items(c, t, &all)
	if err != nil {
		return err
	}
	if s.store {
		return s.storeResult(c, items)
	}
	return s.reply(c, items)
}

// items returns the elements that LIMIT selects, in their order.
func (s *sorting) items(c *command.Ctx, t shard.Type, all *shard.Collection) ([]item, error) {
	n := int64(all.Len())
	from := min(max(s.offset, 0), n)
	to := n
	if s.count >= 0 {
		to = from + min(s.count, n-from)
	}
	first, size, backwards := 0, int(n), false
	if s.unsorted && t != shard.Set {
		first, size, backwards = int(from), int(to-from), s.descending
		if backwards {
			first = int(n-from) - 1
		}
		from, to = 0, to-from
	}
	items := make([]item, 0, size)
	if t == shard.Set {
		for member := range c.Members(all) {
			items = append(items, item{element: bytes.Clone(member)}) // the next number overwrites it
		}
	} else if size > 0 {
		for element := range all.From(first, backwards) {
			if items = append(items, item{element: element}); len(items) == size {
				break
			}
		}
	}
	if err := s.checkSlots(c, items); err != nil {
		return nil, err
	}
	if !s.unsorted {
		for i := range items {
			if err := s.weigh(c, &items[i]); err != nil {
				return nil, err
			}
		}
		slices.SortStableFunc(items, s.compare)
	}
	return items[from:to], nil
}

var errNotNumbers error = command.Error("ERR One or more scores can't be converted into double")

// weigh sets what an element is sorted by. Without a value for BY, it comes first with ALPHA, and
// otherwise counts as 0.
func (s *sorting) weigh(c *command.Ctx, x *item) error {
	by, found := x.element, true
	if s.by.star {
		var k shard.Key
		by, found = s.by.lookup(c, x.element, &k)
	}
	if s.alpha {
		if x.text = by; found {
			x.number = 1
		}
		return nil
	}
	x.text = x.element
	// C's strtod takes an empty text for 0. It stops at a zero byte, and skips spaces in front of
	// a number.
	if by, _, _ = bytes.Cut(by, []byte{0}); len(by) == 0 {
		return nil
	}
	if x.number, found = command.ParseFloat(bytes.TrimLeft(by, " \t\n\v\f\r")); !found {
		return errNotNumbers
	}
	return nil
}

func (s *sorting) compare(a, b item) int {
	order := cmp.Or(cmp.Compare(a.number, b.number), bytes.Compare(a.text, b.text))
	if s.descending {
		return -order
	}
	return order
}

// reply sends the result. A list may have the same element many times. So a short request could
// ask for a long value any number of times, and the length of the result is limited (I12).
func (s *sorting) reply(c *command.Ctx, items []item) error {
	var k shard.Key
	from := len(c.Out.Buf)
	c.Out.Array(len(items) * len(s.get))
	for i := range items {
		for j := range s.get {
			p := &s.get[j]
			switch value, found := p.lookup(c, items[i].element, &k); {
			case !found:
				c.Out.Null()
			case p.self:
				c.Out.Bulk(value)
			default:
				c.ReplyBulk(&k, value)
			}
			if int64(len(c.Out.Buf)-from) > c.MaxBulk() {
				return command.ErrReplyTooLong
			}
		}
	}
	return nil
}

// storeResult stores the result as a list. Values that do not exist become empty elements.
func (s *sorting) storeResult(c *command.Ctx, items []item) error {
	var k shard.Key
	e := c.Tx.Elements()
	for i := range items {
		for j := range s.get {
			value, _ := s.get[j].lookup(c, items[i].element, &k)
			if e.Member(value); int64(len(e.Bytes)) > c.MaxBulk() {
				return command.ErrTooLong
			}
		}
	}
	return c.StoreResult(&c.Keys[1], shard.List, e, shard.EventSortStore)
}
