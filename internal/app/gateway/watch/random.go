package watch

import "strings"

// IsRandom reports whether a key contains a UUID of version 4 or 7, or is a ULID. Two requests have such a key in common
// only if one is a copy of the other.
func IsRandom(key string) bool { return hasDashedUUID(key) || hasBareUUID(key) || isULID(key) }

func hasDashedUUID(key string) bool {
	const form = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
	for ; len(key) >= len(form); key = key[1:] {
		fits := isRandomUUID(key[14], key[19])
		for i := 0; fits && i < len(form); i++ {
			fits = form[i] == '-' && key[i] == '-' || form[i] == 'x' && isHex(key[i])
		}
		if fits {
			return true
		}
	}
	return false
}

// hasBareUUID takes only a run of exactly 32 hexadecimal digits. Most SHA-256 hashes have a part that looks like a UUID.
func hasBareUUID(key string) bool {
	for start, end := 0, 0; end <= len(key); end++ {
		if end < len(key) && isHex(key[end]) {
			continue
		}
		if end-start == 32 && isRandomUUID(key[start+12], key[start+16]) {
			return true
		}
		start = end + 1
	}
	return false
}

// isRandomUUID takes two digits of a UUID (RFC 9562, section 4).
func isRandomUUID(version, variant byte) bool {
	return (version == '4' || version == '7') && strings.IndexByte("89abAB", variant) >= 0
}

// isULID wants a letter that is no hexadecimal digit, to exclude an order number or a shortened hash. Only one ULID in
// 65,000 has none.
func isULID(key string) bool {
	const letters = "GHJKMNPQRSTVWXYZghjkmnpqrstvwxyz"
	if len(key) != 26 || key[0] < '0' || key[0] > '7' {
		return false
	}
	for i := range len(key) {
		if !isHex(key[i]) && strings.IndexByte(letters, key[i]) < 0 {
			return false
		}
	}
	return strings.ContainsAny(key, letters)
}

func isHex(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F' }
