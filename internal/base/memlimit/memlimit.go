// Package memlimit reads the memory limit of the process, and divides it between data, buffers and Go's heap.
//
// It assumes that the process has its cgroup to itself, as in a container. It never changes a cgroup, and never fails:
// a limit that cannot be read counts as none.
package memlimit

import "fmt"

// Limit is the number of bytes above which the kernel kills the process.
type Limit int64

// None means that the process has no limit.
const None Limit = 0

// MB is a megabyte, as the settings count it.
const MB = 1 << 20

// The reserve is for all that maxmemory does not count: the program's code, Go's heap, the gaps between keys, and the
// results of operations that end after the data has reached its limit. Little of that grows with the data. So the
// reserve has a cap, and a large store can use nearly all of its limit.
const (
	baseReserveBytes = 64 * MB
	mostReserveBytes = 256 * MB
)

// DataBytes returns how much memory keys and values may take, in whole megabytes. For None it returns 0.
func (l Limit) DataBytes() int64 {
	if l == None {
		return 0
	}
	reserve := min(baseReserveBytes+l/8, l/8*5, mostReserveBytes)
	return max(int64(l-reserve)/MB, 1) * MB
}

// MappedBytes returns how much memory keys and values may take together with the gaps between them. For None it returns 0.
func (l Limit) MappedBytes() int64 { return l.DataBytes() + (int64(l)-l.DataBytes())/8 }

// Share returns the limit divided by divisor, in whole megabytes, or usualBytes if that is less or there is no limit.
func (l Limit) Share(divisor, usualBytes int64) int64 {
	if l == None {
		return usualBytes
	}
	return min(max(int64(l)/divisor/MB, 1)*MB, usualBytes)
}

// Workers returns how many goroutines may do work that needs eachBytes: one for each processor, as far as they fit into l,
// and at least one. A small container often sees all processors of a large host.
func (l Limit) Workers(processors int, eachBytes int64) int {
	if l == None {
		return processors
	}
	return int(min(max(int64(l)/eachBytes, 1), int64(processors)))
}

// String returns a text such as "256 MB".
func (l Limit) String() string { return fmt.Sprintf("%d MB", int64(l)/MB) }
