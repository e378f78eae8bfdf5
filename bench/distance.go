package main

import (
	"bytes"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// relayWithDelay connects the listener's clients with addr, and delays all bytes, as a network between zones does.
// It ends when the listener is closed.
func relayWithDelay(listener net.Listener, addr string, oneWay time.Duration) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", addr)
		if err != nil {
			near.Close()
			continue
		}
		go copyWithDelay(near, far, oneWay)
		go copyWithDelay(far, near, oneWay)
	}
}

func copyWithDelay(to, from net.Conn, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	underWay := make(chan packet, 1024)
	defer close(underWay)
	go func() {
		defer to.Close()
		for p := range underWay {
			// Go's timers would round the delay up to a millisecond.
			for time.Until(p.due) > 0 {
				rest := unix.NsecToTimeval(int64(time.Until(p.due)))
				unix.Select(0, nil, nil, nil, &rest)
			}
			to.Write(p.data) // after an error, the other direction closes the connection
		}
	}()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		underWay <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
