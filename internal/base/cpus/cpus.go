// Package cpus says how many CPUs the process may use, and gives Go's scheduler enough processors for a server.
package cpus

import (
	"os"
	"runtime"
)

var count = runtime.GOMAXPROCS(0)

// Count returns how many CPUs the process could use at its start. GOMAXPROCS may be greater since EnsureProcessors.
func Count() int { return count }

// minProcessors is one each for an event loop, the log's sync and a snapshot, and one that stays idle.
const minProcessors = 4

// EnsureProcessors raises GOMAXPROCS on a small machine, unless the environment has set it.
//
// A goroutine keeps its processor while it waits for sockets or for the disk, although it uses no CPU. If no processor is
// idle, other goroutines wait for one, and Go's monitor thread wakes every 20 µs to take them back.
func EnsureProcessors() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < minProcessors {
		runtime.GOMAXPROCS(minProcessors)
	}
}
