package testserver

import (
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// FreePort returns a port of the loopback interface that belongs to t until it ends, also while no
// server listens on it.
func FreePort(t testing.TB) string {
	t.Helper()
	port, release, err := ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return port
}

// ReservePort is FreePort for a program that is no test.
//
// A port from Listen(":0") is not safe: once it is closed, the system may give it to any other process.
// So this one is below the ports that systems choose. Tests in other processes skip it, because its UDP
// port is bound. The tests in clients/ follow the same rule.
func ReservePort() (port string, release func(), err error) {
	for range 1000 {
		port := strconv.Itoa(10000 + rand.IntN(22000))
		mark, err := net.ListenPacket("udp", "127.0.0.1:"+port)
		if err != nil {
			continue
		}
		if canListen(port) {
			return port, func() { mark.Close() }, nil
		}
		mark.Close()
	}
	return "", nil, errors.New("no port is free")
}

// canListen tries the port. A process that another test starts meanwhile would have a copy of the socket until its exec,
// and the port would be in use for that long. Other systems take this lock in Listen, so it cannot be held around that.
func canListen(port string) bool {
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	return err == nil && l.Close() == nil
}
