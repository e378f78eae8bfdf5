// Package keyhash hashes keys and the elements of collections with secrets of this process.
package keyhash

import (
	"crypto/rand"
	"encoding/binary"
	"math/bits"
)

// secrets are the random keys of the hash. Without them, a client could choose keys whose
// hashes collide and make all lookups slow.
//
// A snapshot contains hash positions, where its pieces end, and the secrets that they
// were made with. So the hash function is part of a file format and can never change. It
// is defined in docs/internals/format/snapshot.md.
var secrets = randomSecrets()

// Secrets returns the secrets of this process.
func Secrets() [4]uint64 { return secrets }

// Use sets the secrets. It is for tests and simulations, which need repeatable hashes. No
// other goroutine may hash meanwhile, and hashes that were made before are no longer valid.
func Use(s [4]uint64) { secrets = s }

// FromSeed derives secrets from a number.
func FromSeed(seed uint64) (s [4]uint64) {
	for i := range s {
		s[i] = Scramble(&seed)
	}
	return s
}

func randomSecrets() (s [4]uint64) {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never fails
	for i := range s {
		s[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return s
}

// Scramble returns the next number of the splitmix sequence whose state is *state.
func Scramble(state *uint64) uint64 {
	*state += 0x9E3779B97F4A7C15
	z := *state
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

// fold multiplies a and b and combines both halves of the product.
func fold(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}

// Of hashes b with the secrets of this process.
func Of(b []byte) uint64 { return With(&secrets, b) }

// With hashes b. Each multiplication processes 16 bytes.
func With(s *[4]uint64, b []byte) uint64 {
	h := s[2] ^ uint64(len(b))
	for len(b) > 16 {
		h = fold(binary.LittleEndian.Uint64(b)^s[0], binary.LittleEndian.Uint64(b[8:])^s[1]^h)
		b = b[16:]
	}
	// The last 1 to 16 bytes, read as two words that may overlap.
	var x, y uint64
	switch n := len(b); {
	case n >= 8:
		x, y = binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[n-8:])
	case n >= 4:
		x, y = uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[n-4:]))
	case n > 0:
		x, y = uint64(b[0])|uint64(b[n/2])<<8, uint64(b[n-1])
	}
	return fold(fold(x^s[0], y^s[1]^h), s[3]^h)
}
