package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// meter measures a server from begin to end.
type meter struct {
	p       *process
	cpu, gc float64 // microseconds
	read    float64 // bytes, from the disk
	after   figures
	err     error
}

// begin asks the server before it reads its CPU time, and end after it: the answers
// aren't among the requests.
func (m *meter) begin() {
	gc, _, err := m.p.goRuntime()
	cpu, cpuErr := m.p.cpuMicro()
	m.gc, m.cpu, m.err = gc, cpu, errors.Join(err, cpuErr)
	m.read, _ = m.p.ioBytes("read_bytes") // end handles the error
}

// end is called while the server is still under load.
func (m *meter) end() {
	cpu, err := m.p.cpuMicro()
	gc, heap, gcErr := m.p.goRuntime()
	rss, rssErr := m.p.resident()
	m.err = errors.Join(m.err, err, gcErr, rssErr)
	m.after = figures{metricCPU: cpu - m.cpu, metricRSS: rss}
	if read, err := m.p.ioBytes("read_bytes"); err == nil { // not every kernel counts them
		m.after[metricRead] = read - m.read
	}
	if m.p.isHapax() {
		m.after[metricGoHeap] = heap
		m.after[metricGCShare] = 100 * (gc - m.gc) / max(cpu-m.cpu, 1)
	}
}

// figures has the CPU for each of the requests.
func (m *meter) figures(requests int64) (figures, error) {
	if m.err != nil {
		return nil, m.err
	}
	m.after[metricCPU] /= float64(requests)
	if _, counted := m.after[metricRead]; counted {
		m.after[metricRead] /= float64(requests)
	}
	return m.after, nil
}

// goRuntime is the CPU time of the garbage collector, and the size of the heap;
// zeros for a server without.
func (p *process) goRuntime() (gcMicro, heapBytes float64, err error) {
	if !p.isHapax() {
		return 0, 0, nil
	}
	gcMicro, err = p.infoNumber("hapax", "go_gc_cpu_usec")
	if err == nil {
		heapBytes, err = p.infoNumber("hapax", "memory_go_heap_bytes")
	}
	return gcMicro, heapBytes, err
}

// cpuMicro is the CPU time of the server with its children, and of the nodes that have the same data.
func (p *process) cpuMicro() (float64, error) {
	// This is the clock of clock_getcpuclockid(3). /proc/PID/stat counts in steps of 10 ms, too coarse for a short load.
	var t unix.Timespec
	err := unix.ClockGettime(^int32(p.pid)<<3|2, &t)
	others, othersErr := p.othersMicro()
	return float64(t.Nano())/1000 + childrenMicro(p.pid) + others, errors.Join(err, othersErr)
}

// othersMicro is the share of these nodes.
func (p *process) othersMicro() (sum float64, err error) {
	for _, other := range p.others {
		more, otherErr := other.cpuMicro()
		sum, err = sum+more, errors.Join(err, otherErr)
	}
	return sum, err
}

// childrenMicro is the CPU time of the running and the ended children of a process. Redis and Valkey rewrite their log in one.
func childrenMicro(pid int) float64 {
	for {
		_, ended := statMicro(strconv.Itoa(pid))
		sum := ended
		for child := range strings.FieldsSeq(fileText(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))) {
			own, _ := statMicro(child)
			sum += own
		}
		if _, again := statMicro(strconv.Itoa(pid)); again == ended { // otherwise a child has ended meanwhile
			return sum
		}
	}
}

// statMicro returns the CPU time of a process, and that of its ended children, from proc_pid_stat(5).
func statMicro(pid string) (own, ended float64) {
	const tickMicro, utime = 10_000, 11 // the fields are counted after the name
	text := fileText("/proc/" + pid + "/stat")
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	var micro [4]float64
	for i := 0; i < len(micro) && utime+i < len(fields); i++ {
		ticks, _ := strconv.ParseFloat(fields[utime+i], 64)
		micro[i] = ticks * tickMicro
	}
	return micro[0] + micro[1], micro[2] + micro[3]
}

// cpuDuring returns the CPU time that the server takes during work, and that of the other nodes.
func (p *process) cpuDuring(work func() error) (ownMicro, othersMicro float64, err error) {
	return p.cpuFrom(func(begin func()) error { begin(); return work() })
}

// cpuFrom is cpuDuring, but counts only from when work calls begin.
func (p *process) cpuFrom(work func(begin func()) error) (ownMicro, othersMicro float64, err error) {
	read := func() (own, others float64) {
		all, allErr := p.cpuMicro()
		others, othersErr := p.othersMicro()
		err = errors.Join(err, allErr, othersErr)
		return all - others, others
	}
	var ownBefore, othersBefore float64
	workErr := work(func() { ownBefore, othersBefore = read() })
	ownAfter, othersAfter := read()
	return ownAfter - ownBefore, othersAfter - othersBefore, errors.Join(err, workErr)
}
