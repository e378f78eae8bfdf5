// Package connlimit keeps the clients of an HTTP port from taking the file descriptors that the store needs.
package connlimit

import (
	"net"
	"net/http"
	"sync/atomic"
)

// AtMost returns a ConnState for an http.Server. It closes each new connection while limit others are open.
func AtMost(limit int64) func(net.Conn, http.ConnState) {
	var open atomic.Int64
	return func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			if open.Add(1) > limit {
				c.Close()
			}
		case http.StateClosed:
			open.Add(-1)
		}
	}
}
