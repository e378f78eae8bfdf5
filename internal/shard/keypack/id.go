package keypack

import "encoding/binary"

// idForm is how an id is written.
type idForm uint8

const (
	hex32 idForm = iota
	hex64
	uuid
)

var lengths = [4]struct{ textBytes, packedBytes uint8 }{hex32: {32, 16}, hex64: {64, 32}, uuid: {36, 16}}

func (f idForm) textBytes() int   { return int(lengths[f&3].textBytes) }
func (f idForm) packedBytes() int { return int(lengths[f&3].packedBytes) }

// decode converts an id of textBytes to binary. It returns false unless encode gives exactly this text again. That is the
// only test of the digits and the dashes, so the two directions cannot disagree.
func (f idForm) decode(digits *[32]byte, text []byte) bool {
	hex := text
	if f == uuid {
		var joined [32]byte
		*(*[8]byte)(joined[0:]), *(*[4]byte)(joined[8:]) = [8]byte(text[0:]), [4]byte(text[9:])
		*(*[4]byte)(joined[12:]), *(*[4]byte)(joined[16:]) = [4]byte(text[14:]), [4]byte(text[19:])
		*(*[12]byte)(joined[20:]) = [12]byte(text[24:])
		hex = joined[:]
	}
	for at := 0; at < len(hex); at += 16 {
		low, high := binary.LittleEndian.Uint64(hex[at:]), binary.LittleEndian.Uint64(hex[at+8:])
		binary.LittleEndian.PutUint64(digits[at/2:], valuesOf(low)|valuesOf(high)<<4)
	}
	var again [64]byte
	f.encode(again[:], digits[:f.packedBytes()])
	return string(again[:len(text)]) == string(text)
}

// encode writes the id to the beginning of text.
func (f idForm) encode(text, digits []byte) {
	if f != uuid {
		encodeHex(text, digits)
		return
	}
	var hex [32]byte
	encodeHex(hex[:], digits)
	*(*[8]byte)(text[0:]), *(*[4]byte)(text[9:]) = [8]byte(hex[0:]), [4]byte(hex[8:])
	*(*[4]byte)(text[14:]), *(*[4]byte)(text[19:]) = [4]byte(hex[12:]), [4]byte(hex[16:])
	*(*[12]byte)(text[24:]) = [12]byte(hex[20:])
	text[8], text[13], text[18], text[23] = '-', '-', '-', '-'
}

// encodeHex writes 16 digits for each 8 bytes: first those in the low halves of the bytes, then those in the high halves.
// In this order a word converts 8 digits at once, where encoding/hex takes one at a time.
func encodeHex(text, digits []byte) {
	for ; len(digits) >= 8; text, digits = text[16:], digits[8:] {
		word := binary.LittleEndian.Uint64(digits)
		binary.LittleEndian.PutUint64(text, charactersOf(word&lowHalves))
		binary.LittleEndian.PutUint64(text[8:], charactersOf(word>>4&lowHalves))
	}
}

const (
	eachByte  = 0x0101010101010101
	lowHalves = 0x0F * eachByte
)

// valuesOf turns 8 hex digits into their values. Only letters have bit 6, and the low half of 'a' is 1.
func valuesOf(characters uint64) uint64 {
	return (characters&lowHalves + (characters>>6&eachByte)*9) & lowHalves
}

// charactersOf is the reverse. Adding 6 carries into bit 4 for the values from 10, which are letters.
func charactersOf(values uint64) uint64 {
	letters := (values + 6*eachByte) >> 4 & eachByte
	return values + '0'*eachByte + letters*('a'-'0'-10)
}
