package main

import (
	"bufio"
	"os/exec"
	"testing"
)

// The child works until its own CPU time is two ticks, and then waits. Its parent only waits.
func TestCPUOfChildrenCounts(t *testing.T) {
	const child = `until read -a f </proc/$BASHPID/stat; ((f[13]+f[14] >= 2)); do :; done; echo running; read`
	cmd := exec.Command("bash", "-c", "("+child+"); echo ended; read")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	for lines, n := bufio.NewScanner(out), 0; n < 2 && lines.Scan(); n++ {
		if got := childrenMicro(cmd.Process.Pid); got < 10_000 { // user and system time are rounded down separately
			t.Errorf("a child that is %s counts %v µs", lines.Text(), got)
		}
		in.Write([]byte("\n"))
	}
}
