// Package testkeys makes keys that end with an id, as those of real operations do. The store packs such a key when its
// record moves to disk, so a test with only short keys never meets a packed entry.
//
// It imports nothing of the server, and does not know how the store packs. Only tests use it.
package testkeys

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

const (
	// Twins is the size of a family. The first key of a family ends with lower-case digits. Each of the others
	// differs from it only in the first digit, in the last digit, in one letter's case, or in a closing brace.
	Twins = 5
	// AllForms is how many consecutive keys it takes to have each prefix with each kind of id.
	AllForms = Twins * len(prefixes) * idKinds

	idKinds = 6 // 32 digits, 64 digits and a UUID, each with and without a closing brace
)

// uniquePrefix stands for a prefix that no other key has.
const uniquePrefix = "order-"

// prefixes begins with the defaults of our clients and of the benchmark. Their number has no common divisor with
// idKinds, so each family differs from the one before it in both.
var prefixes = [...]string{"httpidem:{", "hapax:", "dedup:", "idem:", "{shop}:pay:", uniquePrefix, ""}

// Nth returns a key that no other n has. Each family begins at a multiple of Twins.
func Nth(n int) string {
	family := n / Twins
	prefix := prefixes[family%len(prefixes)]
	if prefix == uniquePrefix {
		prefix += strconv.Itoa(n) + ":"
	}
	id, braced := []byte(idOf(family)), family%2 == 0
	switch n % Twins {
	case 1:
		id[0] = '7'
	case 2:
		id[len(id)-1] = '1'
	case 3:
		id[0] = 'A'
	case 4:
		braced = !braced
	}
	if braced {
		id = append(id, '}')
	}
	return prefix + string(id)
}

// idOf returns an id that begins with a and ends with 0.
func idOf(family int) string {
	digits := fmt.Sprintf("a%x", sha256.Sum256([]byte(strconv.Itoa(family))))
	switch family % 3 {
	case 0:
		return digits[:63] + "0"
	case 1:
		return digits[:31] + "0"
	}
	return strings.Join([]string{digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:31] + "0"}, "-")
}

const dayMilli = 24 * 3600 * 1000

// RetentionMilli returns a retention for the nth key that IDEM and DEDUP both accept. It is at least one day. Two of
// three are whole days, which the store packs further.
func RetentionMilli(n int) int64 {
	return [...]int64{dayMilli, dayMilli + 1, 7 * dayMilli, 2 * dayMilli, 3*dayMilli - 1, dayMilli, 5 * dayMilli, 36 * 3600 * 1000, dayMilli}[n%9]
}
