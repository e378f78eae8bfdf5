package results

import (
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
)

// A snapshot has no references, but it must keep the key of a record that cannot be read. So it has a placeholder: the
// beginning of a record, with version 0. All releases protect such a value like a record, and answer BADRECORD.

const placeholderText = "\x00 this record could not be read when the snapshot was saved"

// Placeholder returns the value for a lost record of this kind.
func Placeholder(kind Kind) []byte {
	if kind == Dedup {
		return []byte(claim.Magic + placeholderText)
	}
	return []byte(idem.Magic + placeholderText)
}

// IsPlaceholder tells whether value is one.
func IsPlaceholder(value []byte) bool { return PlaceholderKind(value) != None }

// PlaceholderKind returns the kind of the record that value stands for, or None if it is no placeholder.
func PlaceholderKind(value []byte) Kind {
	switch string(value) {
	case idem.Magic + placeholderText:
		return Idem
	case claim.Magic + placeholderText:
		return Dedup
	}
	return None
}
