// Package slot maps a key to its hash slot, 0 to 16383.
//
// The numbering is exactly that of Redis Cluster, so clients that route by slot agree
// with the server. The package allocates nothing and depends only on the bytes of the
// key.
package slot

import "bytes"

// Count is the number of hash slots.
const Count = 16384

// Of returns the slot of key: the CRC16 (XMODEM) of its hash tag, or of the whole key if
// it has no hash tag.
func Of(key []byte) uint16 { return crc16(tag(key)) & (Count - 1) }

// tag returns the bytes between the first '{' and the next '}'. If there is no such pair,
// or nothing between them, it returns the whole key.
func tag(key []byte) []byte {
	start := bytes.IndexByte(key, '{') + 1
	if start == 0 {
		return key
	}
	rest := key[start:]
	if n := bytes.IndexByte(rest, '}'); n > 0 {
		return rest[:n]
	}
	return key
}
