package httpidem

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// Drain waits until no handler on b runs, and the store has every response. Call it after [http.Server.Shutdown], and
// before you close the store's client. A response that is not stored exists only in this process: without it, the
// outcome is unknown, and in lease mode a retry runs the handler again.
//
// b is the value that [New] got. If ctx ends first, the error names the key of each record that is left.
func Drain(ctx context.Context, b Backend) error {
	if b == nil || !b.parts().runners.used.Load() {
		return errors.New("httpidem: no middleware uses this backend. Give Drain the value that New got")
	}
	var errs []error
	for entry := range b.parts().runners.all.Range {
		if runner := entry.(weak.Pointer[operation.Runner]).Value(); runner != nil {
			errs = append(errs, runner.DrainOrName(ctx))
		}
	}
	return errors.Join(errs...)
}

// runners has the runner of each middleware on a backend. The pointers are weak, because a program may call New for each
// tenant or each request. A runner with an unstored response is kept alive by the goroutine that retries it.
type runners struct {
	used atomic.Bool
	all  sync.Map // its keys are weak pointers
}

func (r *runners) add(runner *operation.Runner) {
	r.used.Store(true)
	entry := weak.Make(runner)
	r.all.Store(entry, nil)
	runtime.AddCleanup(runner, r.all.Delete, any(entry))
}
