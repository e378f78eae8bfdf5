package lua

import (
	"hash/maphash"
	"math"
	"unsafe"
)

// Value is any value of Lua. The zero Value is nil.
//
// It has 16 bytes and travels in two registers of the processor. Numbers and booleans point to
// static objects, so they allocate nothing.
type Value struct {
	p unsafe.Pointer // nil, or an object whose first byte is its kind
	n uint64         // the bits of a number, else 0
}

// kind is the first byte of every object that a Value points to.
type kind uint8

const (
	kindNil kind = iota
	kindBoolean
	kindNumber
	kindString
	kindTable
	kindFunction
	kindThread
	kindUserdata
	kindSignal // never seen by scripts
)

var kindNames = [...]string{"nil", "boolean", "number", "string", "table", "function", "thread", "userdata", "signal"}

func (k kind) String() string { return kindNames[k] }

// The static objects. A signal is what a statement returns instead of a value.
var (
	tagFalse  = kindBoolean
	tagTrue   = kindBoolean
	tagNumber = kindNumber
	tagNull   = kindUserdata // cjson.null

	tagNext  = kindSignal // go on with the next statement
	tagBreak = kindSignal // leave the loop
	tagMany  = kindSignal // n values are in Machine.results
	tagTail  = kindSignal // call Machine.tail with the n values in Machine.results
)

var (
	null = Value{p: unsafe.Pointer(&tagNull)}
	next = Value{p: unsafe.Pointer(&tagNext)}
	brk  = Value{p: unsafe.Pointer(&tagBreak)}
	none = Value{p: unsafe.Pointer(&tagMany)}
)

func many(n int) Value     { return Value{unsafe.Pointer(&tagMany), uint64(n)} }
func tailCall(n int) Value { return Value{unsafe.Pointer(&tagTail), uint64(n)} }

func (v Value) isNext() bool  { return v.p == unsafe.Pointer(&tagNext) }
func (v Value) isBreak() bool { return v.p == unsafe.Pointer(&tagBreak) }
func (v Value) isMany() bool  { return v.p == unsafe.Pointer(&tagMany) }
func (v Value) isTail() bool  { return v.p == unsafe.Pointer(&tagTail) }

func number(f float64) Value { return Value{unsafe.Pointer(&tagNumber), math.Float64bits(f)} }

func boolean(b bool) Value {
	if b {
		return Value{p: unsafe.Pointer(&tagTrue)}
	}
	return Value{p: unsafe.Pointer(&tagFalse)}
}

func (v Value) kind() kind {
	if v.p == nil {
		return kindNil
	}
	return *(*kind)(v.p)
}

func (v Value) isNil() bool    { return v.p == nil }
func (v Value) isNumber() bool { return v.p == unsafe.Pointer(&tagNumber) }
func (v Value) isFalse() bool  { return v.p == nil || v.p == unsafe.Pointer(&tagFalse) }
func (v Value) isString() bool { return v.kind() == kindString }

// number returns the float of a Value that is a number.
func (v Value) number() float64 { return math.Float64frombits(v.n) }

// text is a string object. Its bytes never change.
type text struct {
	kind kind
	seen seenBy
	hash uint32 // 0 until it is needed
	s    string
}

var hashSeed = maphash.MakeSeed()

// hashed returns the hash, which is never 0. Its secret keeps clients from making strings that
// collide.
func (t *text) hashed() uint32 {
	if t.hash == 0 {
		t.hash = uint32(maphash.String(hashSeed, t.s)) | 1<<31
	}
	return t.hash
}

// constant returns a string that outlives a run.
func constant(s string) *text {
	t := &text{kind: kindString, s: s}
	t.hashed()
	return t
}

func (t *text) value() Value     { return Value{p: unsafe.Pointer(t)} }
func (t *Table) value() Value    { return Value{p: unsafe.Pointer(t)} }
func (f *Function) value() Value { return Value{p: unsafe.Pointer(f)} }
func (t *thread) value() Value   { return Value{p: unsafe.Pointer(t)} }

// text returns the string object of a Value that is a string.
func (v Value) text() *text { return (*text)(v.p) }

// string returns the bytes of a Value that is a string.
func (v Value) string() string { return (*text)(v.p).s }

// thread returns the coroutine of a Value that is one.
func (v Value) thread() *thread { return (*thread)(v.p) }

// table returns nil if v is not a table.
func (v Value) table() *Table {
	if v.p == nil || *(*kind)(v.p) != kindTable {
		return nil
	}
	return (*Table)(v.p)
}

// function returns nil if v is not a function.
func (v Value) function() *Function {
	if v.p == nil || *(*kind)(v.p) != kindFunction {
		return nil
	}
	return (*Function)(v.p)
}

// equal is the operator == without metamethods.
func equal(a, b Value) bool {
	switch {
	case a.p != b.p:
		return a.isString() && b.isString() && a.string() == b.string()
	case a.isNumber():
		return a.number() == b.number()
	}
	return true
}

// address identifies an object in tostring and in hashes. Go does not move objects.
func (v Value) address() uintptr { return uintptr(v.p) }

// box holds a local variable that a closure captures. Its register points to it.
type box struct{ v Value }

func (b *box) value() Value { return Value{p: unsafe.Pointer(b)} }
func (v Value) box() *box   { return (*box)(v.p) }

// listOf and list keep a slice of values in one register. Only the compiler uses such registers.
func listOf(vs []Value) Value { return Value{unsafe.Pointer(unsafe.SliceData(vs)), uint64(len(vs))} }
func (v Value) list() []Value { return unsafe.Slice((*Value)(v.p), int(v.n)) }

// registers is what a function sees of the stack. Register numbers are uint8, so Go checks no
// bounds. frame.go says what the registers hold.
type registers [256]Value

// at returns the registers from number i on. The stack has segmentMargin values after the
// last frame, so the result is always complete.
func (r *registers) at(i int) *registers {
	return (*registers)(unsafe.Add(unsafe.Pointer(r), uintptr(i)*unsafe.Sizeof(Value{})))
}

func (r *registers) address() uintptr { return uintptr(unsafe.Pointer(r)) }
func (r *registers) value() Value     { return Value{p: unsafe.Pointer(r)} }
func (v Value) registers() *registers { return (*registers)(v.p) }

// stringOf returns b as a string without a copy. Nobody may change b afterwards.
func stringOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// bytesOf returns the bytes of s without a copy. Nobody may change them.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

func sizeOf[T any]() int {
	var t T
	return int(unsafe.Sizeof(t))
}
