package main

import "testing"

func TestFloorWaitsForWholeRequests(t *testing.T) {
	const request = "*4\r\n$4\r\nIDEM\r\n$1\r\nk\r\n$5\r\nBEGIN\r\n$12\r\n0123\r\n456789\r\n"
	for end := range len(request) {
		if verb, size := cutRequest([]byte(request[:end])); size != 0 {
			t.Errorf("%q counts as %s, with %d bytes", request[:end], verb, size)
		}
	}
	if verb, size := cutRequest([]byte(request + "*1\r\n$4")); string(verb) != "BEGIN" || size != len(request) {
		t.Errorf("%s, with %d bytes", verb, size)
	}
}
