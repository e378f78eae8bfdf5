package server

import (
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// denyCall makes a system call fail with EPERM in this process, for good.
func denyCall(t *testing.T, number uint32) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // the first call is for this thread alone
	defer runtime.UnlockOSThread()
	require.NoError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	if errno == unix.ENOSYS || errno == unix.EINVAL {
		t.Skip("no seccomp, as under an emulator")
	}
	require.Zero(t, errno)
}

func TestADeniedSystemCallIsLoggedOnce(t *testing.T) {
	t.Parallel()
	const inChild = "TEST_FILTERS_CALLS"
	for name, number := range map[string]uint32{"recvfrom": unix.SYS_RECVFROM, "sendto": unix.SYS_SENDTO} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(inChild) == "" { // a filter cannot be removed, so it gets a process of its own
				child := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
				child.Env = append(os.Environ(), inChild+"=1")
				out, err := child.CombinedOutput()
				require.NoError(t, err, "%s", out)
				return
			}
			denyCall(t, number)
			l := serve(t, variant{plain, 2}, inMemory)
			for range 3 {
				p := l.dial()
				p.send(wire("PING"))
				reply, _ := io.ReadAll(p.Conn)
				require.Empty(t, reply)
			}
			require.Equal(t, 1, strings.Count(l.logs.String(), "allow recvfrom and sendto"), l.logs.String())
		})
	}
}
