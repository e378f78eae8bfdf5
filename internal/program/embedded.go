package program

import (
	"context"
	"errors"
	"io"
	"os"
	"path"

	"github.com/hapaxkv/hapax/internal/base/memlimit"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// Embedded is a server that runs inside another program.
type Embedded struct {
	stop chan struct{}
	done chan struct{}
	code int
}

var errEnded = errors.New("the store has ended with an error, which is in the log")

// InUse reports whether a server holds the lock of a data directory.
func InUse(dir string) bool {
	lock, err := vfs.ReadOnly().Lock(path.Join(dir, datadir.LockName))
	if err == nil {
		_ = lock.Close()
	}
	return errors.Is(err, vfs.ErrLocked)
}

// Embed starts the daemon with these arguments, and returns when it accepts connections. It reads no
// environment variable, no signal and no cgroup. If a sync hangs, it ends the whole process, as it ends hapax-server.
func Embed(ctx context.Context, args []string, log io.Writer) (*Embedded, error) {
	return EmbedWithin(ctx, memlimit.None, args, log)
}

// EmbedWithin is Embed in a process with a memory limit. The server bounds Go's heap for the whole process.
func EmbedWithin(ctx context.Context, limit memlimit.Limit, args []string, log io.Writer) (*Embedded, error) {
	e := &Embedded{stop: make(chan struct{}), done: make(chan struct{})}
	ready := make(chan struct{})
	p := process{
		args: args, inHapax: true, stdout: log, stderr: log, stop: e.stop, exit: os.Exit, ready: func() { close(ready) },
		memoryLimit: limit,
		dir:         ".", // paths stay relative, because the path of a socket must be short
	}
	go func() {
		defer close(e.done)
		e.code = p.daemon()
	}()
	select {
	case <-ready:
		return e, nil
	case <-e.done:
		return nil, errEnded
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), e.Stop())
	}
}

// Done is closed when the server has ended, also by itself.
func (e *Embedded) Done() <-chan struct{} { return e.done }

// Stop ends the server in order. Call it once.
func (e *Embedded) Stop() error {
	close(e.stop)
	<-e.done
	if e.code != exitOK {
		return errEnded
	}
	return nil
}
