package subcommand

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/memlimit"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
)

// Process is what a tool gets from its surroundings.
type Process struct {
	Args, Env      []string // the first argument is the name of the tool
	Dir            string   // the working directory, absolute
	Version        string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal
	MemoryLimit    memlimit.Limit // of the cgroup
	Clocks         clock.Source   // nil for those of the machine

	// background has the goroutines that may outlive Run. The program exits without them, but a test must wait before it
	// removes their files.
	background sync.WaitGroup
}

func (p *Process) path(name string) string { return hostpath.Abs(p.Dir, name) }

// complain writes a line to standard error.
func (p *Process) complain(format string, args ...any) { fmt.Fprintf(p.Stderr, format+"\n", args...) }

// progressPeriod is how often a long task reports its progress.
const progressPeriod = time.Second

// progress prints progress lines on standard error. It prints nothing for short tasks.
func (p *Process) progress() func(what string, done, total int64) {
	clocks := cmp.Or(p.Clocks, clock.System())
	_, lastNano := clocks.Read()
	return func(what string, done, total int64) {
		_, nowNano := clocks.Read()
		if time.Duration(nowNano-lastNano) < progressPeriod || total < 1<<20 { // a small step did not take that long: the time has passed before it
			return
		}
		lastNano = nowNano
		fmt.Fprintf(p.Stderr, "%s: %d%% of %d MB\n", what, done*100/total, total>>20)
	}
}
