// Package gziptime removes the time from the gzip headers in a call of Connect, gRPC-Web or gRPC. Some clients write
// the current time there, so the bytes of each retry differ. The time is no part of the message.
//
// The package never decompresses, and never changes the body that it gets. Its result goes into fingerprints, so it
// must stay the same in later releases.
package gziptime

import (
	"bytes"
	"encoding/binary"
	"iter"
	"net/http"
	"strings"
)

// The header of gzip (RFC 1952) has two magic bytes, the method, the flags, the time, and two more bytes.
const (
	magicAndMethod     = "\x1f\x8b\x08"
	timeStart, timeEnd = 4, 8
	headerBytes        = 10
)

// A frame has one byte of flags, four of length, and the message.
const (
	frameHeadBytes = 5
	compressedFlag = 0x01
)

// Zeroed returns a copy of a request's body in which each time is zero. It returns nil if the copy would be the same.
func Zeroed(h http.Header, body []byte) (zeroed []byte) {
	for start, message := range gzipped(h, body) {
		if !hasTime(message) {
			continue
		}
		if zeroed == nil {
			zeroed = bytes.Clone(body)
		}
		clear(zeroed[start+timeStart : start+timeEnd])
	}
	return zeroed
}

func hasTime(message []byte) bool {
	return len(message) >= headerBytes && bytes.HasPrefix(message, []byte(magicAndMethod)) &&
		binary.LittleEndian.Uint32(message[timeStart:]) != 0
}

// gzipped yields each message that the request declares as gzip, and its offset in the body. Any other bytes are the
// caller's data, even if they look like gzip.
func gzipped(h http.Header, body []byte) iter.Seq2[int, []byte] {
	isGzip := func(header string) bool { return len(h[header]) == 1 && strings.EqualFold(h[header][0], "gzip") }
	switch contentType := h.Get("Content-Type"); {
	case isGzip("Content-Encoding"):
		return func(yield func(int, []byte) bool) { yield(0, body) }
	case strings.HasPrefix(contentType, "application/connect+") && isGzip("Connect-Content-Encoding"),
		strings.HasPrefix(contentType, "application/grpc") && isGzip("Grpc-Encoding"):
		return compressedFrames(body)
	}
	return compressedFrames(nil)
}

// compressedFrames ends at a frame that is not whole. So it finds nothing in the Base64 of grpc-web-text.
func compressedFrames(body []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for rest := body; len(rest) >= frameHeadBytes; {
			flags, length := rest[0], binary.BigEndian.Uint32(rest[1:])
			rest = rest[frameHeadBytes:]
			if uint64(length) > uint64(len(rest)) {
				return
			}
			if flags == compressedFlag && !yield(len(body)-len(rest), rest[:length]) {
				return
			}
			rest = rest[length:]
		}
	}
}
