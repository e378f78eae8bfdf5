// Package rawio reads and writes sockets that never block. On Linux, it does not tell Go's scheduler about the system call.
//
// A call that does may lose its processor on a busy machine, and it wakes the runtime's monitor thread. With a loaded
// second core, a GET without pipelining took 8% less CPU this way, and an idle node of a cluster a fifth less.
package rawio

// Read is read(2) for a socket.
func Read(fd int, b []byte) (int, error) { return read(fd, b) }

// Write is write(2) for a socket.
func Write(fd int, b []byte) (int, error) { return write(fd, b) }
