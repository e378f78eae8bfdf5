// Package keypack stores a key that ends with an id in about half of its bytes.
//
// An id is 32 or 64 lower-case hex digits or a lower-case UUID, and may be followed by a closing brace. The digits are
// stored in binary. The text before them is the prefix, and a Table replaces common prefixes by a number. A packed key is:
//
//	1       the number of its pattern, below 128
//	0|1..   only if the pattern has no prefix of its own: the length of the prefix, and the prefix
//	16|32   the digits
//
// It promises that Unpack returns exactly the key that Pack got, until a Census has it packed anew. One key may be packed
// in different ways at different times, so compare unpacked keys only. Packed keys are no format: they never leave memory.
package keypack

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
)

const (
	// MaxPatterns keeps the first byte of a packed key below 128.
	MaxPatterns = 128
	// maxPrefixBytes keeps Buffer small. It is on the stack of each lookup, and must be cleared there.
	maxPrefixBytes = 127
	// MaxPackedBytes is the greatest length of a packed key.
	MaxPackedBytes = 2 + maxPrefixBytes + 32
)

// Buffer has room for any unpacked key.
type Buffer [maxPrefixBytes + 64 + 1]byte

// pattern is what many keys have in common.
type pattern struct {
	prefix string
	id     idForm
	brace  bool
}

// firstPatterns begin each table. The first inlinePatterns are for keys that store their prefix themselves. The others have
// the default prefixes of our own clients, which so have a place whatever else is stored.
var firstPatterns = [...]pattern{
	{"", hex32, false}, {"", hex32, true}, {"", hex64, false}, {"", hex64, true}, {"", uuid, false}, {"", uuid, true},
	{"httpidem:{", hex64, true}, {"hapax:", uuid, false}, {"hapax:", hex32, false}, {"hapax:", hex64, false},
}

const inlinePatterns = 6

// Table numbers the patterns. Only Census.Renumber gives a number to another prefix. It is not safe for concurrent use.
type Table struct {
	patterns    []pattern
	tags        []byte // by number, a byte of each learned pattern's hash, so that a search compares few prefixes
	repeats     uint8
	candidates  *candidates // nil until a key has an unknown pattern
	missedBytes int64
}

// retired is the tag of a pattern that Pack no longer finds, and that Unpack still knows.
const retired = 0

func hashOf(prefix []byte, id idForm, brace bool) uint64 {
	return keyhash.Of(prefix) + uint64(inlineNumber(id, brace))
}

func tagOf(hash uint64) byte { return max(byte(hash>>32), retired+1) }

func (p *pattern) tag() byte { return tagOf(hashOf([]byte(p.prefix), p.id, p.brace)) }

func (p *pattern) is(prefix []byte, id idForm, brace bool) bool {
	return p.id == id && p.brace == brace && p.prefix == string(prefix)
}

// NewTable returns a table in which a prefix gets a place after it has been packed about so many times. Without that
// wait, keys such as order-17:UUID would use up all places.
func NewTable(repeats uint8) Table { return Table{patterns: firstPatterns[:], repeats: repeats} }

// Pack appends the packed form of key to dst. It returns false if the key does not end with an id, or its prefix is too long.
func (t *Table) Pack(dst, key []byte) (_ []byte, ok bool) {
	brace := len(key) > 0 && key[len(key)-1] == '}'
	if brace {
		key = key[:len(key)-1]
	}
	var digits [32]byte
	for _, id := range [...]idForm{hex64, hex32, uuid} {
		at := len(key) - id.textBytes()
		if at < 0 || at > maxPrefixBytes || !id.decode(&digits, key[at:]) {
			continue
		}
		if number, has := t.number(key[:at], id, brace); has {
			dst = append(dst, number)
		} else {
			dst = append(append(dst, inlineNumber(id, brace), byte(at)), key[:at]...)
		}
		return append(dst, digits[:id.packedBytes()]...), true
	}
	return dst, false
}

func inlineNumber(id idForm, brace bool) byte {
	if brace {
		return 2*byte(id) + 1
	}
	return 2 * byte(id)
}

// number returns the place of a pattern, and gives it one if it has become common.
func (t *Table) number(prefix []byte, id idForm, brace bool) (number byte, has bool) {
	for i := inlinePatterns; i < len(firstPatterns); i++ {
		if firstPatterns[i].is(prefix, id, brace) {
			return byte(i), true
		}
	}
	hash := hashOf(prefix, id, brace)
	if number, has = t.learned(hash, prefix, id, brace); has {
		return number, true
	}
	inlineBytes := int64(len(prefix)) + 8 // with its length, and the most padding that it can cause
	if len(t.patterns) == MaxPatterns {
		t.missedBytes += inlineBytes
		return 0, false
	}
	if t.candidates == nil {
		t.candidates = new(candidates)
	}
	if !t.candidates.isCommon(hash, t.repeats) {
		return 0, false
	}
	t.missedBytes += int64(t.repeats-1) * inlineBytes
	t.learn(pattern{string(prefix), id, brace})
	return byte(len(t.patterns) - 1), true
}

// learned finds a pattern that is not among firstPatterns.
func (t *Table) learned(hash uint64, prefix []byte, id idForm, brace bool) (number byte, has bool) {
	for i := len(firstPatterns); i < len(t.tags); i++ {
		skipped := bytes.IndexByte(t.tags[i:], tagOf(hash))
		if skipped < 0 {
			break
		}
		if i += skipped; t.patterns[i].is(prefix, id, brace) {
			return byte(i), true
		}
	}
	return 0, false
}

func (t *Table) learn(p pattern) {
	if t.tags == nil {
		t.tags = make([]byte, len(firstPatterns))
	}
	t.patterns, t.tags = append(t.patterns, p), append(t.tags, p.tag())
}

// MissedBytes returns about the most that a Census can save. It counts the keys that came before their prefix had a
// place, and those that found the table full.
func (t *Table) MissedBytes() int64 { return t.missedBytes }

// BothLengths returns the length of a packed key if it stores its prefix, and if it has a number for it.
func (t *Table) BothLengths(packed []byte) (inlineBytes, numberedBytes int) {
	p := &t.patterns[packed[0]]
	numberedBytes = 1 + p.id.packedBytes()
	if packed[0] < inlinePatterns {
		return len(packed), numberedBytes
	}
	return numberedBytes + 1 + len(p.prefix), numberedBytes
}

// Lengths returns the length of the packed key that begins with these two bytes, and that of the unpacked key.
func (t *Table) Lengths(head *[2]byte) (packedBytes, keyBytes int) {
	p := &t.patterns[head[0]]
	packedBytes, keyBytes = 1+p.id.packedBytes(), len(p.prefix)+p.id.textBytes()
	if p.brace {
		keyBytes++
	}
	if head[0] < inlinePatterns {
		return packedBytes + 1 + int(head[1]), keyBytes + int(head[1])
	}
	return packedBytes, keyBytes
}

// Unpack returns the key that packed stands for. The key is in buf.
func (t *Table) Unpack(buf *Buffer, packed []byte) []byte {
	p := &t.patterns[packed[0]]
	digitsAt := len(packed) - p.id.packedBytes()
	var n int
	if packed[0] < inlinePatterns {
		n = copy(buf[:], packed[2:digitsAt])
	} else {
		n = copy(buf[:], p.prefix)
	}
	p.id.encode(buf[n:], packed[digitsAt:])
	n += p.id.textBytes()
	if p.brace {
		buf[n] = '}'
		n++
	}
	return buf[:n]
}
