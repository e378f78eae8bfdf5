package rdb

import (
	"encoding/binary"
	"slices"

	"github.com/hapaxkv/hapax/internal/op"
)

// stream reads a stream: nodes with entries, then its state and its consumer groups. Later encodings
// add something to earlier ones.
func (v *values) stream(as encoding) {
	v.last, v.entries = op.StreamID{}, 0
	v.each(v.streamNode)
	state := op.StreamElement{Part: op.StreamState}
	c := &state.Counts
	c.Added = v.count() // the length
	v.check(c.Added == v.entries)
	state.Last = v.id()
	if as >= stream2 {
		v.id() // the first entry
		c.Deleted, c.Added = v.id(), v.count()
	}
	if v.last.Compare(state.Last) > 0 {
		v.fail(ErrFormat)
	}
	groups := map[string]bool{}
	for n := v.count(); n > 0 && v.err == nil; n-- {
		v.group(as, &state, groups)
	}
	if as >= stream4 {
		v.messages(&state)
	}
	v.e.Stream(&state)
}

// named adds an element with names. Each element repeats the names of what it belongs to, so they count
// against the limit.
func (v *values) named(x *op.StreamElement) {
	for _, name := range [...][]byte{x.Group, x.Consumer, x.Producer, x.Message} {
		if len(name) > op.MaxStreamNameBytes {
			v.fail(ErrLongName)
		}
		v.spend(len(name))
	}
	v.e.Stream(x)
	v.added()
}

// unique fails if the name of a group or consumer was seen before. The store would mix the two.
func (v *values) unique(seen map[string]bool, name []byte) {
	v.check(!seen[string(name)])
	seen[string(name)] = true
}

// id reads an id whose numbers are written like lengths.
func (v *values) id() op.StreamID { return op.StreamID{Milli: v.count(), Seq: v.count()} }

// rawID reads an id of fixed length.
func (v *values) rawID() op.StreamID { return idIn(v.take(idBytes)) }

const idBytes = 16

func idIn(b []byte) op.StreamID {
	if len(b) != idBytes {
		return op.StreamID{}
	}
	return op.StreamID{Milli: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

// nodeReader reads the listpack of a node. After the first error it returns zeros.
type nodeReader struct {
	packed
	item
	ok bool
}

func (r *nodeReader) element() *item {
	if r.ok {
		r.ok, _ = r.read(&r.item)
	}
	return &r.item
}

func (r *nodeReader) integer() int64 {
	if x := r.element(); r.ok && x.text == nil {
		return x.number
	}
	r.ok = false
	return 0
}

// Flags of an entry.
const (
	entryDeleted    = 1
	entrySameFields = 2 // it has the field names of the master entry
)

// streamNode reads a node. Its listpack begins with a master entry: how many entries it has and how
// many of them are deleted, and then the field names of the first entry. The ids of entries are
// counted from the id of the node.
func (v *values) streamNode() {
	key := v.string()
	v.check(len(key) == idBytes)
	base := idIn(key)
	p, ok := openListpack(v.string())
	r := &nodeReader{packed: p, ok: ok && v.err == nil}
	count, deleted := r.integer(), r.integer()
	v.text = v.text[:0]
	names := v.fieldNames(r)
	r.integer() // ends the master entry
	kept := len(v.text)
	for n := uint64(count) + uint64(deleted); n > 0 && r.ok; n-- {
		v.text = v.text[:kept]
		v.streamEntry(r, base, names)
	}
	more, ok := r.read(&r.item)
	v.check(r.ok && ok && !more)
}

// keep copies an element, because the next one is read into the same item.
func (v *values) keep(x *item) []byte {
	at := len(v.text)
	v.text = append(v.text, x.bytes()...) // earlier elements stay where they are, even if text moves
	return v.text[at:len(v.text):len(v.text)]
}

func (v *values) fieldNames(r *nodeReader) (names [][]byte) {
	for n := r.integer(); n > 0 && r.ok; n-- {
		names = append(names, v.keep(r.element()))
	}
	return names
}

func (v *values) streamEntry(r *nodeReader, base op.StreamID, names [][]byte) {
	flags := r.integer()
	id := op.StreamID{Milli: base.Milli + uint64(r.integer()), Seq: base.Seq + uint64(r.integer())}
	v.pairs = v.pairs[:0]
	if flags&entrySameFields != 0 {
		for _, name := range names {
			v.pairs = append(v.pairs, name, v.keep(r.element()))
			r.ok = r.ok && v.spend(len(name))
		}
	} else {
		for n := r.integer(); n > 0 && r.ok; n-- {
			name := v.keep(r.element())
			v.pairs = append(v.pairs, name, v.keep(r.element()))
		}
	}
	r.integer() // how many elements the entry has, for reading backwards
	if !r.ok || flags&entryDeleted != 0 {
		return
	}
	if len(v.pairs) == 0 || id.Compare(v.last) <= 0 {
		r.ok = false
		return
	}
	v.last = id
	v.entries++
	v.e.BeginEntry(id, len(v.pairs)/2)
	for i := 0; i < len(v.pairs); i += 2 {
		v.e.Pair(v.pairs[i], v.pairs[i+1])
	}
	v.added()
}

// pendingEntry is an entry that a group has delivered.
type pendingEntry struct {
	id        op.StreamID
	timeMilli int64
	count     uint64
	owned     bool // a consumer has it
}

// group reads a consumer group: all its pending entries, and then its consumers with the ids of
// theirs.
func (v *values) group(as encoding, state *op.StreamElement, seen map[string]bool) {
	g := op.StreamElement{Part: op.StreamGroup, Group: v.string(), Last: v.id(), Read: -1}
	if as >= stream2 {
		g.Read = int64(v.count())
	} else if g.Last == state.Last {
		g.Read = int64(state.Counts.Added)
	}
	v.unique(seen, g.Group)
	v.named(&g)
	var all []pendingEntry
	for n := v.count(); n > 0 && v.err == nil; n-- {
		p := pendingEntry{id: v.rawID(), timeMilli: v.time(), count: v.count()}
		if len(all) > 0 && p.id.Compare(all[len(all)-1].id) <= 0 {
			v.fail(ErrFormat)
		}
		all = append(all, p)
	}
	owned, consumers := 0, map[string]bool{}
	for n := v.count(); n > 0 && v.err == nil; n-- {
		owned += v.consumer(as, g.Group, all, consumers)
	}
	if as >= stream5 {
		owned += v.released(g.Group, all)
	}
	if owned != len(all) {
		v.fail(ErrFormat)
	}
}

// time reads a time in Unix milliseconds.
func (v *values) time() int64 {
	t := int64(v.uint64())
	if t < 0 {
		v.fail(ErrFormat)
	}
	return t
}

// consumer reads a consumer and returns how many entries it has pending.
func (v *values) consumer(as encoding, group []byte, all []pendingEntry, seen map[string]bool) (owned int) {
	c := op.StreamElement{Part: op.StreamConsumer, Group: group, Consumer: v.string(), TimeMilli: v.time()}
	c.ActiveMilli = c.TimeMilli
	if as >= stream3 {
		if c.ActiveMilli = int64(v.uint64()); c.ActiveMilli < -1 {
			v.fail(ErrFormat)
		}
	}
	v.unique(seen, c.Consumer)
	v.named(&c)
	return v.pending(&c, all)
}

// released reads the entries that XNACK of Redis 8.8 has taken from their consumers. They go to a
// consumer without a name, so that others can claim them.
func (v *values) released(group []byte, all []pendingEntry) (n int) {
	if !v.has(1) || v.b[0] == 0 {
		v.byte()
		return 0
	}
	c := op.StreamElement{Part: op.StreamConsumer, Group: group, ActiveMilli: -1}
	v.named(&c)
	return v.pending(&c, all)
}

// pending reads the ids of a consumer's pending entries and returns their number.
func (v *values) pending(c *op.StreamElement, all []pendingEntry) (n int) {
	for left := v.count(); left > 0 && v.err == nil; left-- {
		id := v.rawID()
		at, found := slices.BinarySearchFunc(all, id, func(p pendingEntry, id op.StreamID) int { return p.id.Compare(id) })
		if !found || all[at].owned {
			v.fail(ErrFormat)
			break
		}
		all[at].owned = true
		v.named(&op.StreamElement{Part: op.StreamPending, Group: c.Group, ID: id, Consumer: c.Consumer,
			TimeMilli: all[at].timeMilli, Count: all[at].count})
		n++
	}
	return n
}

// messages reads the message ids that producers have used. Redis does not store when it forgets
// them, but counts from the time in the id of the entry.
func (v *values) messages(state *op.StreamElement) {
	c := &state.Counts
	seconds := v.count()
	v.check(seconds >= 1 && seconds <= op.MaxKeepSeconds)
	if seconds != op.DefaultKeepSeconds {
		c.KeepSeconds = seconds
	}
	// IDMP-MAXSIZE is not taken over. Redis forgets message ids at this limit, which is 100 by default.
	// Hapax would refuse entries there, and so stop every busy producer.
	v.count()
	for n := v.count(); n > 0 && v.err == nil; n-- {
		producer := v.string()
		for n := v.count(); n > 0 && v.err == nil; n-- {
			m := op.StreamElement{Part: op.StreamMessage, Producer: producer, Message: v.string(), Last: v.id()}
			m.TimeMilli = int64(min(m.Last.Milli, op.MaxMessageMilli-seconds*1000) + seconds*1000)
			v.named(&m)
		}
	}
	c.Messages, c.Repeats = v.count(), v.count()
}
