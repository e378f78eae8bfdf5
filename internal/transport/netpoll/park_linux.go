package netpoll

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/base/clock"
)

// parker lets a goroutine wait for an epoll instance in Go's scheduler. After each wait in a system call, the runtime's
// monitor thread wakes about 60 times before it sleeps again, which was almost half of an idle server's CPU.
//
// The runtime watches a second epoll instance, which has the first one only during a wait. Otherwise each request to
// a busy server would also wake a thread of the runtime.
type parker struct {
	fd   int
	file *os.File
	conn syscall.RawConn
}

func newParker() (*parker, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	nonblockErr := unix.SetNonblock(fd, true) // NewFile gives only such descriptors to the runtime
	file := os.NewFile(uintptr(fd), "epoll")
	conn, err := file.SyscallConn()
	err = errors.Join(nonblockErr, err, file.SetReadDeadline(time.Time{}))
	if err != nil {
		file.Close()
		return nil, err
	}
	return &parker{fd, file, conn}, nil
}

// park returns when epfd may have an event, or when timeoutMilli has passed. A negative timeout never passes.
func (p *parker) park(epfd, timeoutMilli int) error {
	var deadline time.Time
	if timeoutMilli >= 0 {
		deadline = clock.In(time.Duration(timeoutMilli) * time.Millisecond)
	}
	if err := p.file.SetReadDeadline(deadline); err != nil {
		return err
	}
	var added bool
	var addErr error
	// Read forgets earlier events, so epfd is added only inside it. Read waits after the function returns false.
	err := p.conn.Read(func(uintptr) (done bool) {
		if added {
			return true
		}
		addErr = unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, epfd, &unix.EpollEvent{Events: unix.EPOLLIN})
		added = addErr == nil
		return !added
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	if added {
		err = errors.Join(err, unix.EpollCtl(p.fd, unix.EPOLL_CTL_DEL, epfd, nil))
	}
	return errors.Join(err, addErr)
}
