package lua

import (
	"hash/maphash"
	"math"
	"math/bits"
)

// Table is a table of Lua. Its order is the order of insertion, so that scripts are
// deterministic.
type Table struct {
	kind     kind
	readonly bool
	seen     seenBy
	numbers  int32 // how many entries have a positive whole number as key
	machine  *Machine
	meta     *Table

	array []Value // the values of the keys 1 to len(array). The last one is not nil

	// All other keys. An entry whose value is nil stays until the entries are full, so that
	// a script may remove keys while it goes through the table.
	entries []entry
	buckets []int32 // by hash: number of the newest entry + 1. Empty for a few entries
}

type entry struct {
	key, value Value
	hash       uint32
	older      int32 // next entry of the same bucket, + 1
}

// scannedEntries is how many entries are searched one by one, without buckets.
const scannedEntries = 8

func (m *Machine) newTable(arraySize, entries int) *Table {
	t := m.mem.tables.one(&m.mem)
	t.kind, t.machine = kindTable, m
	if arraySize > 0 {
		t.array = m.mem.values.take(&m.mem, arraySize)[:0]
	}
	if entries > scannedEntries {
		t.resize(entries)
	} else if entries > 0 {
		t.entries = m.mem.entries.take(&m.mem, entries)[:0] // see makeRoom
	}
	return t
}

func hashOf(key Value) uint32 {
	if key.isString() {
		return key.text().hashed()
	}
	return uint32(maphash.Comparable(hashSeed, key.n^uint64(key.address())))
}

// getText returns the value of a string key.
func (t *Table) getText(key *text) Value {
	if i := t.find(key.value(), key.hashed()); i >= 0 {
		return t.entries[i].value
	}
	return Value{}
}

// entryAt returns entry i if it has this very object as its key, else nil.
func (t *Table) entryAt(i int, key *text) *entry {
	if uint(i) < uint(len(t.entries)) && t.entries[i].key.p == key.value().p {
		return &t.entries[i]
	}
	return nil
}

// find returns the number of the entry with this key, or -1.
func (t *Table) find(key Value, hash uint32) int {
	if len(t.buckets) == 0 {
		for i := range t.entries {
			if e := &t.entries[i]; e.hash == hash && t.machine.isKey(e.key, key) {
				return i
			}
		}
		return -1
	}
	for i := t.buckets[hash&uint32(len(t.buckets)-1)]; i > 0; {
		e := &t.entries[i-1]
		if e.hash == hash && t.machine.isKey(e.key, key) {
			return int(i - 1)
		}
		i = e.older
	}
	return -1
}

// isKey compares keys whose hashes are equal.
func (m *Machine) isKey(a, b Value) bool { return a == b || a.isString() && m.equal(a, b) }

// position returns n - 1 if v is a whole number n, else -1.
func position(v Value) int {
	if v.isNumber() {
		f := v.number()
		if i := int(f); float64(i) == f && i != math.MaxInt { // arm64 converts 2^63 to MaxInt
			return i - 1
		}
	}
	return -1
}

func (t *Table) get(key Value) Value {
	if i := position(key); uint(i) < uint(len(t.array)) {
		return t.array[i]
	}
	return t.getEntry(key)
}

func (t *Table) getEntry(key Value) Value {
	if len(t.entries) == 0 || key.isNil() {
		return Value{}
	}
	key = plainKey(key)
	if i := t.find(key, hashOf(key)); i >= 0 {
		return t.entries[i].value
	}
	return Value{}
}

// plainKey makes -0 the same key as 0.
func plainKey(key Value) Value {
	if key.isNumber() && key.number() == 0 {
		return number(0)
	}
	return key
}

func (t *Table) getIndex(i int) Value {
	if uint(i-1) < uint(len(t.array)) {
		return t.array[i-1]
	}
	return t.getEntry(number(float64(i)))
}

// set is an assignment without metamethods. The key is neither nil nor NaN.
func (t *Table) set(key, v Value) {
	if i := position(key); i >= 0 && t.setPosition(i, v) {
		return
	}
	t.setEntry(plainKey(key), v)
}

func (t *Table) setEntry(key, v Value) {
	hash := hashOf(key)
	if i := t.find(key, hash); i >= 0 {
		t.entries[i].value = v
		return
	}
	if !v.isNil() {
		t.insert(key, v, hash)
	}
}

func (t *Table) setText(key *text, v Value) {
	if i := t.find(key.value(), key.hashed()); i >= 0 {
		t.entries[i].value = v
	} else if !v.isNil() {
		t.insert(key.value(), v, key.hash)
	}
}

func (t *Table) setIndex(i int, v Value) {
	if i < 1 || !t.setPosition(i-1, v) {
		t.set(number(float64(i)), v)
	}
}

// setPosition sets an element of the array, or appends one. It reports false if the key belongs
// to the entries.
func (t *Table) setPosition(i int, v Value) bool {
	switch {
	case i == len(t.array) && i < cap(t.array) && t.numbers == 0 && !v.isNil():
		t.array = t.array[:i+1]
		t.array[i] = v
		return true
	case i < len(t.array):
		t.array[i] = v
		if v.isNil() && i == len(t.array)-1 {
			t.shrink()
		}
		return true
	case i > len(t.array) || v.isNil():
		return false
	}
	if t.numbers > 0 {
		t.move(i + 1) // a value that is overwritten now
	}
	t.append(v)
	t.joinEntries()
	return true
}

// joinEntries moves the entries that now follow the array to its end.
func (t *Table) joinEntries() {
	for t.numbers > 0 {
		t.machine.work(1)
		v := t.move(len(t.array) + 1)
		if v.isNil() {
			break
		}
		t.append(v)
	}
}

func (t *Table) shrink() {
	n := len(t.array)
	for n > 0 && t.array[n-1].isNil() {
		n--
	}
	t.array = t.array[:n]
}

func (t *Table) append(v Value) {
	if len(t.array) == cap(t.array) {
		mem := &t.machine.mem
		larger := mem.values.take(mem, max(4, 2*len(t.array)))
		t.machine.copyValues(larger, t.array)
		t.array = larger[:len(t.array)]
	}
	t.array = append(t.array, v)
}

// move takes the value of the number n out of the entries.
func (t *Table) move(n int) Value {
	key := number(float64(n))
	i := t.find(key, hashOf(key))
	if i < 0 {
		return Value{}
	}
	v := t.entries[i].value
	t.entries[i].value = Value{}
	return v
}

func (t *Table) insert(key, v Value, hash uint32) {
	if len(t.entries) == cap(t.entries) {
		t.makeRoom()
	}
	if position(key) >= 0 {
		t.numbers++
	}
	t.link(entry{key: key, value: v, hash: hash})
}

// makeRoom makes room for one more entry.
func (t *Table) makeRoom() {
	if n := len(t.entries); n > 0 && n < roundedEntries(n) {
		// A constructor makes room only for its own fields, because most such tables get no others. Keys
		// without a value keep their places in the order, as if the room had been there.
		mem := &t.machine.mem
		t.entries = append(mem.entries.take(mem, roundedEntries(n))[:0], t.entries...)
		return
	}
	live := 0
	for i := range t.entries {
		t.machine.workAt(i)
		if !t.entries[i].value.isNil() {
			live++
		}
	}
	t.resize(live + live/2 + 1)
}

// roundedEntries is the power of two that has room for n entries.
func roundedEntries(n int) int { return max(4, 1<<bits.Len(uint(n-1))) }

func (t *Table) link(e entry) {
	if len(t.buckets) > 0 {
		b := &t.buckets[e.hash&uint32(len(t.buckets)-1)]
		e.older = *b
		*b = int32(len(t.entries) + 1)
	}
	t.entries = append(t.entries, e)
}

// resize makes room for at least n entries, and drops those without a value.
func (t *Table) resize(n int) {
	size, mem := roundedEntries(n), &t.machine.mem
	entries := mem.entries.take(mem, size)[:0]
	var buckets []int32
	if size > scannedEntries {
		buckets = mem.buckets.take(mem, size)
	}
	larger := Table{entries: entries, buckets: buckets} // t stays complete, because a tick may end the run
	for _, e := range t.entries {
		t.machine.work(1)
		if !e.value.isNil() {
			e.older = 0
			if position(e.key) >= 0 {
				larger.numbers++
			}
			larger.link(e)
		}
	}
	t.entries, t.buckets, t.numbers = larger.entries, larger.buckets, larger.numbers
}

// length is the operator #. The key after the array is never among the entries.
func (t *Table) length() int { return len(t.array) }

// step returns the next key and value from place i on, and the place after them. It is 0 at
// the end. Places count the array first and then the entries.
func (t *Table) step(i int) (key, value Value, after int) {
	for ; i < len(t.array); i++ {
		if v := t.array[i]; !v.isNil() {
			return number(float64(i + 1)), v, i + 1
		}
		t.machine.work(1)
	}
	// The array may have become shorter meanwhile, so entries have places of their own.
	for i = max(i-entryPlaces, 0); i < len(t.entries); i++ {
		if e := &t.entries[i]; !e.value.isNil() {
			return e.key, e.value, entryPlaces + i + 1
		}
		t.machine.work(1)
	}
	return Value{}, Value{}, 0
}

const entryPlaces = math.MaxInt32

// placeAfter returns the place after a key, or -1 if the table never had this key.
func (t *Table) placeAfter(key Value) int {
	if key.isNil() {
		return 0
	}
	i := position(key)
	if i >= 0 && i < len(t.array) {
		return i + 1
	}
	key = plainKey(key)
	if e := t.find(key, hashOf(key)); e >= 0 {
		return entryPlaces + e + 1
	}
	if i >= 0 && i < cap(t.array) {
		return i + 1 // the script has set the end of the array to nil
	}
	return -1
}
